/** One large reason does not cost its size again for each who ends for it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CountingServer } from '../../bench/load/counting-server.ts';
import { crashChannel, subscribe, type CrashReport } from '../../runtime/channels.ts';
import { Exit, isDown, LocalNode, tuple, type Pid } from '../../runtime/index.ts';
import { copyReason, share, spendReport } from '../../runtime/process/large-reasons.ts';
import { GenServer } from '../../supervisors/index.ts';

const placed = new URL('../fixtures/placed.js', import.meta.url).href;
const CALLERS = 12;

/** The reasons of callers whose server ends with a large one: in their DOWNs, and in their reports. */
async function endCallers(thread: number): Promise<Record<'told' | 'reported', unknown[]>> {
  const node = await LocalNode.start({ threads: thread, logger: false });
  const told: unknown[] = [];
  const reported: unknown[] = [];
  let stop: (() => void) | undefined;
  const all = new Promise<void>((resolve) => {
    stop = subscribe<CrashReport>(crashChannel, ({ reason }) => {
      if (reported.push(reason) === CALLERS) resolve();
    });
  });
  try {
    await node.run(async (self) => {
      const server = await self.spawn(placed, 'keepCallers', [self.pid, CALLERS], { thread });
      const ends = ((await self.receive()) as Pid[]).map((pid) => isDown(self.monitor(pid)));
      self.exit(server, new Array(300_000).fill(0));
      for (const isEnd of ends) told.push((await self.receive(isEnd)).reason);
    });
    await all;
    return { told, reported };
  } finally {
    stop?.();
    await node.stop();
  }
}

const countCopies = (reasons: unknown[]): number =>
  new Set(reasons.filter(Array.isArray).map(([why]: unknown[]) => why)).size;

test('callers that end for a large reason share it', async () => {
  assert.equal(countCopies((await endCallers(0)).told), 1);
});

test('only the first of them send it to another thread, in their ends and in their reports', async () => {
  const { told, reported } = await endCallers(1);
  assert.deepEqual([countCopies(told), countCopies(reported)], [4, 4]);
});

test('what is added to a large reason counts too', () => {
  const inner = new Array(2000).fill(0);
  share(inner);
  const outer = copyReason([inner, new Array(300_000).fill(0)]);
  assert.equal([inner, ...new Array<unknown>(100).fill(outer)].filter(spendReport).length, 4);
});

test('a stop succeeds though it hears only the description of its reason', async (t) => {
  const node = await LocalNode.start({ threads: 1, logger: false });
  t.after(() => node.stop());
  await node.run(async (self) => {
    const server = await CountingServer.start(undefined, { thread: 1 });
    for (let i = 0; i < CALLERS; i++) self.monitor(server);
    await GenServer.stop(server, { reason: tuple(Exit.shutdown, new Array(300_000).fill(0)) });
  });
});
