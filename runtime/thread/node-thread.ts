/**
 * One thread of a node: its scheduler, the mesh to the other threads and, on the system thread, the network.
 * `NodeThread` implements the scheduler's `Outside` interface.
 *
 * Invariants:
 *
 * - Signals from one thread to another arrive in order.
 * - Links and monitors to a lost thread fire only after everything that the thread sent has been delivered.
 * - Links and monitors to another node never carry over to a new connection.
 */
import type { MessagePort } from 'node:worker_threads';
import type { DecodeOptions } from '../codec/byte-reader.ts';
import type { PendingSignal } from '../codec/control.ts';
import { TermReader } from '../codec/term-reader.ts';
import { realEnv, type Env } from '../env.ts';
import { fromPlainError, toPlainError, type PlainError } from '../errors.ts';
import { createNameTable } from '../process/names.ts';
import { createScheduler } from '../process/process.ts';
import { createNoThreadsError, type OffloadWork, type Outside, type Unreachable } from '../process/remote-delivery.ts';
import type { Scheduler } from '../process/scheduler.ts';
import type { Placement, ProcessInfo } from '../process/self.ts';
import type { ModuleLoader, ModuleTable } from '../process/spawn/load-function.ts';
import { disown } from '../process/spawn/spawn-requests.ts';
import { isAliveIn } from '../process/table.ts';
import { nameAtom, NONODE, type Atom } from '../term/atom.ts';
import { Exit } from '../term/exit-reason.ts';
import { isPid, pidCount, pidThread, type Pid } from '../term/pid.ts';
import { refThread, type Ref } from '../term/ref.ts';
import type { Signal } from '../term/signal.ts';
import { isTuple, tuple } from '../term/tuple.ts';
import type { Relay, RelayPort } from '../transport/relay.ts';
import { RemoteRelationTracker, isRelationControl } from './remote-relation-tracker.ts';
import { ForwardAccounts, ForwardWindow } from './flow.ts';
import { Mesh } from './mesh.ts';
import { failedAnswer, readOffloadAnswer, type OffloadAnswer } from './offload-answer.ts';
import type { Origin } from './records.ts';
import { sendable } from './reports.ts';
import { SharedNames } from './shared-names.ts';
import { Placer } from './watchdog.ts';

/** The connections to other nodes. Only the system thread has them. */
export interface Network extends RelayPort {
  /** Queues a signal. Returns false if the connection is now over its high-water mark. */
  send(node: Atom, signal: Signal): boolean;
  sendEncoded(node: Atom, control: Uint8Array, payload: Uint8Array | null): boolean;
  flush(node: Atom): void;
  isBusy(node: Atom): boolean;
  drained(node: Atom): Promise<void>;
  /** Connects if necessary. A failure is reported as a lost node. */
  watch(node: Atom): void;
  connect(node: Atom): Promise<boolean>;
  disconnect(node: Atom): boolean;
  /** Closes a connection that sent a malformed payload. */
  refuse(connectionId: number, why: string): void;
  setCookie(node: Atom, cookie: string | null): void;
  connecting(): readonly Atom[];
  /** The queued bytes for each connected node. */
  queuedBytes(): Readonly<Record<string, number>>;
  reserveNames(names: readonly Atom[]): Unreachable;
}

/** Operations that only the thread that started the node can perform. Other threads request them through the mesh. */
export interface ThreadHost {
  /** @throws (rejects) `system_limit`, `thread_ended`, `notsup` */
  isolate(memoryLimitMb: number | undefined): Promise<number>;
  /**
   * Terminates the thread of an isolated process if the process is still alive after a short grace period, which
   * `withinMs` can shorten. The thread is also terminated if the process has exited but the thread stays blocked for
   * `stuckMs`.
   */
  enforceKill(pid: Pid, withinMs?: number, stuckMs?: number): void;
  /** @throws (rejects) `aborted`, `thread_ended` */
  offload(work: OffloadWork, signal: AbortSignal): Promise<OffloadAnswer>;
}

interface NodeThreadOptions {
  readonly nodeName: Atom;
  readonly creation: number;
  readonly thread: number;
  readonly systemThread: number;
  readonly env: Env;
  readonly implicitSelf: boolean;
  readonly modules?: ModuleTable;
  readonly load: ModuleLoader;
  /** The number of worker threads. Higher thread numbers belong to isolated processes. */
  readonly workers: number;
  readonly placement: Placement;
  readonly vitals?: SharedArrayBuffer;
  /** Present only on the thread that started the node. */
  readonly host?: ThreadHost;
  /** Present only on worker threads. See `createCatchUp`. */
  readonly catchUp?: () => void;
  /** The shared process tables. A node with one thread has none. */
  readonly tables?: readonly SharedArrayBuffer[];
  readonly names?: SharedArrayBuffer;
  /** See `WireLimits.atomsMax`. */
  readonly atomsMax?: number;
}

export class NodeThread implements Outside {
  readonly scheduler: Scheduler;
  readonly mesh: Mesh;
  /** Set on the system thread of a distributed node. */
  network: Network | null = null;
  /** The store sets it on the system thread. */
  relay: Relay | null = null;
  /** Set on the system thread by `connectAll`. */
  needsAllNodes = false;
  readonly #options: NodeThreadOptions;
  readonly #views: Float64Array[];
  readonly #placer: Placer;
  readonly #offloaded = new Offloaded();
  /** The connected nodes, and whether each runs processes. */
  readonly #nodes = new Map<Atom, boolean>();
  /** The nodes that the system thread was asked to reach, connected or not. They are lost if that thread is lost. */
  readonly #wanted = new Set<Atom>();
  readonly #upListeners = new Set<(node: Atom) => void>();
  readonly #losses = new ThreadLosses((thread, reason) => this.#onThreadLost(thread, reason));
  readonly remoteRelations: RemoteRelationTracker = new RemoteRelationTracker((pid) => this.isAlive(pid));
  readonly #window = new ForwardWindow();
  readonly #accounts: ForwardAccounts;
  readonly #questions = new OpenQuestions();
  readonly #answers: Answers;

  constructor(options: NodeThreadOptions) {
    const { nodeName, creation, thread, env, tables, names, catchUp } = options;
    this.#options = options;
    this.#views = (tables ?? []).map((table) => new Float64Array(table));
    this.#answers = this.#createAnswers();
    const isAlive = (pid: Pid): boolean => this.isAlive(pid);
    const sharedTable = tables?.[thread];
    this.scheduler = createScheduler({
      nodeName,
      creation,
      thread,
      env,
      implicitSelf: options.implicitSelf,
      names:
        names === undefined
          ? createNameTable()
          : new SharedNames({ shared: names, nodeName, creation, thread, isAlive, catchUp }),
      ...(sharedTable === undefined ? {} : { sharedTable }),
      ...(options.modules === undefined ? {} : { modules: options.modules }),
      load: options.load,
    });
    this.scheduler.outside = this;
    this.#accounts = new ForwardAccounts(
      (source, node, bytes, large) => void this.mesh.accept(source, node, bytes, large),
    );
    const { vitals = null, workers } = options;
    // On a named node, keep application code off thread 1, so that a bug cannot take down the connections and the
    // store.
    const first = workers > 1 && nodeName !== NONODE ? 2 : Math.min(1, workers);
    this.#placer = new Placer(vitals, first, workers);
    this.scheduler.spawner.place = (placement) => this.#place(placement ?? options.placement);
    this.scheduler.spawner.isBeingReplaced = this.#placer.isBeingReplaced;
    this.mesh = new Mesh(
      this.scheduler,
      // An isolated process may never yield, so its signals are flushed immediately.
      this.#isIsolated(options.thread) ? (flush) => flush() : (flush) => env.endOfTurn(flush),
      {
        onForward: (source, bytes, node, control, payload) => this.#forwarded(source, bytes, node, control, payload),
        onAccepted: (node, bytes, large) => this.#window.accepted(node, bytes, large),
        onWatch: (node) => this.watchNode(node),
        onMalformed: (connectionId, why) => this.#onMalformed(connectionId, why),
        onNodeUp: (node, hasProcesses) => this.#addNode(node, hasProcesses),
        onNodeLost: (node, connectionId) => this.onNodeLost(node, connectionId),
        onQuestion: (question) => answerTo(question, this.#answers),
        onAnswer: (id, answer) => this.#questions.answer(id, answer),
        onClosed: (lost) => this.#losses.onClosed(lost),
        beforeBatch: catchUp,
      },
      options.atomsMax,
    );
  }

  get isSystemThread(): boolean {
    return this.#options.thread === this.#options.systemThread;
  }

  // Outside

  toThread(thread: number, signal: Signal): void {
    const exitTarget = this.#isolatedExitTarget(thread, signal);
    if (!this.mesh.sendSignal(thread, signal)) this.#answerForDead(thread, signal);
    else if (exitTarget !== null && 'reason' in signal && signal.reason === Exit.kill) this.enforceKill(exitTarget);
  }

  /** Returns the isolated target of an exit signal. A dead target is ignored, as its thread number may be reused. */
  #isolatedExitTarget(thread: number, signal: Signal): Pid | null {
    return signal.kind === 'exit' && this.#isIsolated(thread) && this.isAlive(signal.to) ? signal.to : null;
  }

  toNode(node: Atom, signal: Signal): boolean {
    if (this.network !== null) return this.network.send(node, signal);
    const bytes = this.isSystemThread ? 0 : this.mesh.forward(this.#options.systemThread, node, signal);
    this.#wanted.add(node);
    if (bytes > 0) return this.#window.forwarded(node, bytes);
    this.#reportLostLater(node);
    return true;
  }

  flush(node: Atom): void {
    if (this.network === null || node === this.scheduler.nodeName) this.mesh.flush();
    else this.network.flush(node);
  }

  isBusy(node: Atom): boolean {
    return this.network === null ? this.#window.isBusy(node) : this.network.isBusy(node);
  }

  drained(node: Atom): Promise<void> {
    return this.network === null ? this.#window.drained(node) : this.network.drained(node);
  }

  isAlive(pid: Pid): boolean {
    const thread = pidThread(pid);
    if (thread === this.#options.thread) return this.scheduler.find(pid) !== undefined;
    const view = this.#views[thread];
    return view !== undefined && isAliveIn(view, pidCount(pid));
  }

  async processInfo(pid: Pid): Promise<ProcessInfo | undefined> {
    return (await this.#ask(pidThread(pid), ask('info', pid))) as ProcessInfo | undefined;
  }

  cancelTimer(timer: Ref): void {
    void this.#ask(refThread(timer), ask('cancelTimer', timer));
  }

  watchNode(node: Atom): void {
    if (this.network !== null) return this.network.watch(node);
    this.#wanted.add(node);
    if (this.isSystemThread || !this.mesh.watchNode(this.#options.systemThread, node)) this.#reportLostLater(node);
  }

  connectAll(): void {
    void this.#askSystem(ask('connectAll'));
  }

  async connect(node: Atom): Promise<boolean> {
    return (await this.#askSystem(ask('connect', node))) === true;
  }

  /** Closes the connection after everything that this thread has sent to the node. */
  async disconnect(node: Atom): Promise<boolean> {
    return (await this.#askSystem(ask('disconnect', node))) === true;
  }

  async setCookie(node: Atom, cookie: string | null): Promise<void> {
    await this.#askSystem(ask('setCookie', node, cookie));
  }

  /** Resolves to the nodes with a connection attempt in progress. */
  async connecting(): Promise<readonly Atom[]> {
    return ((await this.#askSystem(ask('connecting'))) ?? []) as readonly Atom[];
  }

  async reserveNames(names: readonly Atom[]): Promise<Unreachable> {
    return ((await this.#askSystem(ask('reserveNames', names))) ?? []) as Unreachable;
  }

  nodes(): readonly Atom[] {
    return [...this.#nodes.keys()];
  }

  onNodeUp(listener: (node: Atom) => void): () => void {
    this.#upListeners.add(listener);
    for (const [node, hasProcesses] of this.#nodes) if (hasProcesses) listener(node);
    return () => void this.#upListeners.delete(listener);
  }

  #addNode(node: Atom, hasProcesses: boolean): void {
    this.#nodes.set(node, hasProcesses);
    if (hasProcesses) for (const listener of this.#upListeners) listener(node);
  }

  // Isolated threads and offloaded calls

  /** Connects a new thread, which is a worker, a replacement or an isolated thread. */
  attach(thread: number, port: MessagePort, table: SharedArrayBuffer): void {
    this.#views[thread] = new Float64Array(table);
    this.mesh.attach(thread, port);
    if (this.isSystemThread)
      for (const [node, hasProcesses] of this.#nodes) this.mesh.notifyNodeUp(thread, node, hasProcesses);
  }

  isIsolated(pid: Pid): boolean {
    return this.#isIsolated(pidThread(pid));
  }

  #isIsolated(thread: number): boolean {
    return thread > this.#options.workers;
  }

  #place(placement: Placement): number {
    this.#options.catchUp?.();
    if (typeof placement === 'number') return placement;
    if (placement === 'caller' || this.#options.workers === 0) return this.scheduler.thread;
    if (placement === 'system') return this.#options.systemThread;
    return placement === 'roundRobin' ? this.#placer.roundRobin() : this.#placer.leastLoaded();
  }

  enforceKill(pid: Pid, withinMs?: number, stuckMs?: number): void {
    const { host } = this.#options;
    if (host !== undefined) host.enforceKill(pid, withinMs, stuckMs);
    else void this.#ask(0, ask('enforceKill', pid, withinMs, stuckMs));
  }

  async isolate(memoryLimitMb: number | undefined): Promise<number> {
    const { host } = this.#options;
    if (host !== undefined) return host.isolate(memoryLimitMb);
    const answer = await this.#ask(0, ask('isolate', memoryLimitMb));
    if (typeof answer === 'number') return answer;
    throw fromPlainError(answer as PlainError);
  }

  explainRefusal(thread: number, ref: Ref, error: PlainError): void {
    if (thread === this.scheduler.thread) this.scheduler.spawner.explainRefusal(ref, error);
    else void this.#ask(thread, ask('explain', ref, { ...error }));
  }

  async offload(work: OffloadWork, signal: AbortSignal): Promise<unknown> {
    const { host } = this.#options;
    if (host !== undefined) return readOffloadAnswer(await host.offload(work, signal));
    const id = this.scheduler.makeRef();
    const abort = (): void => void this.#ask(0, ask('abort', id));
    signal.addEventListener('abort', abort, { once: true });
    try {
      const asked = this.#ask(0, ask('offload', id, { ...work }));
      if (signal.aborted) abort();
      return readOffloadAnswer((await asked) as OffloadAnswer);
    } finally {
      signal.removeEventListener('abort', abort);
    }
  }

  // Network events on the system thread

  /** Passes a signal from another node to the receiver's thread, which decodes the payload. */
  deliver(
    thread: number,
    origin: Origin,
    pending: PendingSignal,
    payload: Uint8Array | null,
    decode: DecodeOptions,
  ): void {
    const exitTarget = this.#isolatedExitTarget(thread, pending.signal);
    if (!this.mesh.passOn(thread, origin, pending, payload, decode.keepFloats === true))
      return this.#answerForDead(thread, pending.signal);
    // Thread 0 needs no tracking, because the whole node ends with it.
    if (thread !== 0) this.remoteRelations.onIncoming(thread, origin.node, pending.signal);
    if (exitTarget !== null && 'reason' in pending.signal) {
      const reason = payload ? new TermReader(payload, 0, payload.length, decode).term() : pending.signal.reason;
      if (reason === Exit.kill) this.enforceKill(exitTarget);
    }
  }

  onConnected(node: Atom, hasProcesses: boolean): void {
    this.#addNode(node, hasProcesses);
    if (this.isSystemThread) for (const thread of this.mesh.threads) this.mesh.notifyNodeUp(thread, node, hasProcesses);
  }

  /** @param connectionId the connection that closed, or 0 if there was none */
  onNodeLost(node: Atom, connectionId = 0): void {
    this.#nodes.delete(node);
    this.#wanted.delete(node);
    this.#window.lost(node);
    this.mesh.forgetConnection(connectionId);
    this.remoteRelations.onNodeLost(node);
    this.scheduler.relations.onNodeLost(node);
    this.scheduler.spawner.onLost(node);
    if (this.isSystemThread) this.mesh.notifyNodeLost(node, connectionId);
  }

  #onMalformed(connectionId: number, why: string): void {
    if (this.network !== null) this.network.refuse(connectionId, why);
    else this.mesh.reportMalformed(this.#options.systemThread, connectionId, why);
  }

  #askSystem(question: readonly unknown[]): Promise<unknown> {
    return this.isSystemThread ? answerTo(question, this.#answers) : this.#ask(this.#options.systemThread, question);
  }

  #ask(thread: number, question: readonly unknown[]): Promise<unknown> {
    return this.#questions.ask(thread, (id) => this.mesh.ask(thread, id, question));
  }

  #createAnswers(): Answers {
    return {
      info: (pid) => sendable(this.scheduler.find(pid)?.info()),
      cancelTimer: (timer) => this.scheduler.cancelTimer(timer),
      connect: (node) => this.network?.connect(node) ?? Promise.resolve(false),
      connectAll: () => {
        this.needsAllNodes = true;
        for (const node of this.relay?.nodes() ?? []) this.network?.watch(nameAtom(node));
      },
      disconnect: (node) => this.network?.disconnect(node) ?? false,
      setCookie: (node, cookie) => this.network?.setCookie(node, cookie),
      connecting: () => this.network?.connecting() ?? [],
      reserveNames: (names) => this.network?.reserveNames(names) ?? [],
      isolate: (memoryLimitMb) => this.isolate(memoryLimitMb).catch(toPlainError),
      enforceKill: (...asked) => this.#options.host?.enforceKill(...asked),
      explain: (ref, error) => this.scheduler.spawner.explainRefusal(ref, error as PlainError),
      offload: (id, work) => this.#offloaded.run(this.#options.host, id, work as OffloadWork),
      abort: (id) => this.#offloaded.abort(id),
    };
  }

  #reportLostLater(node: Atom): void {
    this.#options.env.defer(() => this.onNodeLost(node));
  }

  #forwarded(source: number, bytes: number, node: Atom, control: Uint8Array, payload: Uint8Array | null): void {
    const { network } = this;
    // The source thread is about to end this relation with `noconnection`. If the signal went out on a new connection,
    // the other node would keep its side of the relation.
    const isStale = this.mesh.isBehind(source, node) && isRelationControl(control);
    if (source !== 0 && !isStale) this.remoteRelations.onOutgoing(source, node, control);
    const isBelowHighWater = isStale || (network?.sendEncoded(node, control, payload) ?? true);
    this.#accounts.received(source, node, bytes, isBelowHighWater ? null : (network as Network).drained(node));
    if (network === null) this.onNodeLost(node);
  }

  // Lost threads

  /** Handles a lost thread. Resolves when all links and monitors to its processes have fired with `reason`. */
  threadLost(thread: number, reason: unknown): Promise<void> {
    const detach = this.mesh.threads.includes(thread) ? () => this.mesh.detach(thread) : null;
    return this.#losses.onEnded(thread, reason, detach);
  }

  #answerForDead(thread: number, signal: Signal): void {
    const answer = (): void => answerForDead(this.scheduler, signal);
    const watched = signal.kind === 'link' || signal.kind === 'monitor' ? signal.to : null;
    // If the process died with its thread, wait until the loss is reported. If it exited earlier, reply now, because
    // the main thread, which reports the loss, may be busy.
    if (isPid(watched) && (this.isAlive(watched) || this.#placer.isLost(thread))) this.#losses.whenLost(thread, answer);
    else answer();
  }

  #onThreadLost(thread: number, reason: unknown): void {
    this.scheduler.relations.onThreadLost(thread, reason);
    for (const { node, control, payload } of this.remoteRelations.take(thread, reason))
      this.network?.sendEncoded(node, control, payload);
    this.scheduler.spawner.onLost(thread);
    if (thread === this.#options.systemThread) this.#window.lostAll();
    this.#offloaded.onThreadLost(thread);
    this.#questions.onThreadLost(thread);
    if (thread === this.#options.systemThread)
      for (const node of new Set([...this.nodes(), ...this.#wanted])) this.onNodeLost(node);
  }
}

// Requests between threads travel in order with the signals. As on the BEAM, an answer about a process therefore
// reflects everything that the requesting thread sent to it earlier. The answer is undefined if the other thread dies.

/** The requests that a thread can make, and their handlers. */
interface Answers {
  info(pid: Pid): unknown;
  cancelTimer(timer: Ref): void;
  connect(node: Atom): Promise<boolean>;
  connectAll(): void;
  disconnect(node: Atom): boolean;
  setCookie(node: Atom, cookie: string | null): void;
  connecting(): readonly Atom[];
  reserveNames(names: readonly Atom[]): Unreachable;
  /** Resolves to the number of the new thread, or to a `PlainError`. */
  isolate(memoryLimitMb: number | undefined): Promise<unknown>;
  enforceKill(pid: Pid, withinMs?: number, stuckMs?: number): void;
  explain(ref: Ref, error: unknown): void;
  /** The requesting thread chooses `id`, and uses it to abort the call. */
  offload(id: Ref, work: unknown): Promise<unknown>;
  abort(id: Ref): void;
}

type Name = keyof Answers;

/** Builds a request from its name and arguments. */
function ask<N extends Name>(name: N, ...about: Parameters<Answers[N]>): readonly unknown[] {
  return tuple(nameAtom(name), ...about);
}

/** Runs the handler of a request. Resolves to undefined for an unknown request. */
async function answerTo(question: unknown, answers: Answers): Promise<unknown> {
  if (!isTuple(question)) return undefined;
  const [what, ...about] = question;
  const name = (what as Atom).name as Name;
  return Object.hasOwn(answers, name) ? (answers[name] as (...about: unknown[]) => unknown)(...about) : undefined;
}

interface Open {
  readonly thread: number;
  resolve(answer: unknown): void;
}

/** The requests of this thread that are waiting for a reply. */
class OpenQuestions {
  readonly #open = new Map<number, Open>();
  #count = 0;

  /** @param send sends the request with this ID, and returns false if the thread does not exist */
  ask(thread: number, send: (id: number) => boolean): Promise<unknown> {
    this.#count = (this.#count + 1) >>> 0;
    const id = this.#count;
    return new Promise((resolve) => {
      if (send(id)) this.#open.set(id, { thread, resolve });
      else resolve(undefined);
    });
  }

  answer(id: number, answer: unknown): void {
    const open = this.#open.get(id);
    this.#open.delete(id);
    open?.resolve(answer);
  }

  onThreadLost(thread: number): void {
    for (const [id, open] of this.#open) if (open.thread === thread) this.answer(id, undefined);
  }
}

const NOCONNECTION = nameAtom('noconnection');
/**
 * How long to wait for an ended thread's port to close. After that, the thread is blocked in a system call such as
 * `execSync`, and will run no more code.
 */
const CLOSE_MS = 1000;

interface Loss {
  isClosed: boolean;
  why: { readonly reason: unknown } | null;
  readonly done: (() => void)[];
}

/** Reports a thread as lost once its port has closed and its exit reason is known. Either can happen first. */
class ThreadLosses {
  readonly #losses = new Map<number, Loss>();
  readonly #onLost: (thread: number, reason: unknown) => void;

  constructor(onLost: (thread: number, reason: unknown) => void) {
    this.#onLost = onLost;
  }

  /** Resolves after `onLost` has run. `detach` closes the port to the thread, and is null if there is no port. */
  onEnded(thread: number, reason: unknown, detach: (() => void) | null): Promise<void> {
    return new Promise((resolve) => {
      const loss = this.#lossOf(thread);
      loss.why = { reason };
      loss.done.push(resolve);
      if (detach === null || loss.isClosed) return this.onClosed(thread);
      const timer = realEnv.setTimer(CLOSE_MS, detach);
      loss.done.push(() => timer.cancel());
    });
  }

  onClosed(thread: number): void {
    const loss = this.#lossOf(thread);
    loss.isClosed = true;
    if (loss.why === null) return;
    this.#losses.delete(thread);
    this.#onLost(thread, loss.why.reason);
    for (const done of loss.done) done();
  }

  /** Runs `then` after a pending loss is reported. Until then, the thread's processes keep their links and names. */
  whenLost(thread: number, then: () => void): void {
    const loss = this.#losses.get(thread);
    if (loss === undefined) then();
    else loss.done.push(then);
  }

  #lossOf(thread: number): Loss {
    const loss = this.#losses.get(thread) ?? { isClosed: false, why: null, done: [] };
    this.#losses.set(thread, loss);
    return loss;
  }
}

/** Replies to a signal for a thread that does not exist, as if its target were a dead process. */
function answerForDead(scheduler: Scheduler, signal: Signal): void {
  if (signal.kind === 'link') {
    scheduler.route(signal.from, { kind: 'linkExit', from: signal.to, to: signal.from, reason: Exit.noproc });
  } else if (signal.kind === 'monitor') {
    const { from, to, ref } = signal;
    scheduler.route(from, { kind: 'down', from: to, to: from, ref, reason: Exit.noproc });
  } else if (signal.kind === 'unlink' && signal.id !== null) {
    scheduler.route(signal.from, { kind: 'unlinkAck', id: signal.id, from: signal.to, to: signal.from });
  } else if (signal.kind === 'spawnRequest') {
    const { ref, from } = signal;
    const reply = { kind: 'spawnReply', ref, to: from, linked: false, monitored: false, result: NOCONNECTION } as const;
    scheduler.route(from, reply);
  } else if (signal.kind === 'spawnReply') disown(scheduler, signal);
}

/** Tracks the calls that other threads have offloaded through the thread that started the node. */
class Offloaded {
  readonly #running = new Map<string, { readonly thread: number; readonly controller: AbortController }>();

  async run(host: ThreadHost | undefined, id: Ref, work: OffloadWork): Promise<OffloadAnswer> {
    if (host === undefined) return failedAnswer(createNoThreadsError('offload'));
    const controller = new AbortController();
    this.#running.set(id.key, { thread: refThread(id), controller });
    const answer = await host.offload(work, controller.signal).catch(failedAnswer);
    this.#running.delete(id.key);
    return answer;
  }

  abort(id: Ref): void {
    this.#running.get(id.key)?.controller.abort();
  }

  onThreadLost(lost: number): void {
    for (const { thread, controller } of this.#running.values()) if (thread === lost) controller.abort();
  }
}
