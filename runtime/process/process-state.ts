/**
 * A process as the rules of links, monitors and aliases see it: its mailbox, and what they keep in it. Most processes
 * do without most of that.
 */
import { SteadyMap } from '../steady-map.ts';
import type { Atom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import type { ServerFace } from './crash.ts';
import { Receiver, type Turns } from './receiver.ts';
import type { RefTable } from './ref-table.ts';
import type { MonitorOptions, ProcessFunction, ProcessInfo, RemoteName, Self } from './self.ts';
import type { Link } from './exit-rules.ts';

/** The monitor of a request to a server. */
export const OF_REQUEST: MonitorOptions = { alias: 'replyDemonitor' };

/** A monitor that the process holds. */
export interface HeldMonitor {
  readonly ref: Ref;
  /** Who is watched, and where; for a name that nobody had, null. */
  readonly target: Pid | null;
  /** The node asked by name, when it is another one. */
  readonly node: Atom | null;
  /** What the DOWN names: the pid or `{Name, Node}`. */
  readonly object: Pid | RemoteName;
  readonly tag: unknown;
  readonly hasTag: boolean;
  readonly isRequest: boolean;
  alias: MonitorOptions['alias'] | null;
  /** Another monitor in the same bucket. */
  other: HeldMonitor | null;
}

/** Somebody who monitors the process. `name`: it was asked for by name, from another node. */
export interface Watcher {
  readonly ref: Ref;
  readonly from: Pid;
  readonly name: Atom | null;
}

/** A pending call between two processes of this node. If they are on different threads, each thread has a record. */
export class LocalCall {
  readonly ref: Ref;
  readonly from: Pid;
  readonly to: Pid;
  /** Null if the caller is on another thread. */
  readonly caller: ProcessState | null;
  /** Null if the server is on another thread. */
  readonly server: ProcessState | null;
  /** The neighbors in the list of the server's calls. */
  next: LocalCall | null = null;
  previous: LocalCall | null = null;
  /** Another call in the same bucket. */
  other: LocalCall | null = null;

  constructor(ref: Ref, from: Pid, to: Pid, caller: ProcessState | null, server: ProcessState | null) {
    this.ref = ref;
    this.from = from;
    this.to = to;
    this.caller = caller;
    this.server = server;
  }
}

/** The calls that wait for a reply from the server, newest first. */
export function callsTo(server: ProcessState): LocalCall[] {
  const calls: LocalCall[] = [];
  for (let call = server.callers; call !== null; call = call.next) calls.push(call);
  return calls;
}

/**
 * `servant`: it works for others of its thread, which lasts no longer for it. A pid: it does one thing in the place of
 * that sender, or of code that has no process.
 */
export type Duty = 'servant' | Pid;

const begun: ProcessFunction = () => undefined;

export abstract class ProcessState extends Receiver {
  readonly count: number;
  start: ProcessFunction;
  trapping = false;
  /** True for a process that the library runs for itself. It is not traced, and the dashboard does not stop it. */
  isInternal = false;
  /** Called when a message from another node arrives for the pid, even while the process is busy. */
  onRemoteMessage: ((message: unknown) => void) | null = null;
  duty: Duty | null = null;
  /** Never held back by a connection that is over its mark. */
  asyncDist = false;
  /** Whether it may have a registered name, to be freed at its end. */
  named = false;
  links: SteadyMap<number | string, Link> | null = null;
  monitors: RefTable<HeldMonitor> | null = null;
  watchers: Map<number | string, Watcher> | null = null;
  /** The call whose reply this process waits for, and the first of the calls that wait for its own reply. */
  call: LocalCall | null = null;
  callers: LocalCall | null = null;
  aliases: Set<number> | null = null;
  /** What `sendAfter` will send to it, by the count of the reference. */
  delayed: Set<number> | null = null;
  /** Has, or had, a relation to a process elsewhere. */
  tracked = false;
  /**
   * What it began may never finish: it ended with another reason than `normal`, while it awaited a reply, or by a
   * signal during a `receive`.
   */
  isCutShort = false;
  /** Once it has ended: for the children whose spawn was still on its way. */
  exitReason: unknown = undefined;
  abort: AbortController | null = null;
  /** Whether its code can find it with `self()`. */
  implicit = false;
  /** What it is to people, if a behaviour runs in it. */
  server: ServerFace | null = null;
  /** Told when it has ended, after everybody else. */
  onEnd: ((reason: unknown) => void) | null = null;

  constructor(scheduler: Turns, pid: Pid, count: number, start: ProcessFunction) {
    super(scheduler, pid);
    this.count = count;
    this.start = start;
  }

  /** It is called after that from now on: its function, which keeps what it was started with, is not needed again. */
  becomeServer(server: ServerFace): void {
    this.server = server;
    this.start = begun;
  }

  abstract info(): ProcessInfo;

  noteLinks(isOn: boolean): void {
    (this.links ??= new SteadyMap()).added = isOn ? new Set() : null;
  }

  get notedLinks(): Pid[] {
    const links = Array.from(this.links?.added ?? [], (key) => this.links?.get(key));
    return links.flatMap((link) => (link?.active === true ? link.pid : []));
  }

  addLink(key: number | string, pid: Pid): void {
    this.links ??= new SteadyMap();
    if (!this.links.has(key)) this.links.set(key, { pid, active: true, unlinkId: null });
  }

  addWatcher(key: number | string, watcher: Watcher): void {
    (this.watchers ??= new Map()).set(key, watcher);
  }
}

/** A whole process: what its own code sees, and what the rules do. */
export type Resident = ProcessState & Self;
