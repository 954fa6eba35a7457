/**
 * Tracks the pending spawn requests of this thread to other threads and nodes. The reply sets up the parent's side of
 * the link and the monitor before any signal from the child can arrive. The child's side is set up before the child
 * runs.
 */
import { fromPlainError, renderError, runtimeError, type PlainError, type QuorateError } from '../../errors.ts';
import { RUNTIME_ERRORS } from '../../error-messages.ts';
import { describeType, invalidArgument } from '../../invalid-argument.ts';
import { atom, nameAtom, type Atom } from '../../term/atom.ts';
import { Exit } from '../../term/exit-reason.ts';
import { isPid, type Pid } from '../../term/pid.ts';
import type { Ref } from '../../term/ref.ts';
import type { SpawnReplySignal, SpawnRequestSignal } from '../../term/signal.ts';
import { tuple } from '../../term/tuple.ts';
import type { RefSource, SignalRouter } from '../scheduler-interfaces.ts';
import type { ProcessState } from '../process-state.ts';
import type { Relations } from '../relations.ts';
import { assertFlags } from '../assert-options.ts';
import { isMonitorOptions, toName } from '../targets.ts';
import type { MonitorOptions, PlacedSpawnOptions, SpawnRequestOptions, WithMonitor } from '../self.ts';

/** A placeholder module for spawns between threads. The specifier is sent as an argument, as it may not fit an atom. */
export const THREAD_MODULE: Atom = nameAtom('$thread');
export const SPAWN: Atom = nameAtom('spawn');
export const LINK: Atom = nameAtom('link');
export const MONITOR: Atom = nameAtom('monitor');
export const NOTSUP: Atom = nameAtom('notsup');
export const BADOPT: Atom = nameAtom('badopt');
/** This process is the group leader of the processes that this node spawns on other nodes. */
export const NET_KERNEL: Atom = nameAtom('net_kernel');
const SPAWN_REPLY = atom('spawn_reply');
const OK = atom('ok');
const ERROR = atom('error');
const REPLIES: readonly unknown[] = ['yes', 'no', 'errorOnly', 'successOnly'];

export const PLACEMENTS: readonly unknown[] = ['caller', 'system', 'roundRobin', 'leastLoaded'];
/** A thread cannot start with a smaller heap. */
const MEMORY_LIMIT_MB_MIN = 16;

interface Requester extends SignalRouter, RefSource {
  readonly relations: Relations;
  whereis(name: Atom): Pid | undefined;
}

/** A spawn request, and the callback for its result. */
export interface SpawnRequest {
  readonly process: ProcessState;
  readonly ref: Ref;
  readonly what: string;
  readonly link: boolean;
  readonly monitor: MonitorOptions | undefined;
  /**
   * Called with the pid after the link and monitor are set up, or with a failure code and possibly a detailed error.
   */
  settle(result: Pid | Atom, error?: QuorateError): void;
}

interface Pending extends SpawnRequest {
  readonly place: number | Atom;
  refusal?: QuorateError;
}

export class SpawnRequests {
  readonly #scheduler: Requester;
  readonly #pending = new Map<number, Pending>();

  constructor(scheduler: Requester) {
    this.#scheduler = scheduler;
  }

  /**
   * True if a request is pending. Requests of killed or failed processes do not count, so that their isolated thread
   * can end and close its sockets.
   */
  get isAwaited(): boolean {
    for (const { process } of this.#pending.values()) if (!process.isInterrupted) return true;
    return false;
  }

  /** @throws `not_sendable` if an argument cannot be sent */
  send(
    request: SpawnRequest,
    place: number | Atom,
    module: string,
    exported: string,
    args: readonly unknown[],
    name?: Atom,
  ): void {
    const scheduler = this.#scheduler;
    const { process, ref } = request;
    const local = typeof place === 'number';
    const options: Atom[] = [];
    if (request.link) options.push(LINK);
    if (request.monitor !== undefined) options.push(MONITOR);
    const signal: SpawnRequestSignal = {
      kind: 'spawnRequest',
      ref,
      from: process.pid,
      groupLeader: local ? process.pid : (scheduler.whereis(NET_KERNEL) ?? process.pid),
      module: local ? THREAD_MODULE : nameAtom(module),
      fn: local ? SPAWN : nameAtom(exported),
      arity: args.length,
      options,
      args: local ? [module, exported, args, name, process.isInternal] : args,
    };
    this.#pending.set(this.#scheduler.countOf(ref), { ...request, place });
    try {
      if (local) scheduler.outside.toThread(place, signal);
      else scheduler.outside.toNode(place, signal);
    } catch (error) {
      this.#pending.delete(this.#scheduler.countOf(ref));
      throw error;
    }
  }

  /**
   * Handles the reply to a spawn request. `from` is the node that replied. It is null if this node replied, possibly on
   * behalf of an unreachable target.
   */
  onReply(reply: SpawnReplySignal, from: Atom | null): void {
    const { ref, result } = reply;
    const pending = this.#pending.get(this.#scheduler.countOf(ref));
    // The reply is unexpected: the request came from this thread's predecessor, has already failed, or went elsewhere.
    if (pending === undefined || (from !== null && from !== pending.place)) return disown(this.#scheduler, reply);
    this.#pending.delete(this.#scheduler.countOf(ref));
    if (!pending.process.alive) disown(this.#scheduler, reply, pending.process.exitReason);
    else if (isPid(result)) this.#relate(pending, result);
    pending.settle(result, pending.refusal);
  }

  /** Stores the detailed error that another thread sends ahead of its failure reply. */
  explain(ref: Ref, error: PlainError): void {
    const pending = this.#pending.get(this.#scheduler.countOf(ref));
    if (pending !== undefined) pending.refusal = fromPlainError(error);
  }

  #relate({ process, ref, link, monitor }: Pending, child: Pid): void {
    const { relations } = this.#scheduler;
    if (link) relations.onLink(child, process.pid);
    if (monitor !== undefined) relations.adoptMonitor(process, ref, child, monitor);
  }

  /** Fails the pending requests to a lost thread or node with `noconnection`. */
  onLost(place: number | Atom): void {
    for (const [count, pending] of this.#pending) {
      if (pending.place !== place) continue;
      this.#pending.delete(count);
      pending.settle(Exit.noconnection);
    }
  }
}

/** Sends a new child whose parent is gone the signals that it would have received if the parent had exited later. */
export function disown(
  scheduler: SignalRouter,
  { ref, to, linked, monitored, result }: SpawnReplySignal,
  reason: unknown = Exit.noproc,
): void {
  if (!isPid(result)) return;
  if (linked) scheduler.route(result, { kind: 'linkExit', from: to, to: result, reason });
  if (monitored) scheduler.route(result, { kind: 'demonitor', from: to, to: result, ref });
}

/** Delivers the reply to `spawnRequest`, unless the `reply` option suppresses it. */
export function deliverReply(process: ProcessState, ref: Ref, options: SpawnRequestOptions, result: Pid | Atom): void {
  const { reply = 'yes' } = options;
  const succeeded = isPid(result);
  if (!process.alive || reply === 'no' || reply === (succeeded ? 'errorOnly' : 'successOnly')) return;
  const tag = 'replyTag' in options ? options.replyTag : SPAWN_REPLY;
  process.deliver(tuple(tag, ref, succeeded ? OK : ERROR, result));
}

/** @throws `badarg` if an argument or a placement option is invalid */
export function assertRequest(module: unknown, exported: unknown, args: unknown, options: PlacedSpawnOptions): void {
  if (typeof module !== 'string' || typeof exported !== 'string' || !Array.isArray(args)) {
    throw invalidArgument(
      'spawn',
      'arguments',
      'a function, or a module, an export name and an array',
      [module, exported, args].map(describeType),
    );
  }
  assertFlags(options, ['link'], 'spawn');
  if (options.node !== undefined) toName(options.node, 'spawn');
  if (options.name !== undefined) toName(options.name, 'spawn');
  assertPlacement(options);
}

export const PLACED_SPAWN: Readonly<Record<keyof (PlacedSpawnOptions & WithMonitor), true>> = {
  link: true,
  name: true,
  thread: true,
  isolated: true,
  memoryLimitMb: true,
  node: true,
  monitor: true,
};

/**
 * Whether all options of a spawn request are valid. `spawnRequest` replies with `badopt` to an unknown option, whereas
 * `spawn` rejects with `badarg`.
 */
export function hasKnownOptions(options: SpawnRequestOptions): boolean {
  const { monitor, reply } = options;
  for (const name in options) if (!(name in PLACED_SPAWN) && name !== 'reply' && name !== 'replyTag') return false;
  return (monitor === undefined || isMonitorOptions(monitor)) && (reply === undefined || REPLIES.includes(reply));
}

function assertPlacement({ node, thread, isolated, memoryLimitMb }: SpawnRequestOptions): void {
  const isNumber = Number.isInteger(thread) && (thread as number) >= 0;
  if (thread !== undefined && !isNumber && !PLACEMENTS.includes(thread)) {
    throw invalidArgument('spawn', 'thread', `${PLACEMENTS.join(', ')} or a thread number`, thread);
  }
  if (isolated !== undefined && typeof isolated !== 'boolean') {
    throw invalidArgument('spawn', 'isolated', 'true or false', isolated);
  }
  if (isolated === true && (thread !== undefined || node !== undefined)) {
    throw runtimeError('conflicting_options', {
      operation: 'spawn',
      argument: 'isolated',
      other: node === undefined ? 'thread' : 'node',
    });
  }
  if (memoryLimitMb === undefined) return;
  if (isolated !== true || !Number.isInteger(memoryLimitMb) || memoryLimitMb < MEMORY_LIMIT_MB_MIN) {
    throw isolated === true
      ? invalidArgument('spawn', 'memoryLimitMb', `a whole number >= ${MEMORY_LIMIT_MB_MIN}`, memoryLimitMb)
      : runtimeError('option_requires', { operation: 'spawn', argument: 'memoryLimitMb', requires: 'isolated: true' });
  }
}

export function createSpawnError(target: string, result: Atom): QuorateError {
  if (result === Exit.noconnection) return runtimeError('spawn_unreachable', { target });
  if (result === NOTSUP) return runtimeError('spawn_not_allowed', { target });
  // The other node chooses the code, as in OTP.
  return fromPlainError({
    ...renderError(RUNTIME_ERRORS, 'spawn_refused', { target, reason: result.name }),
    code: result.name,
  });
}
