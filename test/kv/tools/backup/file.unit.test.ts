/** The backup file format, with real files. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { openBackup, writeBackup, type BackupEntry } from '../../../../kv/tools/backup/file.ts';
import type { QuorateError } from '../../../../runtime/index.ts';
import { realEnv } from '../../../../runtime/internal.ts';

const HEADER = { createdAt: '2027-01-01T00:00:00.000Z', buckets: ['Bücher'] };
const ENTRY: BackupEntry = { bucket: 'Bücher', key: 'k', value: 'v', writeOnce: true, until: null, parent: null };
/** Files in this format exist outside the repository, so a change to these lines needs a new format version. */
const VERSION_3 =
  '{"format":"quorate-backup","version":3,"createdAt":"2027-01-01T00:00:00.000Z","buckets":["Bücher"]}\n' +
  '{"bucket":"Bücher","key":"aw==","value":"dg==","writeOnce":true,"until":null,"parent":null}\n';

const withChecksum = (body: string): string =>
  `${body}{"sha256":"${createHash('sha256').update(body).digest('hex')}"}\n`;
const write = (path: string, ...batches: BackupEntry[][]): Promise<void> =>
  writeBackup(realEnv, path, HEADER, Readable.from(batches));
const hasCondition = (condition: string) => (error: QuorateError) => error.details['condition'] === condition;

function newPath(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-backup-'));
  context.after(() => rmSync(directory, { recursive: true }));
  return join(directory, 'backup');
}

test('the file has format version 3 and only its owner can read it', async (context) => {
  const path = newPath(context);
  writeFileSync(path, 'an earlier file', { mode: 0o644 });
  await write(path, [ENTRY]);
  assert.equal(readFileSync(path, 'utf8'), withChecksum(VERSION_3));
  assert.equal(statSync(path).mode & 0o777, 0o600);
});

test('entries are read back byte for byte, in batches of bounded size', async (context) => {
  const path = newPath(context);
  const allBytes = String.fromCharCode(...Array(256).keys());
  const large = { ...ENTRY, key: allBytes, value: allBytes.repeat(4096), writeOnce: false, until: 1.5, parent: '\n' };
  const small = Array.from({ length: 10_000 }, (_, i) => ({ ...ENTRY, key: String(i) }));
  await write(path, [large], [], small);
  const backup = await openBackup(path);
  context.after(() => backup.close());
  await write(path, [ENTRY]);
  const batches = [];
  for await (const batch of backup.batches()) batches.push(batch);
  assert.deepEqual(batches.flat(), [large, ...small]);
  assert.ok(batches.every(({ length }) => length < 1000));
  assert.deepEqual([backup.createdAt, backup.buckets, backup.keyCount], [HEADER.createdAt, HEADER.buckets, 10_001]);
});

test('every truncation and every changed byte is refused', async (context) => {
  const path = newPath(context);
  const whole = Buffer.from(withChecksum(VERSION_3));
  for (const [i, byte] of whole.entries())
    for (const damaged of [whole.subarray(0, i), whole.with(i, byte ^ 1)]) {
      writeFileSync(path, damaged);
      await assert.rejects(openBackup(path), { code: 'backup_unusable' });
    }
});

test('the error distinguishes another file type, another version and a malformed entry', async (context) => {
  const path = newPath(context);
  const cases = {
    not_a_backup: 'some text',
    backup_version: VERSION_3.replace('"version":3', '"version":4'),
    backup_damaged: `${VERSION_3}{"bucket":"Bücher"}\n`,
  };
  for (const [condition, body] of Object.entries(cases)) {
    writeFileSync(path, withChecksum(body));
    await assert.rejects(openBackup(path), hasCondition(condition));
  }
});

test('a failed backup keeps the earlier file and leaves no temporary file', async (context) => {
  const path = newPath(context);
  await write(path, [ENTRY]);
  async function* failing(): AsyncGenerator<BackupEntry[]> {
    yield [ENTRY, ENTRY];
    await Promise.reject(new RangeError());
  }
  await assert.rejects(writeBackup(realEnv, path, HEADER, failing()), RangeError);
  assert.equal(readFileSync(path, 'utf8'), withChecksum(VERSION_3));
  assert.deepEqual(readdirSync(dirname(path)), ['backup']);
});

test('a backup does not replace a link or a device', async (context) => {
  const path = newPath(context);
  symlinkSync('/dev/null', path);
  await assert.rejects(write(path, [ENTRY]), hasCondition('backup_not_regular_file'));
});
