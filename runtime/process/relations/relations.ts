/**
 * Links, monitors, aliases and node monitors of a thread's processes: what a process asks for, what signals from
 * elsewhere bring, and what an end or a lost connection sets off. The rules are in `../exit-rules.ts`; semantics
 * are those of OTP 25.
 *
 * Between processes of this thread both sides change at once. Towards others the signals of the distribution are used.
 */
import { runtimeError } from '../../errors.ts';
import { invalidType } from '../../invalid-argument.ts';
import { SteadyMap } from '../../steady-map.ts';
import type { Atom } from '../../term/atom.ts';
import { Exit } from '../../term/exit-reason.ts';
import { isPid, type Pid } from '../../term/pid.ts';
import { isRef, sameRef, type Ref } from '../../term/ref.ts';
import { Aliases } from './aliases.ts';
import { assertDemonitorOptions } from '../assert-options.ts';
import { Faraway } from './faraway.ts';
import { LocalCalls } from './local-calls.ts';
import { createDown, createExitMessage, DOWN, isDownOf } from '../message.ts';
import { NodeWatchers } from './node-watchers.ts';
import { OF_REQUEST, type HeldMonitor, type ProcessState } from '../process-state.ts';
import { ELSEWHERE, GONE } from '../place.ts';
import type { Places, Refs, Ways } from '../home.ts';
import type { DemonitorOptions, MonitorOptions, MonitorTarget, RemoteName } from '../self.ts';
import { effectOfExit, effectOfLinkExit, isUnlinkDone, stepLink, stepLinkIn, stepUnlink } from '../exit-rules.ts';
import { assertMonitorOptions, assertPid, createNoProcError, resolveTarget, toName } from '../targets.ts';
import { copyTerm } from '../../term/copy.ts';

interface Home extends Places, Refs, Ways {
  isOwnNode(node: Atom, creation: number): boolean;
  keyOf(pid: Pid): number | string;
  refKey(ref: Ref): number | string;
  terminate(process: ProcessState, reason: unknown): void;
}

const NO_OPTIONS: DemonitorOptions = {};

export class Relations {
  readonly #scheduler: Home;
  readonly #aliases: Aliases;
  readonly #calls: LocalCalls;
  readonly #nodeWatchers = new NodeWatchers();
  readonly #faraway: Faraway;
  /** By the reference, who is monitored by name from afar: the monitor follows the process when the name moves. */
  readonly #byName = new Map<number | string, ProcessState>();
  #unlinkId = 0n;

  constructor(scheduler: Home) {
    this.#scheduler = scheduler;
    this.#faraway = new Faraway(scheduler);
    this.#aliases = new Aliases(scheduler);
    this.#calls = new LocalCalls(scheduler);
  }

  // Links

  link(self: ProcessState, pid: Pid): void {
    assertPid(pid, 'link');
    const scheduler = this.#scheduler;
    const other = scheduler.find(pid);
    if (other === self) return;
    if (other !== undefined) {
      self.addLink(scheduler.keyOf(pid), pid);
      other.addLink(self.count, self.pid);
      return;
    }
    const place = scheduler.locate(pid);
    // an exit message has to come from the thread of the dead, behind what that has sent
    const isRefused = place !== ELSEWHERE && !self.trapping && !scheduler.outside.isAlive(pid);
    if (place === scheduler.thread || place === GONE || isRefused) {
      if (!self.trapping) throw createNoProcError('link', pid);
      self.deliver(createExitMessage(pid, Exit.noproc));
      return;
    }
    const links = (self.links ??= new SteadyMap());
    const step = stepLink(links.get(pid.key), pid);
    links.set(pid.key, step.link);
    this.#faraway.add(self, pid);
    if (step.send) scheduler.route(pid, { kind: 'link', from: self.pid, to: pid });
  }

  unlink(self: ProcessState, pid: Pid): void {
    assertPid(pid, 'unlink');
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
    this.#faraway.add(self, from);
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

  /** The other end of a link is gone: acts only while this side still holds it active. */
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
    // also with `normal`: it has not returned, so its receive is not one that was left over
    if (effect.kind === 'terminate') self.isCutShort ||= self.waiting;
    if (effect.kind === 'message') self.deliver(createExitMessage(from, reason));
    else if (effect.kind === 'terminate') this.#scheduler.terminate(self, effect.reason);
  }

  // Monitors

  monitor(self: ProcessState, target: MonitorTarget, options: MonitorOptions = {}): Ref {
    assertMonitorOptions(options);
    const scheduler = this.#scheduler;
    const asked = isPid(target) ? null : resolveTarget(scheduler, target);
    const ref = scheduler.makeRef();
    const pid = asked === null ? (target as Pid) : asked.pid;
    // A process that monitors itself gets a reference and nothing else, no alias either.
    if (pid !== null && scheduler.find(pid) === self) return ref;
    const object = asked === null ? (target as Pid) : asked.object;
    this.#watch(self, this.#hold(self, ref, pid, asked === null ? null : asked.node, object, options));
    return ref;
  }

  /** `monitor(target, OF_REQUEST)` for a call whose reply is waited for. @internal */
  monitorForCall(self: ProcessState, target: Pid): Ref {
    const server = self.call === null ? this.#scheduler.find(target) : undefined;
    if (server === undefined || server === self) return this.monitor(self, target, OF_REQUEST);
    return this.#calls.begin(self, server);
  }

  /** A monitor that was asked for together with the spawn of its target: elsewhere the target has it already. */
  adoptMonitor(self: ProcessState, ref: Ref, pid: Pid, options: MonitorOptions): void {
    this.#hold(self, ref, pid, null, pid, options);
    const other = this.#scheduler.find(pid);
    if (other === undefined) this.#faraway.add(self, pid);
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
    const held = { ref, target, node, object, tag, hasTag: 'tag' in options, alias, isRequest: options === OF_REQUEST };
    if (!held.isRequest) self.noteMonitor(ref); // requests have marks of their own
    if (options.alias !== undefined) this.#aliases.add(self, ref, options.alias);
    (self.monitors ??= new Map()).set(this.#scheduler.countOf(ref), held);
    return held;
  }

  #watch(self: ProcessState, held: HeldMonitor): void {
    const scheduler = this.#scheduler;
    const { ref, target, node, object } = held;
    if (target === null) {
      if (node === null) this.onDown(ref, self.pid, Exit.noproc);
      else {
        this.#faraway.addPlace(self, node);
        const name = (object as RemoteName)[0];
        scheduler.routeToNode(node, { kind: 'monitor', from: self.pid, to: name, ref });
      }
      return;
    }
    const other = scheduler.find(target);
    if (other !== undefined) return other.addWatcher(scheduler.countOf(ref), { ref, from: self.pid, name: null });
    const place = scheduler.locate(target);
    if (place === GONE || place === scheduler.thread) this.onDown(ref, self.pid, Exit.noproc);
    else {
      this.#faraway.add(self, target);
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
    const held = self.monitors?.get(this.#scheduler.countOf(ref));
    const isHeld = held !== undefined && sameRef(held.ref, ref);
    const found = isHeld || this.#endCall(self, ref);
    if (isHeld) {
      self.monitors?.delete(this.#scheduler.countOf(ref));
      if (held.alias !== null && held.alias !== 'explicitUnalias') this.#aliases.drop(self, scheduler.countOf(ref));
      this.#unwatch(self, held);
    }
    if (options.flush === true && !found) self.takeFirst(isDownOf(ref));
    return options.info === true ? found : true;
  }

  #endCall(self: ProcessState, ref: Ref): boolean {
    return self.call !== null && self.call.ref.equals(ref) && this.#calls.end(ref) !== null;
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
    this.#faraway.add(self, from);
    if (!isPid(to)) this.#byName.set(scheduler.refKey(ref), self);
  }

  hasMonitorByName(ref: Ref): boolean {
    return this.#byName.has(this.#scheduler.refKey(ref));
  }

  onDemonitor(to: Pid | Atom, ref: Ref): void {
    const key = this.#scheduler.refKey(ref);
    const self = isPid(to) ? this.#scheduler.find(to) : this.#byName.get(key);
    if (self?.watchers?.delete(key) === true) this.#byName.delete(key);
  }

  onDown(ref: Ref, to: Pid, reason: unknown): void {
    const self = this.#scheduler.find(to);
    const held = self?.monitors?.get(this.#scheduler.countOf(ref));
    if (self === undefined || held === undefined || !sameRef(held.ref, ref)) return;
    self.monitors?.delete(this.#scheduler.countOf(ref));
    if (held.alias !== null && held.alias !== 'explicitUnalias') this.#aliases.drop(self, this.#scheduler.countOf(ref));
    // the very references that the process has: it may have kept them in a Map
    self.deliver(createDown(held.ref, held.object, reason, held.hasTag ? held.tag : DOWN));
  }

  // Aliases

  alias(self: ProcessState, mode: 'explicitUnalias' | 'reply'): Ref {
    return this.#aliases.alias(self, mode);
  }

  unalias(self: ProcessState, ref: Ref): boolean {
    return this.#aliases.unalias(self, ref);
  }

  /** A message to an alias of this thread; dropped when it is none any more. */
  sendAlias(ref: Ref, message: unknown, context?: unknown): void {
    const caller = this.#calls.end(ref);
    if (caller !== null) return caller.deliver(message, context);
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
      this.#faraway.addPlace(self, name);
      this.#scheduler.outside.watchNode(name);
    }
  }

  /** The connection to a node ended, or could not be made: every link and monitor across it fires `noconnection`. */
  onNodeLost(node: Atom): void {
    this.#onLost(node, Exit.noconnection);
    this.#nodeWatchers.tell(node);
  }

  /** A thread of this node ended: its processes did, with that reason. */
  onThreadLost(thread: number, reason: unknown): void {
    this.#onLost(thread, reason);
  }

  /** Nobody ends before all is cut: an end would tell those there of it, and so have the node dialled again. */
  #onLost(place: number | Atom, reason: unknown): void {
    const doomed = [...this.#faraway.take(place)].filter((self) => self.alive && this.#cut(self, place, reason));
    for (const self of doomed) this.#scheduler.terminate(self, copyTerm(reason));
  }

  /** True when that is to end it. */
  #cut(self: ProcessState, place: number | Atom, reason: unknown): boolean {
    for (const [key, watcher] of self.watchers ?? []) {
      if (this.#faraway.isAt(watcher.from, place) && self.watchers?.delete(key) === true) this.#byName.delete(key);
    }
    const cut = [...(self.links ?? [])].filter(([, link]) => this.#faraway.isAt(link.pid, place));
    const isFatal = effectOfLinkExit(reason, self.trapping).kind === 'terminate';
    const isDoomed = isFatal && cut.some(([, link]) => link.active);
    if (isDoomed) self.close();
    for (const [key, { pid }] of cut) {
      if (isFatal) self.links?.delete(key);
      else this.#breakLink(self, key, pid, copyTerm(reason));
    }
    for (const held of [...(self.monitors?.values() ?? [])]) {
      const there = held.target === null ? held.node === place : this.#faraway.isAt(held.target, place);
      if (there) this.onDown(held.ref, self.pid, copyTerm(reason));
    }
    return isDoomed;
  }

  // The end of a process

  /** Tells links and monitors that a process ended, and forgets what it held. Who has both gets the EXIT first. */
  onEnd(self: ProcessState, reason: unknown): void {
    const scheduler = this.#scheduler;
    if (self.aliases !== null) for (const count of self.aliases) this.#aliases.forget(count);
    if (self.monitors !== null) {
      for (const [count, held] of self.monitors) {
        if (held.alias !== null) this.#aliases.forget(count);
        this.#unwatch(self, held);
      }
    }
    if (self.tracked) {
      this.#faraway.forget(self);
      this.#nodeWatchers.forget(self);
    }
    for (let call = self.callers; call !== null; call = call.next) this.#tellLink(self, call.caller.count, reason);
    this.#calls.onEnd(self, reason);
    if (self.watchers !== null) {
      for (const [key, { ref, from, name }] of self.watchers) {
        if (name !== null) this.#byName.delete(key);
        this.#tellLink(self, scheduler.keyOf(from), reason);
        const other = scheduler.find(from);
        if (other !== undefined) this.onDown(ref, from, copyTerm(reason));
        else scheduler.route(from, { kind: 'down', from: name ?? self.pid, to: from, ref, reason });
      }
    }
    self.links?.forEachKey((key) => this.#tellLink(self, key, reason));
    self.aliases = self.monitors = self.watchers = self.links = null;
  }

  #tellLink(self: ProcessState, key: number | string, reason: unknown): void {
    const link = self.links?.get(key);
    if (link?.active !== true) return;
    self.links?.delete(key);
    const other = this.#scheduler.find(link.pid);
    if (other === undefined)
      this.#scheduler.route(link.pid, { kind: 'linkExit', from: self.pid, to: link.pid, reason });
    else this.#breakLink(other, self.count, self.pid, other.trapping ? copyTerm(reason) : reason);
  }
}
