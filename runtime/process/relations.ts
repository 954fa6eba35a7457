/**
 * The links, monitors, aliases and node monitors of a thread's processes, with the semantics of OTP 25. It handles
 * requests from processes, incoming signals, exits and lost connections. The pure rules are in exit-rules.ts.
 *
 * Between processes of one thread, both sides of a relation change at once. Other relations use the signals of the
 * distribution protocol.
 */
import { runtimeError } from '../errors.ts';
import { invalidArgument, invalidType } from '../invalid-argument.ts';
import { SteadyMap } from '../steady-map.ts';
import type { Atom } from '../term/atom.ts';
import { copyTerm } from '../term/copy.ts';
import { Exit } from '../term/exit-reason.ts';
import { isPid, pidThread, type Pid } from '../term/pid.ts';
import { isRef, sameRef, type Ref } from '../term/ref.ts';
import { assertDemonitorOptions } from './assert-options.ts';
import { effectOfExit, effectOfLinkExit, isUnlinkDone, stepLink, stepLinkIn, stepUnlink } from './exit-rules.ts';
import { createDown, createExitMessage, createNodeDown, DOWN, isDownOf } from './message.ts';
import { callsTo, LocalCall, REQUEST_MONITOR, type HeldMonitor, type ProcessState } from './process-state.ts';
import { RefTable } from './ref-table.ts';
import { OTHER_NODE, OLD_INCARNATION } from './remote-delivery.ts';
import type { ProcessLocator, RefSource, SignalRouter } from './scheduler-interfaces.ts';
import type { AliasMode, DemonitorOptions, MonitorOptions, MonitorTarget, RemoteName, Self } from './self.ts';
import { assertMonitorOptions, toPid, unwrapSelf, createNoProcError, resolveTarget, toName } from './targets.ts';

interface RelationsHost extends ProcessLocator, RefSource, SignalRouter {
  isOwnNode(node: Atom, creation: number): boolean;
  keyOf(pid: Pid): number | string;
  refKey(ref: Ref): number | string;
  terminate(process: ProcessState, reason: unknown): void;
}

const NO_OPTIONS: DemonitorOptions = {};
/** The sizes of empty tables, as powers of two. Most processes hold few monitors. */
const MONITOR_BITS_MIN = 2;
const CALL_BITS_MIN = 8;

export class Relations {
  readonly #scheduler: RelationsHost;
  readonly #aliases: Aliases;
  readonly #calls: LocalCalls;
  readonly #nodeWatchers = new NodeWatchers();
  readonly #remote: RemoteRelations;
  /**
   * The processes that other nodes monitor by name, keyed by reference. A monitor stays with its process even if the
   * name is later registered to another process.
   */
  readonly #byName = new Map<number | string, ProcessState>();
  #unlinkId = 0n;

  constructor(scheduler: RelationsHost) {
    this.#scheduler = scheduler;
    this.#remote = new RemoteRelations(scheduler);
    this.#aliases = new Aliases(scheduler);
    this.#calls = new LocalCalls();
  }

  // Links

  link(self: ProcessState, target: Pid | Self): void {
    const pid = toPid(target, 'link');
    const scheduler = this.#scheduler;
    const other = scheduler.find(pid);
    if (other === self) return;
    if (other !== undefined) {
      self.addLink(scheduler.keyOf(pid), pid);
      other.addLink(self.count, self.pid);
      return;
    }
    const place = scheduler.locate(pid);
    // If the caller traps exits, the EXIT message must come from the dead process's thread, after its earlier messages.
    const isRefused = place !== OTHER_NODE && !self.trapping && !scheduler.outside.isAlive(pid);
    if (place === scheduler.thread || place === OLD_INCARNATION || isRefused) {
      if (!self.trapping) throw createNoProcError('link', pid);
      self.deliver(createExitMessage(pid, Exit.noproc));
      return;
    }
    const links = (self.links ??= new SteadyMap());
    const step = stepLink(links.get(pid.key), pid);
    links.set(pid.key, step.link);
    this.#remote.add(self, pid);
    if (step.send) scheduler.route(pid, { kind: 'link', from: self.pid, to: pid });
  }

  unlink(self: ProcessState, target: Pid | Self): void {
    const pid = toPid(target, 'unlink');
    const scheduler = this.#scheduler;
    const key = scheduler.keyOf(pid);
    if (typeof key === 'number') {
      self.links?.delete(key);
      scheduler.find(pid)?.links?.delete(self.count);
      return;
    }
    this.#unlinkId += 1n;
    if (!stepUnlink(self.links?.get(key), this.#unlinkId)) return;
    scheduler.route(pid, { kind: 'unlink', id: this.#unlinkId, from: self.pid, to: pid });
  }

  onLink(from: Pid, to: Pid): void {
    const scheduler = this.#scheduler;
    const self = scheduler.find(to);
    if (self === undefined) {
      scheduler.route(from, { kind: 'linkExit', from: to, to: from, reason: Exit.noproc });
      return;
    }
    const links = (self.links ??= new SteadyMap());
    const key = scheduler.keyOf(from);
    links.set(key, stepLinkIn(links.get(key), from));
    this.#remote.add(self, from);
  }

  onUnlink(id: bigint | null, from: Pid, to: Pid): void {
    const scheduler = this.#scheduler;
    const self = scheduler.find(to);
    const key = scheduler.keyOf(from);
    if (self?.links?.get(key)?.active === true) self.links.delete(key);
    if (id !== null) scheduler.route(from, { kind: 'unlinkAck', id, from: to, to: from });
  }

  onUnlinkAck(id: bigint, from: Pid, to: Pid): void {
    const self = this.#scheduler.find(to);
    const key = this.#scheduler.keyOf(from);
    if (isUnlinkDone(self?.links?.get(key), id)) self?.links?.delete(key);
  }

  onLinkExit(from: Pid, to: Pid, reason: unknown): void {
    const self = this.#scheduler.find(to);
    if (self !== undefined) this.#breakLink(self, this.#scheduler.keyOf(from), from, reason);
  }

  /** Handles the exit of a linked process. The exit has an effect only if this side of the link is active. */
  #breakLink(self: ProcessState, key: number | string, from: Pid, reason: unknown): void {
    const link = self.links?.get(key);
    self.links?.delete(key);
    if (link?.active !== true) return;
    const effect = effectOfLinkExit(reason, self.trapping);
    if (effect.kind === 'message') self.deliver(createExitMessage(from, reason));
    else if (effect.kind === 'terminate') this.#scheduler.terminate(self, effect.reason);
  }

  onExit(from: Pid, self: ProcessState, reason: unknown): void {
    const effect = effectOfExit(reason, self.trapping, from === self.pid);
    // This applies to `normal` too: the function has not returned, so its pending `receive` is real work.
    if (effect.kind === 'terminate') self.isInterrupted ||= self.waiting;
    if (effect.kind === 'message') self.deliver(createExitMessage(from, reason));
    else if (effect.kind === 'terminate') this.#scheduler.terminate(self, effect.reason);
  }

  // Monitors

  monitor(self: ProcessState, given: MonitorTarget, options: MonitorOptions = {}): Ref {
    const target = unwrapSelf(given);
    assertMonitorOptions(options);
    const scheduler = this.#scheduler;
    const resolved = isPid(target) ? null : resolveTarget(scheduler, target);
    const ref = scheduler.makeRef();
    const pid = resolved === null ? (target as Pid) : resolved.pid;
    // A process that monitors itself gets a reference, but no monitor and no alias.
    if (pid !== null && scheduler.find(pid) === self) return ref;
    const object = resolved === null ? (target as Pid) : resolved.object;
    this.#watch(self, this.#hold(self, ref, pid, resolved === null ? null : resolved.node, object, options));
    return ref;
  }

  /** A faster equivalent of `monitor(target, REQUEST_MONITOR)` for a call whose reply the process awaits. @internal */
  monitorForCall(self: ProcessState, target: Pid): Ref {
    const scheduler = this.#scheduler;
    const server = scheduler.find(target) ?? null;
    const place = scheduler.locate(target);
    const isOnOtherThread = place !== scheduler.thread && place !== OTHER_NODE && place !== OLD_INCARNATION;
    if (self.call !== null || server === self || (server === null && !isOnOtherThread))
      return this.monitor(self, target, REQUEST_MONITOR);
    const ref = scheduler.makeRef();
    this.#calls.add(new LocalCall(ref, self.pid, server?.pid ?? target, self, server));
    if (isOnOtherThread) {
      this.#remote.addPlace(self, place);
      scheduler.route(target, { kind: 'monitor', from: self.pid, to: target, ref, isCall: true }, place);
    }
    return ref;
  }

  /** The monitor of a call has arrived from another thread. */
  onCallMonitor(from: Pid, to: Pid, ref: Ref): void {
    const server = this.#scheduler.find(to);
    if (server === undefined) return this.onMonitor(from, to, ref);
    this.#calls.add(new LocalCall(ref, from, to, null, server));
    this.#remote.add(server, from);
  }

  /**
   * A message to an alias of another thread has left. If it answers a call to a server of this thread, the monitor ends
   * now: a later DOWN would arrive behind the reply and be dropped. The caller therefore sends no demonitor signal.
   */
  onReplySent(alias: Ref): void {
    const call = this.#calls.find(alias);
    if (call !== undefined) this.#calls.remove(call);
  }

  /** Records a monitor that was requested together with a spawn. A target on another thread or node has its side. */
  adoptMonitor(self: ProcessState, ref: Ref, pid: Pid, options: MonitorOptions): void {
    this.#hold(self, ref, pid, null, pid, options);
    const other = this.#scheduler.find(pid);
    if (other === undefined) this.#remote.add(self, pid);
    else other.addWatcher(this.#scheduler.countOf(ref), { ref, from: self.pid, name: null });
  }

  #hold(
    self: ProcessState,
    ref: Ref,
    target: Pid | null,
    node: Atom | null,
    object: Pid | RemoteName,
    options: MonitorOptions,
  ): HeldMonitor {
    const { tag, alias = null } = options;
    const isRequest = options === REQUEST_MONITOR;
    const held = { ref, target, node, object, tag, hasTag: 'tag' in options, alias, isRequest, other: null };
    if (!isRequest) self.noteMonitor(ref); // Requests take their own mailbox marks.
    if (options.alias !== undefined) this.#aliases.add(self, ref, options.alias);
    (self.monitors ??= new RefTable<HeldMonitor>(MONITOR_BITS_MIN)).add(held);
    return held;
  }

  #watch(self: ProcessState, held: HeldMonitor): void {
    const scheduler = this.#scheduler;
    const { ref, target, node, object } = held;
    if (target === null) {
      if (node === null) this.onDown(ref, self.pid, Exit.noproc);
      else {
        this.#remote.addPlace(self, node);
        const name = (object as RemoteName)[0];
        scheduler.routeToNode(node, { kind: 'monitor', from: self.pid, to: name, ref });
      }
      return;
    }
    const other = scheduler.find(target);
    if (other !== undefined) return other.addWatcher(scheduler.countOf(ref), { ref, from: self.pid, name: null });
    const place = scheduler.locate(target);
    if (place === OLD_INCARNATION || place === scheduler.thread) this.onDown(ref, self.pid, Exit.noproc);
    else {
      this.#remote.add(self, target);
      scheduler.route(target, { kind: 'monitor', from: self.pid, to: target, ref });
    }
  }

  demonitor(self: ProcessState, ref: Ref, options: DemonitorOptions = NO_OPTIONS): boolean {
    if (options !== NO_OPTIONS) assertDemonitorOptions(options);
    const scheduler = this.#scheduler;
    if (!isRef(ref)) throw invalidType('demonitor', 'ref', 'a reference returned by monitor', ref);
    if (!scheduler.isOwnNode(ref.nodeAtom, ref.creation)) {
      throw runtimeError('not_local', { operation: 'demonitor', target: ref.toString() });
    }
    const held = self.monitors?.get(ref);
    const isHeld = held !== undefined;
    const found = isHeld || this.#endCall(self, ref);
    if (isHeld) {
      self.monitors?.delete(held);
      if (held.alias !== null && held.alias !== 'explicitUnalias') this.#aliases.drop(self, scheduler.countOf(ref));
      this.#unwatch(self, held);
    }
    if (options.flush === true && !found) self.takeFirst(isDownOf(ref));
    return options.info === true ? found : true;
  }

  #endCall(self: ProcessState, ref: Ref): boolean {
    if (self.call === null || !self.call.ref.equals(ref)) return false;
    this.#cancelCall(self.call);
    return true;
  }

  /** Ends a call made by a process of this thread, and notifies the server's thread if it is a different one. */
  #cancelCall(call: LocalCall): void {
    this.#calls.remove(call);
    const { from, to, ref } = call;
    if (call.server === null) this.#scheduler.route(to, { kind: 'demonitor', from, to, ref });
  }

  /** Ends a call with a DOWN for its caller. */
  #failCall(call: LocalCall, reason: unknown): void {
    this.#calls.remove(call);
    const { from, to, ref, caller } = call;
    if (caller !== null) caller.deliver(createDown(ref, to, copyTerm(reason), DOWN));
    else this.#scheduler.route(from, { kind: 'down', from: to, to: from, ref, reason });
  }

  #unwatch(self: ProcessState, held: HeldMonitor): void {
    const scheduler = this.#scheduler;
    const { ref, target, node } = held;
    if (target === null) {
      if (node === null) return;
      const name = (held.object as RemoteName)[0];
      scheduler.routeToNode(node, { kind: 'demonitor', from: self.pid, to: name, ref });
      return;
    }
    const other = scheduler.find(target);
    if (other !== undefined) other.watchers?.delete(this.#scheduler.countOf(ref));
    else if (scheduler.locate(target) !== scheduler.thread)
      scheduler.route(target, { kind: 'demonitor', from: self.pid, to: target, ref });
  }

  onMonitor(from: Pid, to: Pid | Atom, ref: Ref): void {
    const scheduler = this.#scheduler;
    const pid = isPid(to) ? to : scheduler.whereis(to);
    const self = pid === undefined ? undefined : scheduler.find(pid);
    if (self === undefined) {
      scheduler.route(from, { kind: 'down', from: to, to: from, ref, reason: Exit.noproc });
      return;
    }
    self.addWatcher(scheduler.refKey(ref), { ref, from, name: isPid(to) ? null : to });
    this.#remote.add(self, from);
    if (!isPid(to)) this.#byName.set(scheduler.refKey(ref), self);
  }

  hasMonitorByName(ref: Ref): boolean {
    return this.#byName.has(this.#scheduler.refKey(ref));
  }

  onDemonitor(to: Pid | Atom, ref: Ref): void {
    const call = this.#calls.find(ref);
    if (call?.caller === null) return this.#calls.remove(call);
    const key = this.#scheduler.refKey(ref);
    const self = isPid(to) ? this.#scheduler.find(to) : this.#byName.get(key);
    if (self?.watchers?.delete(key) === true) this.#byName.delete(key);
  }

  onDown(ref: Ref, to: Pid, reason: unknown): void {
    const self = this.#scheduler.find(to);
    if (self?.call?.server === null && sameRef(self.call.ref, ref)) return this.#failCall(self.call, reason);
    const held = self?.monitors?.get(ref);
    if (self === undefined || held === undefined) return;
    self.monitors?.delete(held);
    if (held.alias !== null && held.alias !== 'explicitUnalias') this.#aliases.drop(self, this.#scheduler.countOf(ref));
    // Use the original objects, because the process may have used them as keys of a Map.
    self.deliver(createDown(held.ref, held.object, reason, held.hasTag ? held.tag : DOWN));
  }

  // Aliases

  alias(self: ProcessState, mode: 'explicitUnalias' | 'reply'): Ref {
    return this.#aliases.alias(self, mode);
  }

  unalias(self: ProcessState, ref: Ref): boolean {
    return this.#aliases.unalias(self, ref);
  }

  /** Delivers a message to an alias of this thread, if it is still active. `source` is the sending thread, if known. */
  sendAlias(ref: Ref, message: unknown, context?: unknown, source?: number): void {
    const call = this.#calls.find(ref);
    if (call !== undefined) {
      // If the reply comes from the server's thread, `onReplySent` has already ended the monitor there.
      if (source === pidThread(call.to)) this.#calls.remove(call);
      else this.#cancelCall(call);
      return call.caller?.deliver(message, context);
    }
    const found = this.#aliases.find(ref);
    if (found === undefined) return;
    const { process, mode } = found;
    if (mode === 'reply') this.#aliases.drop(process, this.#scheduler.countOf(ref));
    else if (mode === 'replyDemonitor') this.demonitor(process, found.ref);
    process.deliver(message, context);
  }

  // Nodes

  monitorNode(self: ProcessState, node: Atom | string, flag: boolean): void {
    if (typeof flag !== 'boolean') throw invalidType('monitorNode', 'flag', 'true or false', flag);
    const name = toName(node, 'monitorNode');
    if (name === this.#scheduler.nodeName) return;
    this.#nodeWatchers.change(self, name, flag ? 1 : -1);
    if (flag) {
      this.#remote.addPlace(self, name);
      this.#scheduler.outside.watchNode(name);
    }
  }

  /** Called when a connection closes or cannot be made. All links and monitors to the node fire with `noconnection`. */
  onNodeLost(node: Atom): void {
    this.#onLost(node, Exit.noconnection);
    this.#nodeWatchers.notify(node);
  }

  /** Called when a thread of this node has ended. All links and monitors to its processes fire with `reason`. */
  onThreadLost(thread: number, reason: unknown): void {
    this.#onLost(thread, reason);
  }

  /**
   * All relations are removed before any process is terminated. Otherwise an exit would send signals to the lost node,
   * which would open a new connection to it.
   */
  #onLost(place: number | Atom, reason: unknown): void {
    const exiting = [...this.#remote.take(place)].filter(
      (self) => self.alive && this.#severRelations(self, place, reason),
    );
    for (const self of exiting) this.#scheduler.terminate(self, copyTerm(reason));
  }

  /** Removes the relations of a process to a lost thread or node. Returns true if the process must exit. */
  #severRelations(self: ProcessState, place: number | Atom, reason: unknown): boolean {
    for (const [key, watcher] of self.watchers ?? []) {
      if (this.#remote.isAt(watcher.from, place) && self.watchers?.delete(key) === true) this.#byName.delete(key);
    }
    for (const call of callsTo(self)) if (this.#remote.isAt(call.from, place)) this.#calls.remove(call);
    const severed = [...(self.links ?? [])].filter(([, link]) => this.#remote.isAt(link.pid, place));
    const isFatal = effectOfLinkExit(reason, self.trapping).kind === 'terminate';
    const mustExit = isFatal && severed.some(([, link]) => link.active);
    if (mustExit) self.close();
    for (const [key, { pid }] of severed) {
      if (isFatal) self.links?.delete(key);
      else this.#breakLink(self, key, pid, copyTerm(reason));
    }
    for (const held of self.monitors?.values() ?? []) {
      const isAffected = held.target === null ? held.node === place : this.#remote.isAt(held.target, place);
      if (isAffected) this.onDown(held.ref, self.pid, copyTerm(reason));
    }
    if (self.call !== null && this.#remote.isAt(self.call.to, place)) this.#failCall(self.call, reason);
    return mustExit;
  }

  // Process exit

  /**
   * Notifies the links and monitors of an exited process. A process that has both receives the EXIT before the DOWN.
   */
  onEnd(self: ProcessState, reason: unknown): void {
    const scheduler = this.#scheduler;
    if (self.aliases !== null) for (const count of self.aliases) this.#aliases.forget(count);
    if (self.monitors !== null) {
      for (const held of self.monitors.values()) {
        if (held.alias !== null) this.#aliases.forget(scheduler.countOf(held.ref));
        this.#unwatch(self, held);
      }
    }
    if (self.tracked) {
      this.#remote.forget(self);
      this.#nodeWatchers.forget(self);
    }
    if (self.call !== null) this.#cancelCall(self.call);
    if (self.callers !== null) {
      const calls = callsTo(self);
      for (const { from } of calls) this.#notifyLink(self, scheduler.keyOf(from), reason);
      for (const call of calls) if (call.caller?.call === call) this.#failCall(call, reason);
    }
    if (self.watchers !== null) {
      for (const [key, { ref, from, name }] of self.watchers) {
        if (name !== null) this.#byName.delete(key);
        this.#notifyLink(self, scheduler.keyOf(from), reason);
        const other = scheduler.find(from);
        if (other !== undefined) this.onDown(ref, from, copyTerm(reason));
        else scheduler.route(from, { kind: 'down', from: name ?? self.pid, to: from, ref, reason });
      }
    }
    // A caller on another thread may resume before the next signal arrives, so its older monitors have fired first.
    while (self.callers !== null) this.#failCall(self.callers, reason);
    self.links?.forEachKey((key) => this.#notifyLink(self, key, reason));
    self.aliases = self.monitors = self.watchers = self.links = null;
  }

  #notifyLink(self: ProcessState, key: number | string, reason: unknown): void {
    const link = self.links?.get(key);
    if (link?.active !== true) return;
    self.links?.delete(key);
    const other = this.#scheduler.find(link.pid);
    if (other === undefined)
      this.#scheduler.route(link.pid, { kind: 'linkExit', from: self.pid, to: link.pid, reason });
    else this.#breakLink(other, self.count, self.pid, other.trapping ? copyTerm(reason) : reason);
  }
}

interface Alias {
  readonly process: ProcessState;
  readonly ref: Ref;
  readonly mode: AliasMode;
}

/** The aliases of a thread's processes. An alias is a reference that accepts messages until it is deactivated. */
class Aliases {
  readonly #refs: RefSource;
  readonly #byCount = new Map<number, Alias>();

  constructor(refs: RefSource) {
    this.#refs = refs;
  }

  alias(self: ProcessState, mode: 'explicitUnalias' | 'reply'): Ref {
    if (mode !== 'explicitUnalias' && mode !== 'reply') {
      throw invalidArgument('alias', 'mode', "'explicitUnalias' or 'reply'", mode);
    }
    const ref = this.#refs.makeRef();
    this.add(self, ref, mode);
    return ref;
  }

  unalias(self: ProcessState, ref: Ref): boolean {
    if (!isRef(ref)) throw invalidType('unalias', 'ref', 'a reference returned by alias or monitor', ref);
    const found = this.find(ref);
    if (found === undefined || found.process !== self) return false;
    this.drop(self, this.#refs.countOf(ref));
    return true;
  }

  /** Returns the alias for a reference, if it is still active. */
  find(ref: Ref): Alias | undefined {
    const found = this.#byCount.get(this.#refs.countOf(ref));
    return found === undefined || !sameRef(found.ref, ref) ? undefined : found;
  }

  add(self: ProcessState, ref: Ref, mode: AliasMode): void {
    this.#byCount.set(this.#refs.countOf(ref), { process: self, ref, mode });
    // Aliases that end with their monitor are found through the monitor. This saves a set entry for every call.
    if (mode === 'explicitUnalias' || mode === 'reply') (self.aliases ??= new Set()).add(this.#refs.countOf(ref));
  }

  drop(self: ProcessState, count: number): void {
    this.#byCount.delete(count);
    self.aliases?.delete(count);
  }

  /** Removes an alias of an exiting process. */
  forget(count: number): void {
    this.#byCount.delete(count);
  }
}

/**
 * The pending calls between processes of one node. Each behaves like `monitor(server, { alias: 'replyDemonitor' })`
 * but needs one record instead of three. A process has at most one such call. Its further concurrent calls use ordinary
 * monitors.
 */
class LocalCalls {
  readonly #byRef = new RefTable<LocalCall>(CALL_BITS_MIN);

  add(call: LocalCall): void {
    const { caller, server } = call;
    this.#byRef.add(call);
    if (caller !== null) caller.call = call;
    if (server === null) return;
    call.next = server.callers;
    if (call.next !== null) call.next.previous = call;
    server.callers = call;
  }

  find(ref: Ref): LocalCall | undefined {
    return this.#byRef.get(ref);
  }

  /** Also clears the list pointers, so that a record in V8's old generation does not keep younger records alive. */
  remove(call: LocalCall): void {
    const { caller, server, next, previous } = call;
    this.#byRef.delete(call);
    if (caller !== null) caller.call = null;
    if (next !== null) next.previous = previous;
    if (previous !== null) previous.next = next;
    else if (server !== null) server.callers = next;
    call.next = call.previous = null;
  }
}

/** A thread number or a node name. */
type Place = number | Atom;

/**
 * Indexes the processes that may have a relation to each other thread or node, so that handling a loss does not scan
 * all processes.
 */
class RemoteRelations {
  readonly #places: ProcessLocator;
  readonly #related = new Map<Place, Set<ProcessState>>();

  constructor(places: ProcessLocator) {
    this.#places = places;
  }

  /** Records that a link or monitor exists between the process and `pid`, in either direction. */
  add(self: ProcessState, pid: Pid): void {
    const place = this.#places.locate(pid);
    if (place === OTHER_NODE) this.addPlace(self, pid.nodeAtom);
    else if (place !== this.#places.thread) this.addPlace(self, place);
  }

  addPlace(self: ProcessState, place: Place): void {
    let related = this.#related.get(place);
    if (related === undefined) {
      related = new Set();
      this.#related.set(place, related);
    }
    related.add(self);
    self.tracked = true;
  }

  /** Removes and returns the processes that are related to a lost thread or node. */
  take(place: Place): Iterable<ProcessState> {
    const related = this.#related.get(place) ?? [];
    this.#related.delete(place);
    return related;
  }

  forget(self: ProcessState): void {
    for (const related of this.#related.values()) related.delete(self);
  }

  isAt(pid: Pid, place: Place): boolean {
    const where = this.#places.locate(pid);
    return typeof place === 'number' ? where === place : where === OTHER_NODE && pid.nodeAtom === place;
  }
}

/** The node monitors of a thread. A process gets one notification for each time that it monitored the node. */
class NodeWatchers {
  readonly #byNode = new Map<Atom, Map<ProcessState, number>>();

  change(process: ProcessState, node: Atom, by: 1 | -1): void {
    const watchers = this.#byNode.get(node) ?? new Map<ProcessState, number>();
    this.#byNode.set(node, watchers);
    const count = (watchers.get(process) ?? 0) + by;
    if (count > 0) watchers.set(process, count);
    else watchers.delete(process);
  }

  /** Delivers one `nodedown` message for each monitor of a lost node, and removes the monitors. */
  notify(node: Atom): void {
    const watchers = this.#byNode.get(node);
    this.#byNode.delete(node);
    for (const [process, count] of watchers ?? []) {
      for (let i = 0; i < count; i++) process.deliver(createNodeDown(node));
    }
  }

  forget(process: ProcessState): void {
    for (const watchers of this.#byNode.values()) watchers.delete(process);
  }
}
