/**
 * Locks between separate hosts, where the network drops packets silently and the OS cannot prove that a node is gone. A
 * partitioned holder stops by its own clock before the next one starts, and its late write is refused.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { hasCode } from '../../../../runtime/errors.ts';
import { NamespaceNetwork, skipWithoutNamespaces } from '../../../faults/namespaces.ts';
import type { Breakage } from '../../../faults/network.ts';
import { startProgram } from '../../../kit/programs.ts';
import { NodeProgram } from '../../kit/cluster-program.ts';
import type { LockOp } from '../../kit/lock-program.ts';
import { hold, LOCK_PROGRAM, statesAt, type LockProgram, type ThreePrograms } from '../../kit/lock-programs.ts';
import { createWorkLog, turnsIn } from '../../kit/work-log.ts';

const COMMAND = fileURLToPath(new URL('../../../../kv/tools/cli/main.js', import.meta.url));
const leaseMs = 4000;
const skip = skipWithoutNamespaces();

/** Starts three nodes on separate hosts, and a fourth host without a node. */
async function withHosts(fn: (programs: ThreePrograms, network: NamespaceNetwork) => Promise<void>): Promise<void> {
  const network = await NamespaceNetwork.open([1, 2, 3, 4]);
  const programs: LockProgram[] = [];
  try {
    const peers = [1, 2, 3].map((number) => `n${number}@${network.placeOf(number).listen.host}`);
    for (const [index, name] of peers.entries()) {
      const { execPath = '', execArgv = [] } = network.placeOf(index + 1);
      const options = { name, cookie: 'hosts', peers, dataDir: null, bootstrap: 'new', logger: false, leaseMs };
      programs.push(new NodeProgram<LockOp>(options, { program: LOCK_PROGRAM, execPath, execArgv }));
    }
    await Promise.all(programs.map((one) => one.started()));
    await Promise.all(programs.map((one) => one.ask('ready')));
    await fn(programs as unknown as ThreePrograms, network);
  } finally {
    await Promise.all(programs.map((one) => one.kill()));
    await network.close();
  }
}

/** Resolves to the outcome of the write that the holder attempts during the partition. */
async function partitionHolder([holder, next, other]: ThreePrograms, cut: Breakage): Promise<unknown> {
  const workLog = createWorkLog();
  const before = await hold(holder, 'job', { workLog });
  await holder.ask('write', 'stock', 'before', 'job');
  const waiting = hold(next, 'job', { workLog });
  await cut.begin();
  const late = holder.ask('write', 'stock', 'late', 'job').catch((error: unknown) => error);
  const after = await waiting;
  await next.ask('write', 'stock', 'next', 'job');
  const { job } = await statesAt(holder);
  assert.equal(job?.state, 'lost');
  assert.ok(job.lostMs !== null && job.lostMs < after.fromMs, `lost at ${job.lostMs}, next holder at ${after.fromMs}`);
  assert.ok(after.token > before.token);
  await cut.end();
  const outcome = await late;
  assert.equal(await other.ask('read', 'stock'), 'next');
  assert.deepEqual(turnsIn(workLog), [before.token, after.token]);
  return outcome;
}

test("a killed holder is replaced when its lease expires, or sooner with takeover: 'fenced'", { skip }, () =>
  withHosts(async ([first, second, third]) => {
    const before = await hold(first, 'job');
    await hold(first, 'fenced', { takeover: 'fenced' });
    const waiting = Promise.all([hold(second, 'job'), hold(third, 'fenced')]);
    await first.kill();
    const [after, fenced] = await waiting;
    // The lease was created shortly before the first grant.
    assert.ok(after.fromMs - before.fromMs > 0.8 * leaseMs, `takeover after ${after.fromMs - before.fromMs} ms`);
    assert.ok(fenced.fromMs < after.fromMs);
  }),
);

test('a holder that is partitioned in both directions stops first, and its late write is fenced', { skip }, () =>
  withHosts(async (programs, network) => {
    const late = await partitionHolder(programs, network.cut([1], [2, 3], 'both ways'));
    assert.ok(hasCode(late, 'fenced'), String(late));
  }),
);

test('a holder whose outgoing packets are dropped stops first, and its late write is fenced', { skip }, () =>
  withHosts(async (programs, network) => {
    const late = await partitionHolder(programs, network.cut([1], [2, 3], 'one way'));
    assert.ok(hasCode(late, 'fenced'), String(late));
  }),
);

test('a holder whose incoming packets are dropped stops before the next holder starts', { skip }, () =>
  withHosts(async (programs, network) => {
    const late = await partitionHolder(programs, network.cut([2, 3], [1], 'one way'));
    // The write may have been applied while the lock was still held.
    assert.ok(late === 'late' || hasCode(late, 'fenced'), String(late));
  }),
);

/** Prints the time every 5 ms, and ignores SIGTERM. */
const STUBBORN = `
process.on('SIGTERM', () => console.log('asked to stop'));
setInterval(() => console.log(Number(process.hrtime.bigint()) / 1e6), 5);
`;

test('a partitioned quorate lock kills its child before the next holder starts', { skip }, (t) =>
  withHosts(async ([next], network) => {
    const { execPath = '', execArgv = [] } = network.placeOf(4);
    const options = ['--name', `n1@${network.placeOf(1).listen.host}`, '--cookie', 'hosts', '--lease', `${leaseMs}`];
    const command = [COMMAND, 'lock', 'job', ...options, '--', process.execPath, '-e', STUBBORN];
    const running = startProgram(t, execPath, [...execArgv, ...command]);
    await running.printed(/^\d+/m);
    const waiting = hold(next, 'job');
    await network.cut([4], [1, 2, 3], 'both ways').begin();
    const { fromMs } = await waiting;
    assert.equal(await running.ended(), 128 + 9, running.output());
    const lines = running.output().split('\n');
    const lastMs = Math.max(...lines.map(Number).filter(Number.isFinite));
    assert.ok(lastMs < fromMs, `still running at ${lastMs}, next holder at ${fromMs}`);
    assert.ok(lines.includes('asked to stop'));
  }),
);
