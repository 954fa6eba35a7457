/** The restart of an instance in Postgres mode, whose actors have timers and delayed messages that are not due yet. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Actor, actors } from '../../kv/index.ts';
import type { BenchCase, Samples, Size, Variant } from '../case.ts';
import { driveCount } from '../load/drive.ts';
import { missingPostgres, startPostgres } from '../load/postgres.ts';
import { startProxy } from '../load/proxy.ts';
import { startInstance } from '../load/single-instance.ts';

const DELAY_MS = 24 * 3_600_000;
const FILLERS = 256;
const RESTARTS = 5;
/** The searches for timers and messages continue after the first call, and their reads count too. */
const OBSERVE_MS = 2000;

class Reminder extends Actor {
  state = { fired: 0 };

  schedule(delayMs: number): void {
    this.after('reminder', delayMs, 'fire');
  }

  fire(): number {
    return ++this.state.fired;
  }
}

/** Each actor has one timer or one message. The actors sleep early, so that they need not fit into memory together. */
async function fill(url: string, pending: number): Promise<void> {
  const reminders = actors('reminder', Reminder, { idleMs: 500 });
  const quorate = await startInstance(url);
  await driveCount(pending, FILLERS, async (i) => {
    if (i % 2 === 0) return reminders.get(String(i)).schedule(DELAY_MS);
    await reminders.send(String(i), { delayMs: DELAY_MS }).fire();
    // Otherwise the sends would outrun their receivers, and the restart would find work that is due.
    await reminders.pid(String(i));
  });
  await quorate.stop();
}

async function measureRestart(size: Size, pending: number): Promise<Samples> {
  const url = await startPostgres();
  await fill(url, pending);
  const proxy = await startProxy(url);
  const reminders = actors('reminder', Reminder);
  const samples = { time: [] as number[], read: [] as number[], queries: [] as number[] };
  for (let restart = 1; restart <= size.of(RESTARTS, 1); restart++) {
    const [startMs, bytes, exchanges] = [performance.now(), proxy.repliedBytes(), proxy.exchanges()];
    const quorate = await startInstance(proxy.url);
    const fired = await reminders.get('1').fire();
    samples.time.push((performance.now() - startMs) * 1000);
    if (fired !== restart) throw new Error(`the actor has counted ${fired} of ${restart} calls`);
    await sleep(size.smoke ? 0 : OBSERVE_MS);
    samples.read.push(proxy.repliedBytes() - bytes);
    samples.queries.push(proxy.exchanges() - exchanges);
    await quorate.stop();
  }
  return samples;
}

function withPending(count: number, tiny: number): Variant {
  const name = `quorate, ${count.toLocaleString('en-US')} pending`;
  return { name, missing: missingPostgres, run: (size) => measureRestart(size, size.of(count, tiny)) };
}

const [FEW, MANY] = [withPending(2000, 2), withPending(200_000, 20)];

export const actorRestartCase: BenchCase = {
  name: 'actors/restart',
  about:
    'a restart on Postgres with pending timers and messages: the time to the first reply, and the reads in 2 s more',
  figures: { time: 'us', read: 'bytes', queries: 'count' },
  variants: [FEW, MANY],
  ratios: ['time', 'read', 'queries'].map((figure) => ({ figure, of: MANY.name, to: FEW.name })),
  passes: 1,
  timeoutMs: 900_000,
};
