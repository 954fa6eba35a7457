/** Run with a small heap. Exits with 0 if the host survives bad calls and floods, and every answer is right. */
import assert from 'node:assert/strict';
import { setMaxListeners } from 'node:events';
import { Actor, actors, startQuorate } from '../../../kv/index.ts';

const taskRuns: string[] = [];
let finishTask = (): void => undefined;
const taskEnd = new Promise<void>((resolve) => (finishTask = resolve));

class Hall extends Actor {
  state = { seats: [] as unknown[] };

  book(seat: number): number {
    this.state.seats[seat] = 'taken';
    return this.state.seats.length;
  }

  fill(): void {
    this.state.seats = Array.from({ length: 30_000 }, () => ({}));
  }

  async countOther(key: string): Promise<number> {
    return await halls.get(key).count();
  }

  async work(): Promise<void> {
    taskRuns.push('started');
    await taskEnd;
    taskRuns.push('finished');
  }

  plan(): string {
    return 'x'.repeat(400_000);
  }

  count(): number {
    return this.state.seats.length;
  }
}

const quorate = await startQuorate({ dataDir: null, logger: false });
const halls = actors('hall', Hall, { timeoutMs: 300_000, readOnly: ['work'] });

await assert.rejects(halls.get('sparse').book(100_000_000), { code: 'invalid_value', message: /state\.seats/ });
assert.equal(await halls.get('sparse').book(0), 1);

const flood = await Promise.allSettled(Array.from({ length: 100_000 }, (_, i) => halls.get(`new ${i}`).book(0)));
const ends = flood.map((end) => (end.status === 'fulfilled' ? end.value : (end.reason as { code: string }).code));
assert.deepEqual(new Set(ends), new Set([1, 'overloaded']));
assert.equal(await halls.get(`new ${ends.lastIndexOf(1)}`).count(), 1);
assert.equal(await halls.get(`new ${ends.indexOf('overloaded')}`).count(), 0);

const plans = await Promise.all(Array.from({ length: 900 }, async () => (await halls.get('plan').plan()).length));
assert.deepEqual(new Set(plans), new Set([400_000]));

// Together, these states would not fit into the heap.
await Promise.all(Array.from({ length: 160 }, (_, i) => halls.get(`full ${i}`).fill()));
assert.equal(await halls.get('full 0').count(), 30_000);
// These callers fill the memory before the actors that they wait for are activated.
const counts = await Promise.all(Array.from({ length: 60 }, (_, i) => halls.get(`full ${i}`).countOther(`other ${i}`)));
assert.deepEqual(new Set(counts), new Set([0]));

// The actors in memory are replaced many times over while the task runs, and it is not started again.
await halls.send('task').work();
const isFinished = async (): Promise<boolean> => (await halls.get('task').count(), taskRuns.includes('finished'));
while (taskRuns.length === 0) await halls.get('full 0').count();
await Promise.all(Array.from({ length: 160 }, (_, i) => halls.get(`full ${i}`).count()));
finishTask();
while (!(await isFinished()));
assert.deepEqual(taskRuns, ['started', 'finished']);

const ending = new AbortController();
setMaxListeners(Infinity, ending.signal);
const streams = Array.from({ length: 5000 }, () => halls.events('quiet', { signal: ending.signal }).next());
await assert.rejects(Promise.all(streams), { code: 'overloaded' });
ending.abort();
await Promise.allSettled(streams);
await quorate.stop();
