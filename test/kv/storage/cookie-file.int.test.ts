/** Tests the creation of the cookie file, and the checks of its owner and permissions. */
import assert from 'node:assert/strict';
import {
  chmodSync,
  chownSync,
  lchownSync,
  mkdirSync,
  readdirSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { StateError } from '../../../kv/errors.ts';
import { ensureCookie, readCookieIn } from '../../../kv/storage/cookie-file.ts';
import { temporaryDirectory } from '../../kit/directories.ts';
import { skipWithoutOtherOwners } from '../../kit/privileged.ts';

function assertRefused(directory: string, condition: string): Promise<void> {
  return assert.rejects(ensureCookie(directory), (error: StateError) => {
    assert.deepEqual([error.code, error.details['condition']], ['state_unusable', condition]);
    return true;
  });
}

test('concurrent first starts create one cookie, which only its owner can read', async () => {
  const directory = temporaryDirectory();
  assert.equal(await readCookieIn(directory), null);
  const cookies = await Promise.all(Array.from({ length: 8 }, () => ensureCookie(directory)));
  assert.deepEqual(new Set(cookies), new Set([await readCookieIn(directory)]));
  assert.equal(statSync(join(directory, 'cookie')).mode & 0o777, 0o600);
  assert.deepEqual(readdirSync(directory), ['cookie']);
});

test('a cookie that others can read or write, or that is empty, is refused', async () => {
  const directory = temporaryDirectory();
  writeFileSync(join(directory, 'cookie'), Buffer.alloc(32), { mode: 0o600 });
  await assertRefused(directory, 'cookie_empty');
  writeFileSync(join(directory, 'cookie'), 'Köln', 'latin1');
  await assertRefused(directory, 'cookie_file_not_utf8');
  for (const mode of [0o640, 0o602, 0o666]) {
    chmodSync(join(directory, 'cookie'), mode);
    await assertRefused(directory, 'cookie_not_private');
  }
});

test('a cookie on a volume that Kubernetes has made group-writable is kept, and becomes private again', async () => {
  const directory = temporaryDirectory();
  const cookie = await ensureCookie(directory);
  chmodSync(directory, 0o2770);
  chmodSync(join(directory, 'cookie'), 0o660);
  assert.equal(await ensureCookie(directory), cookie);
  assert.equal(statSync(join(directory, 'cookie')).mode & 0o777, 0o600);
});

test('a cookie file that is a symbolic link is refused', async () => {
  const directory = temporaryDirectory();
  writeFileSync(join(directory, 'planted'), 'planted', { mode: 0o600 });
  symlinkSync('planted', join(directory, 'cookie'));
  await assertRefused(directory, 'cookie_behind_link');
});

test('a cookie file that another user owns is refused', { skip: skipWithoutOtherOwners() }, async () => {
  const directory = temporaryDirectory();
  await ensureCookie(directory);
  chownSync(join(directory, 'cookie'), 12_345, 12_345);
  await assertRefused(directory, 'cookie_of_other_user');
});

test("a cookie file behind another user's symbolic link is refused", { skip: skipWithoutOtherOwners() }, async () => {
  const root = temporaryDirectory();
  mkdirSync(join(root, 'real', 'state'), { recursive: true });
  symlinkSync('real', join(root, 'planted'));
  symlinkSync('planted/', join(root, 'own'));
  symlinkSync('planted//state', join(root, 'deep'));
  const paths = ['deep', 'planted', 'planted/state', 'own', 'own/state'].map((path) => join(root, path));
  for (const path of paths) await ensureCookie(path);
  lchownSync(join(root, 'planted'), 12_345, 12_345);
  for (const path of paths) await assertRefused(path, 'cookie_behind_link');
});
