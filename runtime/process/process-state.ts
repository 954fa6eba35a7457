/**
 * The state of a process: its mailbox, links, monitors and aliases. Most processes need few of these collections, so
 * they are created on first use.
 */
import { SteadyMap } from '../steady-map.ts';
import type { Atom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import type { ServerInfo } from './crash.ts';
import { Receiver, type TurnScheduler } from './receiver.ts';
import type { RefTable } from './ref-table.ts';
import type { MonitorOptions, ProcessFunction, ProcessInfo, RemoteName, Self } from './self.ts';
import type { Link } from './exit-rules.ts';

/** The options for the monitor of a request to a server. The reply removes the monitor. */
export const REQUEST_MONITOR: MonitorOptions = { alias: 'replyDemonitor' };

/** A monitor that the process holds. */
export interface HeldMonitor {
  readonly ref: Ref;
  /** The monitored process. Null for a name that is not registered or is on another node. */
  readonly target: Pid | null;
  /** The node of the name, if the target is a name on another node. */
  readonly node: Atom | null;
  /** The `Object` element of the DOWN message: the pid or `{Name, Node}`. */
  readonly object: Pid | RemoteName;
  readonly tag: unknown;
  readonly hasTag: boolean;
  readonly isRequest: boolean;
  alias: MonitorOptions['alias'] | null;
  /** The next monitor in the same bucket of the `RefTable`. */
  other: HeldMonitor | null;
}

/** A monitor that another process holds on this one. `name` is set if another node monitors it by name. */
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
  /** The next call in the same bucket of the `RefTable`. */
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
 * Marks a process that works for other code:
 *
 * - `service`: the process serves the other processes of its thread, and does not keep an isolated thread alive.
 * - A pid: the process performs one operation for that sender, which may be code outside any process.
 */
export type Duty = 'service' | Pid;

const alreadyStarted: ProcessFunction = () => undefined;

export abstract class ProcessState extends Receiver {
  readonly count: number;
  start: ProcessFunction;
  trapping = false;
  /** True for a process that the library runs for itself. It is not traced, and the dashboard does not stop it. */
  isInternal = false;
  /** Called when a message from another node arrives for the pid, even while the process is busy. */
  onRemoteMessage: ((message: unknown) => void) | null = null;
  duty: Duty | null = null;
  /** True if the process is exempt from backpressure (see `setAsyncDist`). */
  asyncDist = false;
  /** True if the process may have a registered name, which must be released when it exits. */
  named = false;
  links: SteadyMap<number | string, Link> | null = null;
  monitors: RefTable<HeldMonitor> | null = null;
  watchers: Map<number | string, Watcher> | null = null;
  /** The call whose reply this process waits for, and the first of the calls that wait for its own reply. */
  call: LocalCall | null = null;
  callers: LocalCall | null = null;
  aliases: Set<number> | null = null;
  /** The `sendAfter` timers that are addressed to this process, by the count of their references. */
  delayed: Set<number> | null = null;
  /** True once the process has had a link or monitor to another thread or node. */
  tracked = false;
  /**
   * True if the code of the process may have been left unfinished. This is the case if the process exited abnormally,
   * exited while it awaited a reply, or was ended by a signal during a `receive`.
   */
  isInterrupted = false;
  /** The kind of wait from which the exit keeps code of the process from resuming, or null if there is none. */
  abandonedWait: 'receive' | 'call' | null = null;
  /** The exit reason. It is kept for linked children whose spawn was still in flight when the process exited. */
  exitReason: unknown = undefined;
  abort: AbortController | null = null;
  /** True if the code of the process can find it with `self()`. */
  implicit = false;
  /** The description of the behavior that runs in the process, or null. */
  server: ServerInfo | null = null;
  /** Called when the process has exited, after its links and monitors have been notified. */
  onEnd: ((reason: unknown) => void) | null = null;

  constructor(scheduler: TurnScheduler, pid: Pid, count: number, start: ProcessFunction) {
    super(scheduler, pid);
    this.count = count;
    this.start = start;
  }

  /** Also drops the start function, so that the arguments in its closure can be garbage collected. */
  becomeServer(server: ServerInfo): void {
    this.server = server;
    this.start = alreadyStarted;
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

/** A process of this thread, with both its internal state and its public interface. */
export type LocalProcess = ProcessState & Self;
