/** How the CLI gets the cookie from its arguments, the environment or a file. */
import assert from 'node:assert/strict';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { givenCookie } from '../../../../kv/tools/cli/cookie.ts';
import { CommandError } from '../../../../kv/tools/cli/exit-codes.ts';
import { readSettings } from '../../../../kv/node/settings.ts';
import { badarg } from '../../../kit/errors.ts';

const NOT_GIVEN = { cookie: undefined, cookieFile: undefined };

function createDirectory(test: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-cookie-'));
  test.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

function refuses(fn: () => unknown, pattern: RegExp): void {
  assert.throws(fn, (error) => error instanceof CommandError && error.exit === 'state' && pattern.test(error.message));
}

test('cookie arguments override the environment, and empty variables count as unset', (t) => {
  const file = join(createDirectory(t), 'secret');
  writeFileSync(file, 'from-file\n', { mode: 0o444 });
  const environment = { QUORATE_COOKIE: 'from-environment', QUORATE_COOKIE_FILE: file };
  assert.equal(givenCookie({ cookie: 'given', cookieFile: undefined }, environment), 'given');
  assert.equal(givenCookie({ cookie: undefined, cookieFile: file }, environment), 'from-file');
  assert.throws(() => givenCookie(NOT_GIVEN, environment), badarg({ condition: 'variable_and_file' }));
  assert.equal(givenCookie(NOT_GIVEN, { ...environment, QUORATE_COOKIE_FILE: '' }), 'from-environment');
  assert.equal(givenCookie(NOT_GIVEN, { ...environment, QUORATE_COOKIE: '' }), 'from-file');
  assert.equal(givenCookie(NOT_GIVEN, { QUORATE_COOKIE: '', QUORATE_COOKIE_FILE: '' }), null);
});

test('a cookie file that is missing or writable by other users is rejected', (t) => {
  const file = join(createDirectory(t), 'secret');
  refuses(
    () => givenCookie({ cookie: undefined, cookieFile: file }, {}),
    /Cannot read the cookie file \S+secret \(ENOENT/,
  );
  writeFileSync(file, 'secret');
  chmodSync(file, 0o666);
  refuses(
    () => givenCookie({ cookie: undefined, cookieFile: file }, {}),
    /secret is writable by other users.*chmod go-w/,
  );
});

test('the CLI accepts the same cookie files as the library, including files with two lines', (t) => {
  const file = join(createDirectory(t), 'secret');
  writeFileSync(file, 'first\nsecond\n', { mode: 0o600 });
  const { cookie } = readSettings({}, { QUORATE_COOKIE_FILE: file }).options;
  assert.equal(givenCookie({ cookie: undefined, cookieFile: file }, {}), cookie);
  assert.equal(givenCookie(NOT_GIVEN, { QUORATE_COOKIE_FILE: file }), cookie);
  writeFileSync(file, Buffer.alloc(32));
  refuses(() => givenCookie({ cookie: undefined, cookieFile: file }, {}), /secret is empty/);
  assert.throws(
    () => readSettings({}, { QUORATE_COOKIE_FILE: file }),
    badarg({ condition: 'variable_file_unusable', why: /is empty/ }),
  );
});

test('a cookie that is passed instead of a file name does not appear in the error', () => {
  refuses(() => givenCookie({ cookie: undefined, cookieFile: 'k9Zq/41x' }, {}), /^(?!.*k9Zq).*ENOENT/);
});

test('an unreadable QUORATE_COOKIE_FILE gives the same exit code as an unreadable --cookie-file', (t) => {
  refuses(
    () => givenCookie(NOT_GIVEN, { QUORATE_COOKIE_FILE: join(createDirectory(t), 'none') }),
    /QUORATE_COOKIE_FILE.*ENOENT/,
  );
});
