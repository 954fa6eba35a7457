import assert from 'node:assert/strict';
import {
  chmodSync,
  chownSync,
  lchownSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { givenCookie, keepCookie, keptCookie } from '../../../kv/cli/cookie.ts';
import { CommandError } from '../../../kv/cli/exit-codes.ts';
import { withEnvironment } from '../../../kv/node/settings.ts';
import { realEnv } from '../../../runtime/env.ts';
import { skipWithoutOtherOwners } from '../../kit/machine.ts';
import { badarg } from '../../kit/errors.ts';

const NOT_GIVEN = { cookie: undefined, cookieFile: undefined };

function folderFor(test: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-cookie-'));
  test.after(() => rmSync(folder, { recursive: true }));
  return folder;
}

function refuses(fn: () => unknown, words: RegExp): void {
  assert.throws(fn, (error) => error instanceof CommandError && error.exit === 'state' && words.test(error.message));
}

test('the first start makes the cookie, for its owner only, and every later one reads it', (t) => {
  const folder = folderFor(t);
  assert.equal(keptCookie(folder), null);
  const cookie = keepCookie(folder, realEnv);
  assert.equal(keepCookie(folder, realEnv), cookie);
  assert.equal(statSync(join(folder, 'cookie')).mode & 0o777, 0o600);
  assert.deepEqual(readdirSync(folder), ['cookie']);
});

test('a cookie that others can read is refused', (t) => {
  const folder = folderFor(t);
  keepCookie(folder, realEnv);
  chmodSync(join(folder, 'cookie'), 0o640);
  refuses(() => keepCookie(folder, realEnv), /others than its owner can read or write \S+cookie: chmod 600/);
});

test('a link in its place is not read', (t) => {
  const folder = folderFor(t);
  const planted = join(folder, 'planted');
  writeFileSync(planted, 'planted', { mode: 0o600 });
  symlinkSync(planted, join(folder, 'cookie'));
  refuses(() => keepCookie(folder, realEnv), /it is a link/);
});

test('nor the file of another user', { skip: skipWithoutOtherOwners() }, (t) => {
  const folder = folderFor(t);
  const planted = join(folder, 'planted');
  writeFileSync(planted, 'planted', { mode: 0o600 });
  chownSync(planted, 12_345, 12_345);
  linkSync(planted, join(folder, 'cookie'));
  refuses(() => keepCookie(folder, realEnv), /another user's/);
});

test("nor one behind another user's link to a folder", { skip: skipWithoutOtherOwners() }, (t) => {
  const folder = folderFor(t);
  mkdirSync(join(folder, 'real', 'state'), { recursive: true });
  symlinkSync('real', join(folder, 'planted'));
  symlinkSync('planted/', join(folder, 'own'));
  symlinkSync('planted//state', join(folder, 'deep'));
  const ways = ['deep', 'planted', 'planted/state', 'own', 'own/state'].map((way) => join(folder, way));
  for (const way of ways) keepCookie(way, realEnv);
  lchownSync(join(folder, 'planted'), 12_345, 12_345);
  for (const way of ways) refuses(() => keepCookie(way, realEnv), /planted, a link of another user's/);
});

test('the arguments go before the environment, and its empty variables count as not set', (t) => {
  const file = join(folderFor(t), 'secret');
  writeFileSync(file, 'from-file\n', { mode: 0o444 });
  const environment = { QUORATE_COOKIE: 'from-environment', QUORATE_COOKIE_FILE: file };
  assert.equal(givenCookie({ cookie: 'given', cookieFile: undefined }, environment), 'given');
  assert.equal(givenCookie({ cookie: undefined, cookieFile: file }, environment), 'from-file');
  assert.throws(() => givenCookie(NOT_GIVEN, environment), badarg({ condition: 'variable_and_file' }));
  assert.equal(givenCookie(NOT_GIVEN, { ...environment, QUORATE_COOKIE_FILE: '' }), 'from-environment');
  assert.equal(givenCookie(NOT_GIVEN, { ...environment, QUORATE_COOKIE: '' }), 'from-file');
  assert.equal(givenCookie(NOT_GIVEN, { QUORATE_COOKIE: '', QUORATE_COOKIE_FILE: '' }), null);
});

test('a given file that others can write, or that is not there, is refused', (t) => {
  const file = join(folderFor(t), 'secret');
  refuses(
    () => givenCookie({ cookie: undefined, cookieFile: file }, {}),
    /cannot read the cookie in \S+secret \(ENOENT/,
  );
  writeFileSync(file, 'secret');
  chmodSync(file, 0o666);
  refuses(() => givenCookie({ cookie: undefined, cookieFile: file }, {}), /can write \S+secret: chmod go-w/);
});

test('the command takes any cookie that the library takes, as the two lines of openssl rand -base64 64', (t) => {
  const file = join(folderFor(t), 'secret');
  writeFileSync(file, 'first\nsecond\n', { mode: 0o600 });
  const { cookie } = withEnvironment({}, { QUORATE_COOKIE_FILE: file });
  assert.equal(givenCookie({ cookie: undefined, cookieFile: file }, {}), cookie);
  assert.equal(givenCookie(NOT_GIVEN, { QUORATE_COOKIE_FILE: file }), cookie);
  writeFileSync(file, Buffer.alloc(32));
  refuses(() => givenCookie({ cookie: undefined, cookieFile: file }, {}), /holds no cookie/);
  assert.throws(
    () => withEnvironment({}, { QUORATE_COOKIE_FILE: file }),
    badarg({ condition: 'variable_file_unusable', why: /is empty/ }),
  );
});

test('a cookie that is given in the place of its file is not shown', () => {
  refuses(() => givenCookie({ cookie: undefined, cookieFile: 'k9Zq/41x' }, {}), /^(?!.*k9Zq).*ENOENT/);
});

test('a file of the environment that cannot be used ends the command as one of the arguments does', (t) => {
  refuses(
    () => givenCookie(NOT_GIVEN, { QUORATE_COOKIE_FILE: join(folderFor(t), 'none') }),
    /QUORATE_COOKIE_FILE.*ENOENT/,
  );
});
