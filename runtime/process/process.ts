/**
 * The implementation of `Self`. A process is a mailbox with link and monitor state, and it acts on other processes
 * through its scheduler. Applications see only the `Self` interface.
 */
import { normalizeReason } from '../term/exit-reason.ts';
import { invalidType } from '../invalid-argument.ts';
import type { Atom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import { createDeadError, ProcessExit } from './exit.ts';
import { assertOptions, assertSendOptions } from './assert-options.ts';
import { sendTraced } from './tracing.ts';
import { isConnected, sendNosuspend } from './send.ts';
import type { InnerSelf } from './internal-self.ts';
import { requestRefOf } from './message.ts';
import { callsTo, ProcessState } from './process-state.ts';
import { Scheduler, type SchedulerOptions } from './scheduler.ts';
import { toName } from './targets.ts';
import type {
  DemonitorOptions,
  Destination,
  MonitorOptions,
  MonitorTarget,
  PlacedSpawnOptions,
  ProcessFunction,
  ProcessInfo,
  Self,
  SendOptions,
  SendResult,
  SpawnOptions,
  SpawnRequestOptions,
  WithMonitor,
} from './self.ts';

export class Process extends ProcessState implements InnerSelf {
  declare readonly scheduler: Scheduler;

  /** A reply removes the monitor of its request even if it is sent to the pid, as a hand-written server may do. */
  override deliver(message: unknown, context?: unknown): void {
    const ref = this.call === null && this.monitors === null ? null : requestRefOf(message);
    if (ref !== null) {
      const held = this.monitors?.get(ref);
      const request = held?.isRequest === true ? held : this.call;
      if (request?.ref.equals(ref) === true) this.scheduler.relations.demonitor(this, request.ref);
    }
    super.deliver(message, context);
  }

  // The methods of `Self` are kept small so that V8 inlines them.

  get node(): string {
    return this.nodeAtom.name;
  }

  get nodeAtom(): Atom {
    return this.scheduler.nodeName;
  }

  get registeredName(): Atom | undefined {
    return this.scheduler.names.nameOf(this.pid);
  }

  get signal(): AbortSignal {
    if (this.abort === null) {
      this.abort = new AbortController();
      if (!this.alive) this.abort.abort();
    }
    return this.abort.signal;
  }

  send(to: Destination, message: unknown): void;
  send(to: Destination, message: unknown, options: SendOptions): SendResult;
  send(to: Destination, message: unknown, options?: SendOptions): SendResult {
    if (!this.alive) throw createDeadError('send');
    if (options !== undefined) assertSendOptions(options);
    if (options?.noconnect === true && !isConnected(this.scheduler, to)) return 'noconnect';
    sendTraced(this.scheduler, this.sender, to, message);
    return 'ok';
  }

  /** @internal */
  get sender(): Pid {
    return this.duty === null || this.duty === 'service' ? this.pid : this.duty;
  }

  /** Like `send`, but copies only the last element of the tuple. See `Scheduler.sendEnvelope`. @internal */
  sendEnvelope(to: Pid | Ref, message: readonly unknown[], context?: unknown): void {
    if (!this.alive) throw createDeadError('send');
    this.scheduler.sendEnvelope(this.sender, to, message as unknown[], context);
  }

  sendNosuspend(to: Destination, message: unknown): boolean {
    this.#assertAlive('sendNosuspend');
    return sendNosuspend(this, this.scheduler.outside, to, message);
  }

  drained(): Promise<void> {
    this.#assertAlive('drained');
    return this.released();
  }

  setAsyncDist(flag: boolean): boolean {
    this.#assertAlive('setAsyncDist');
    const before = this.asyncDist;
    this.asyncDist = flag;
    return before;
  }

  link(pid: Pid | Self): void {
    this.#assertAlive('link');
    this.scheduler.relations.link(this, pid);
  }

  unlink(pid: Pid | Self): void {
    this.#assertAlive('unlink');
    this.scheduler.relations.unlink(this, pid);
  }

  monitor(target: MonitorTarget, options?: MonitorOptions): Ref {
    this.#assertAlive('monitor');
    return this.scheduler.relations.monitor(this, target, options);
  }

  /** @internal */
  monitorForCall(target: Pid): Ref {
    this.#assertAlive('monitor');
    return this.scheduler.relations.monitorForCall(this, target);
  }

  demonitor(ref: Ref, options?: DemonitorOptions): boolean {
    this.#assertAlive('demonitor');
    return this.scheduler.relations.demonitor(this, ref, options);
  }

  exit(reason: unknown): never;
  exit(pid: Pid | Self, reason: unknown): void;
  exit(...args: [unknown] | [Pid | Self, unknown]): void {
    this.#assertAlive('exit');
    if (args.length === 1) throw new ProcessExit(normalizeReason(args[0]));
    this.scheduler.exit(this.pid, args[0] as Pid, normalizeReason(args[1]));
  }

  /** @internal */
  end(reason: unknown): void {
    this.scheduler.terminate(this, reason);
  }

  trapExit(flag: boolean): boolean {
    this.#assertAlive('trapExit');
    if (typeof flag !== 'boolean') throw invalidType('trapExit', 'flag', 'true or false', flag);
    const before = this.trapping;
    this.trapping = flag;
    return before;
  }

  makeRef(): Ref {
    this.#assertAlive('makeRef');
    return this.scheduler.makeRef();
  }

  alias(mode: 'explicitUnalias' | 'reply' = 'explicitUnalias'): Ref {
    this.#assertAlive('alias');
    return this.scheduler.relations.alias(this, mode);
  }

  unalias(alias: Ref): boolean {
    this.#assertAlive('unalias');
    return this.scheduler.relations.unalias(this, alias);
  }

  register(name: string | Atom, pid: Pid | Self = this.pid): void {
    this.#assertAlive('register');
    this.scheduler.register(name, pid);
  }

  unregister(name: string | Atom): void {
    this.#assertAlive('unregister');
    this.scheduler.unregister(name);
  }

  whereis(name: string | Atom): Pid | undefined {
    this.#assertAlive('whereis');
    return this.scheduler.whereis(name);
  }

  spawn(fn: ProcessFunction, options?: SpawnOptions): Pid;
  spawn(module: string, exported: string, args?: readonly unknown[], options?: PlacedSpawnOptions): Promise<Pid>;
  spawn(
    what: ProcessFunction | string,
    second?: SpawnOptions | string,
    args: readonly unknown[] = [],
    placed: PlacedSpawnOptions = {},
  ): Pid | Promise<Pid> {
    this.#assertAlive('spawn');
    if (typeof what === 'function') return this.scheduler.spawn(what, second as SpawnOptions | undefined, this);
    return this.scheduler.spawner.start(this, what, second as string, args, placed).then(({ pid }) => pid);
  }

  spawnLink(fn: ProcessFunction, options: SpawnOptions = {}): Pid {
    assertOptions(options, 'spawnLink');
    return this.spawn(fn, { ...options, link: true });
  }

  spawnMonitor(fn: ProcessFunction, options?: SpawnOptions & WithMonitor): [Pid, Ref];
  spawnMonitor(
    module: string,
    exported: string,
    args?: readonly unknown[],
    options?: PlacedSpawnOptions & WithMonitor,
  ): Promise<[Pid, Ref]>;
  spawnMonitor(
    what: ProcessFunction | string,
    second?: (SpawnOptions & WithMonitor) | string,
    args: readonly unknown[] = [],
    placed: PlacedSpawnOptions & WithMonitor = {},
  ): [Pid, Ref] | Promise<[Pid, Ref]> {
    if (typeof what !== 'function') {
      this.#assertAlive('spawnMonitor');
      assertOptions(placed, 'spawnMonitor');
      const options = { ...placed, monitor: placed.monitor ?? {} };
      const started = this.scheduler.spawner.start(this, what, second as string, args, options);
      return started.then(({ pid, ref }) => [pid, ref]);
    }
    const options = second as (SpawnOptions & WithMonitor) | undefined;
    const pid = this.spawn(what, options);
    return [pid, this.monitor(pid, options?.monitor)];
  }

  spawnRequest(
    module: string,
    exported: string,
    args: readonly unknown[] = [],
    options: SpawnRequestOptions = {},
  ): Ref {
    this.#assertAlive('spawnRequest');
    return this.scheduler.spawner.request(this, module, exported, args, options);
  }

  sendAfter(delayMs: number, to: Destination, message: unknown): Ref {
    this.#assertAlive('sendAfter');
    return this.scheduler.sendAfter(this.pid, delayMs, to, message);
  }

  cancelTimer(timer: Ref): number | false {
    this.#assertAlive('cancelTimer');
    return this.scheduler.cancelTimer(timer);
  }

  get messageQueueLen(): number {
    return this.mailCount;
  }

  processInfo(): ProcessInfo;
  processInfo(pid: Pid | Self): Promise<ProcessInfo | undefined>;
  processInfo(pid?: Pid | Self): ProcessInfo | Promise<ProcessInfo | undefined> {
    this.#assertAlive('processInfo');
    return pid === undefined ? this.info() : this.scheduler.processInfo(pid);
  }

  isAlive(pid: Pid | Self): boolean {
    this.#assertAlive('isAlive');
    return this.scheduler.isAlive(pid);
  }

  monitorNode(node: Atom | string, flag = true): void {
    this.#assertAlive('monitorNode');
    this.scheduler.relations.monitorNode(this, node, flag);
  }

  async disconnectNode(node: Atom | string): Promise<boolean> {
    this.#assertAlive('disconnectNode');
    return this.scheduler.outside.disconnect(toName(node, 'disconnectNode'));
  }

  nodes(): readonly string[] {
    this.#assertAlive('nodes');
    return this.scheduler.outside.nodes().map(({ name }) => name);
  }

  info(): ProcessInfo {
    const messages: unknown[] = [];
    for (let mail = this.mailFirst; mail !== null; mail = mail.next) messages.push(mail.message);
    return {
      pid: this.pid,
      registeredName: this.registeredName,
      links: [...(this.links?.values() ?? [])].filter((link) => link.active).map((link) => link.pid),
      monitors: (this.monitors?.values() ?? []).map((monitor) => monitor.object).concat(this.call?.to ?? []),
      monitoredBy: [...(this.watchers?.values() ?? []), ...callsTo(this)].map(({ from }) => from),
      trapExit: this.trapping,
      messageQueueLen: this.mailCount,
      messages,
      status: this.waiting ? 'waiting' : 'running',
      initialCall: this.server?.name ?? (this.start.name === '' ? 'anonymous' : this.start.name),
      kind: this.server?.kind ?? 'process',
      children: this.server?.children ?? [],
    };
  }

  #assertAlive(what: string): void {
    if (!this.alive) throw createDeadError(what);
  }
}

/** Creates a scheduler that is not yet connected to other threads or nodes. */
export function createScheduler(options: SchedulerOptions): Scheduler {
  return new Scheduler(options, (...args) => new Process(...args));
}
