/** Holds a lock until its standard input ends, and then writes under it. Arguments: the lock, and options as JSON. */
import { text } from 'node:stream/consumers';
import { kv, startQuorate, withLock, type QuorateOptions } from '../../../kv/index.ts';

const [key = '', options = ''] = process.argv.slice(2);
const quorate = await startQuorate(JSON.parse(options) as QuorateOptions);
await quorate.ready();
await withLock(key, async (lock) => {
  console.log('holding');
  await text(process.stdin);
  await kv.set(key, 'written', { holding: lock });
});
await quorate.stop();
