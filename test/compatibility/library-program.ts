/**
 * Writes the data of library.ts with the package that is installed in the working directory, and waits to be killed.
 * The arguments are the options of the node and the size, as JSON. check-library.ts has the expectations.
 */
import { createRequire, syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import type { QuorateOptions } from '../../kv/index.ts';
import { until } from '../kit/wait.ts';
import { MINUTE_MS, type Package } from './application.ts';
import { setClock } from './clock-program.ts';
import { KEY_COUNT, RECEIVERS, shelfClass, startLibrary, type Shelf, type Size } from './library.ts';

os.hostname = () => 'recorder';
syncBuiltinESMExports();
Error.stackTraceLimit = 0;

const resolveFrom = `file://${process.cwd()}/`;
const quorate = createRequire(resolveFrom)('quorate') as Package;
const [options, size] = process.argv.slice(2).map((text) => JSON.parse(text) as unknown) as [QuorateOptions, Size];

/** Format 1 has only calls. */
async function writeKeys(): Promise<void> {
  const cards = quorate.actors<Shelf>('card', shelfClass(quorate));
  for (let i = 0; i < KEY_COUNT; i++) await cards.get('keys', { idempotencyKey: `key ${i}` }).count(i);
}

async function writeLibrary(): Promise<void> {
  const { shelves, returns } = startLibrary(quorate, true);
  for (let i = 0; i < size.rows; i += 250) await shelves.get('deep').fill(i, Math.min(size.rows, i + 250));
  await shelves.get('deep').remove(7);
  for (let i = 0; i < size.actors; i += 20)
    await Promise.all(Array.from({ length: 20 }, (_, j) => shelves.get(`small ${i + j}`).note(i + j)));
  await shelves.get('repaired').note('destroyed by an operator');
  for (let i = 0; i < size.messages / RECEIVERS.length; i++)
    await Promise.all(RECEIVERS.map((key) => returns.send(key).count(i)));
  await shelves.send('failed').fail();
  await quorate.actors<Shelf>('shelf', shelfClass(quorate), { host: false }).send('undeployed').added();
  await shelves.send('undeployed').note('behind');
  await until(() => ['actor_message_failed', 'actor_message_waits'].every((code) => codes.has(code)));
  setClock(Date.now() + MINUTE_MS);
  await until(async () => (await shelves.parked()).length === 1, 'the report of the message that waits for a deploy');
}

const codes = new Set<unknown>();
const started = await quorate.startQuorate({ ...options, threads: 0, resolveFrom });
started.on('log', (_level, _text, { code }) => void codes.add(code));
await started.ready();
started.node.spawn(async (self) => {
  await ('storage' in quorate.Actor.prototype ? writeLibrary() : writeKeys());
  console.log('written');
  await self.receive();
});
