/**
 * Locks on hosts of their own, when the network loses packets and says nothing: the holder that is cut off knows by its
 * own clock that the lock is lost, before anybody else has it, and what it still wanted to write is refused.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { LOCK_TIMES } from '../../../../kv/locks/times.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { NamespaceNetwork, skipWithoutNamespaces } from '../../../faults/namespaces.ts';
import type { Breakage } from '../../../faults/network.ts';
import { startProgram } from '../../../kit/programs.ts';
import { testProgram } from '../../../kit/package.ts';
import { NodeProgram } from '../../kit/cluster-program.ts';
import type { Held, LockOp } from '../../kit/lock-program.ts';

type Program = NodeProgram<LockOp>;

const program = testProgram('kv/kit/lock-program.js');
const COMMAND = fileURLToPath(new URL('../../../../kv/cli.js', import.meta.url));
/** Longer than a busy machine stalls a program. */
const locks = { ...LOCK_TIMES, fenceMs: 2500, takeoverMs: 3000 };
const skip = skipWithoutNamespaces();

/** Three nodes, each on a host of its own, and a fourth host; gone at the end. */
async function withHosts(
  fn: (programs: readonly [Program, Program, Program], network: NamespaceNetwork) => Promise<void>,
): Promise<void> {
  const network = await NamespaceNetwork.open([1, 2, 3, 4]);
  const programs: Program[] = [];
  try {
    const founders = [1, 2, 3].map((number) => `n${number}@${network.placeOf(number).listen.host}`);
    for (const [index, name] of founders.entries()) {
      const { execPath = '', execArgv = [] } = network.placeOf(index + 1);
      const options = { name, cookie: 'hosts', founders, dataDir: null, bootstrap: 'new', logger: false, locks };
      programs.push(new NodeProgram<LockOp>(options, { program, execPath, execArgv }));
    }
    await Promise.all(programs.map((one) => one.started()));
    await Promise.all(programs.map((one) => one.ask('ready')));
    await fn(programs as unknown as readonly [Program, Program, Program], network);
  } finally {
    await Promise.all(programs.map((one) => one.kill()));
    await network.close();
  }
}

async function cutOffHolder(
  [holder, next, other]: readonly [Program, Program, Program],
  cut: Breakage,
): Promise<unknown> {
  const before = (await holder.ask('hold', 'job')) as Held;
  await holder.ask('write', 'stock', 'before', 'job');
  const waiting = next.ask('hold', 'job') as Promise<Held>;
  await cut.begin();
  const late = holder.ask('write', 'stock', 'late', 'job').catch((error: unknown) => error);
  const after = await waiting;
  await next.ask('write', 'stock', 'next', 'job');
  const { job } = (await holder.ask('states')) as Record<string, Held>;
  assert.equal(job?.state, 'lost');
  assert.ok(job.lostMs !== null && job.lostMs < after.fromMs, `lost at ${job.lostMs}, the next one at ${after.fromMs}`);
  assert.ok(after.token > before.token);
  await cut.end();
  const outcome = await late;
  assert.equal(await other.ask('read', 'stock'), 'next');
  return outcome;
}

test('a holder that is cut off in both directions', { skip }, () =>
  withHosts(async (programs, network) => {
    const late = await cutOffHolder(programs, network.cut([1], [2, 3], 'both ways'));
    assert.ok(hasCode(late, 'fenced'), String(late));
  }),
);

test('a holder that hears the others, and is not heard', { skip }, () =>
  withHosts(async (programs, network) => {
    const late = await cutOffHolder(programs, network.cut([1], [2, 3], 'one way'));
    assert.ok(hasCode(late, 'fenced'), String(late));
  }),
);

test('a holder that is heard, and hears nobody', { skip }, () =>
  withHosts(async (programs, network) => {
    const late = await cutOffHolder(programs, network.cut([2, 3], [1], 'one way'));
    // it may have been written while the lock was still held
    assert.ok(late === 'late' || hasCode(late, 'fenced'), String(late));
  }),
);

/** Says when it is there, again and again, and does not end when it is asked to. */
const STUBBORN = `
process.on('SIGTERM', () => console.log('asked to stop'));
setInterval(() => console.log(Number(process.hrtime.bigint()) / 1e6), 5);
`;

test('a command under a lock, on a host without a node: cut off, it has ended before the next holder', { skip }, (t) =>
  withHosts(async ([next], network) => {
    const { execPath = '', execArgv = [] } = network.placeOf(4);
    const options = ['--name', `n1@${network.placeOf(1).listen.host}`, '--cookie', 'hosts', '--takeover', '3000'];
    const command = [COMMAND, 'lock', 'job', ...options, '--', process.execPath, '-e', STUBBORN];
    const running = startProgram(t, execPath, [...execArgv, ...command]);
    await running.printed(/^\d+/m);
    const waiting = next.ask('hold', 'job') as Promise<Held>;
    await network.cut([4], [1, 2, 3], 'both ways').begin();
    const { fromMs } = await waiting;
    assert.equal(await running.ended(), 128 + 9, running.output());
    const lines = running.output().split('\n');
    const lastMs = Math.max(...lines.map(Number).filter(Number.isFinite));
    assert.ok(lastMs < fromMs, `still there at ${lastMs}, the next one from ${fromMs}`);
    assert.ok(lines.includes('asked to stop'));
  }),
);
