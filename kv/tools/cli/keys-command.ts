/** `quorate keys` lists, reads, writes and deletes the keys of a bucket. */
import { DEFAULT_BUCKET, TIMEOUT_MS_DEFAULT } from '../../bucket/operations/kv-options.ts';
import { LOCK_BUCKET } from '../../coordination/lock-server/messages.ts';
import { encodeKey, unwrapChecked } from '../../key.ts';
import { kv } from '../../store/kv.ts';
import { asTyped, parseTyped, toJson } from '../admin/json.ts';
import { inspectKey } from '../admin/keys.ts';
import type { DataCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { withGuest } from './guest.ts';
import { printEach, printJson, printLines, printNotice } from './print.ts';

export async function runKeysCommand(command: DataCommand): Promise<number> {
  const { action, bucket = DEFAULT_BUCKET } = command;
  if (bucket === LOCK_BUCKET)
    throw new CommandError('usage', `The bucket ${bucket} is internal. Use quorate locks, schedules or actors.`);
  const [key, value] = command.args.map(parseTyped);
  await withGuest({ ...command, mayLackLocks: true }, async (guest) => {
    await guest.open([bucket]);
    if (action === 'list') await list(command, bucket, key);
    else if (action === 'get') await get(command, bucket, key);
    else await write(command, bucket, key, value);
  });
  return EXIT_CODES.ok.code;
}

async function list({ json, limit, after, args }: DataCommand, bucket: string, typed: unknown): Promise<void> {
  // Only strings and arrays have prefixes, so 2027 is the beginning of a string.
  const prefix = Array.isArray(typed) || typeof typed === 'string' ? typed : args[0];
  const entries = kv.list({
    bucket,
    ...(prefix !== undefined && { prefix }),
    ...(after !== undefined && { after: parseTyped(after) }),
  });
  const count = await printEach(entries, limit, ({ key, value }) =>
    json ? JSON.stringify({ key: toJson(key), value: toJson(value) }) : asTyped(key),
  );
  if (count === 0 && !json) printNotice(`There are no such keys in the bucket ${bucket}.`);
}

async function get({ json }: DataCommand, bucket: string, key: unknown): Promise<void> {
  const found = await inspectKey(bucket, unwrapChecked('keys get', encodeKey(key)), TIMEOUT_MS_DEFAULT);
  if (found === null) throw missing(bucket, key);
  if (json) printJson(toJson({ key, ...found }));
  else printLines([asTyped(found.value)]);
}

async function write(
  { action, json, ttlMs }: DataCommand,
  bucket: string,
  key: unknown,
  value: unknown,
): Promise<void> {
  if (action === 'set') await kv.set(key, value, { bucket, ...(ttlMs !== undefined && { ttlMs }) });
  else if (!(await kv.delete(key, { bucket }))) throw missing(bucket, key);
  if (json) printJson({ key: toJson(key), action });
  else printLines([`${action === 'set' ? 'Set' : 'Deleted'} ${asTyped(key)}.`]);
}

function missing(bucket: string, key: unknown): CommandError {
  const hint = typeof key === 'number' ? ` For the string with these digits, write '"${key}"'.` : '';
  return new CommandError('refused', `The bucket ${bucket} has no key ${asTyped(key)}.${hint}`);
}
