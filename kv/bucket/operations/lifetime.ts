/** Converts the lifetime options of a write to the form that a cell stores. */
import { isPid, type Atom, type Pid, type Self } from '../../../runtime/index.ts';
import { findScheduler, GEN_CALL, nameAtom, currentEnv, tuple2, type Scheduler } from '../../../runtime/internal.ts';
import { GenServer } from '../../../supervisors/index.ts';
import { isRequest, replyTo } from '../../../supervisors/server/call.ts';
import { markInternal, tryCall } from '../../servers/processes.ts';
import type { CheckedWriteOptions, CommonOptions, WriteOptions } from './kv-options.ts';
import type { Cell, Lifetime } from '../../paxos/messages.ts';
import { plainStyle, type ResultStyle } from './results.ts';
import { runRequest } from './run-request.ts';

interface ResolvedLifetime {
  /** Null if the options contain no lifetime. */
  readonly lifetime: Lifetime | null;
  /** The part of the timeout that remains for the write. */
  readonly timeoutMs: number;
}

/**
 * Calls `run` with the lifetime of a write. The call is synchronous, unless the key is bound to another key or to a
 * remote node, whose incarnation must be looked up first. That lookup can reject like a read.
 */
export function withLifetime<T>(
  read: CheckedWriteOptions,
  options: CommonOptions,
  run: (given: ResolvedLifetime) => Promise<T>,
): Promise<T> {
  const { timeoutMs, pid, node, otherKey, until } = read;
  if (otherKey === null && pid === null && node === null && until === null) return run({ lifetime: null, timeoutMs });
  // Acceptors monitor only one process per key, so a key with a `pid` gets no anchor.
  const at = node === null || pid !== null ? null : (findScheduler() ?? null);
  const isLocalNode = at !== null && at.nodeName.name === node;
  const isTtl = (options as WriteOptions).ttlMs !== undefined;
  const lifetime = anchored({ pid, node, key: null, until, isTtl }, isLocalNode ? at.whereis(ANCHOR) : undefined);
  const asking = isLocalNode ? null : at;
  if (otherKey === null && asking === null) return run({ lifetime, timeoutMs });
  return resolveIncarnations(lifetime, read, options, asking).then(run);
}

/**
 * Adds the current incarnations of the node and the other key. If the other key is absent, the lifetime has already
 * ended.
 */
async function resolveIncarnations(
  lifetime: Lifetime,
  read: CheckedWriteOptions,
  options: CommonOptions,
  asking: Scheduler | null,
): Promise<ResolvedLifetime> {
  const { bucket, timeoutMs, node, otherKey } = read;
  const env = currentEnv();
  const deadline = env.now() + timeoutMs;
  if (otherKey !== null) {
    const cell = await runRequest(bucket, { kind: 'get', key: otherKey, timeoutMs }, options, liveCell);
    lifetime =
      cell === null ? { ...lifetime, until: 0 } : { ...lifetime, key: { key: otherKey, created: cell.created } };
  }
  const leftMs = (): number => Math.max(0, deadline - env.now());
  if (asking !== null && node !== null) lifetime = anchored(lifetime, await askAnchor(asking, node, leftMs() / 4));
  return { lifetime, timeoutMs: leftMs() };
}

function anchored(lifetime: Lifetime, anchor: Pid | undefined): Lifetime {
  return anchor === undefined ? lifetime : { ...lifetime, anchor };
}

/** Maps the outcome of a read to its cell, or to null if the key does not exist. */
export const liveCell: ResultStyle<Cell | null> = plainStyle((outcome) =>
  outcome.kind === 'ok' && outcome.cell?.live === true ? outcome.cell : null,
);

/**
 * A process that lives as long as one incarnation of its node. A key that is bound to a node is also bound to this
 * process, so that a member that started after the node went down still detects it.
 */
export const ANCHOR: Atom = nameAtom('Quorate.Anchor');
const WHO: Atom = nameAtom('who');
const ANCHOR_TIMEOUT_MS = 500;

export async function runAnchor(self: Self): Promise<never> {
  markInternal(self);
  for (;;) {
    const message = await self.receive();
    if (isRequest(message, GEN_CALL) && message[2] === WHO) replyTo(self, message[1], self.pid);
  }
}

/**
 * Asks a node for its anchor. The pid is not cached, because the node may have restarted. Resolves to undefined if the
 * node has no anchor or does not answer in time.
 */
async function askAnchor(at: Scheduler, node: string, withinMs: number): Promise<Pid | undefined> {
  const [to, timeoutMs] = [tuple2(ANCHOR, nameAtom(node)), Math.min(ANCHOR_TIMEOUT_MS, Math.floor(withinMs))];
  const answer: unknown = await tryCall(at, (self) => GenServer.call(to, WHO, { self, timeoutMs }));
  return isPid(answer) && answer.node === node ? answer : undefined;
}
