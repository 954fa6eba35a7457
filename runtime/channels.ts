/**
 * Diagnostics: named channels of `node:diagnostics_channel`, free while nobody listens. A log is a subscriber. What is
 * published on a worker thread of a node is published on the thread that started the node as well, there with terms
 * that came over as copies, and with descriptions of those that have more than a million parts.
 *
 * | channel | published when | message |
 * | --- | --- | --- |
 * | `quorate:long-schedule` | a thread did not get to its event loop for long, and when it does again | `LongScheduleReport` |
 * | `quorate:crash` | a process ended by an error that nobody caught, or a server with a reason that was not meant | `CrashReport` |
 * | `quorate:supervisor` | a supervisor lost a child, could not start one, or gave up | `SupervisorReport` |
 * | `quorate:trace` | a server that is traced (`trace`) took or sent a message | `TraceReport` |
 * | `quorate:dist` | a connection was refused or closed for a reason of its own, or a thread was lost or does not end | `DistReport` |
 */
import { channel, type Channel } from 'node:diagnostics_channel';
import { stackOf, stringOf } from './errors.ts';
import { warnOrLose, type LogLine } from './log.ts';
import { RUNTIME_LOG, type NodeReportFields } from './log-messages.ts';
import { logTextOf, type EventOf } from './log-table.ts';
import type { Atom } from './term/atom.ts';
import type { Pid } from './term/pid.ts';
import type { TupleOf } from './term/tuple.ts';

/**
 * One for each crash. Ends that were meant (`normal`, `shutdown`, `{shutdown, _}`), `exit` from a process that is no
 * server, and ends that came over a link are none.
 */
export interface CrashReport {
  readonly pid: Pid;
  readonly thread: number;
  readonly registeredName: Atom | undefined;
  readonly initialCall: string;
  readonly reason: unknown;
  /** What was thrown, when the process is of this thread; else its description. */
  readonly error: unknown;
  /** Where, innermost first; empty when nothing was thrown. */
  readonly stack: readonly string[];
  /** What had not been received, at most 10. */
  readonly messages: readonly unknown[];
  readonly messageQueueLen: number;
  readonly links: readonly Pid[];
  /** What it monitored: pids and names. */
  readonly monitors: readonly (Pid | TupleOf<readonly [name: Atom, node: Atom]>)[];
  readonly monitoredBy: readonly Pid[];
  readonly trapExit: boolean;
  /** Of a server only: a plain process has no state but its own variables, and takes its messages where it likes. */
  readonly server: ServerDetails | undefined;
}

export interface ServerDetails {
  /** What it handled, as it arrived, and of a state machine the event; undefined in `init`. */
  readonly lastMessage: unknown;
  /** The state before the callback that failed. */
  readonly state: unknown;
}

export interface SupervisorReport {
  readonly supervisor: Pid;
  readonly registeredName: Atom | undefined;
  /** OTP's words. `shutdown`: too many restarts. `shutdown_error`: a child that was told to end ended otherwise. */
  readonly context: 'child_terminated' | 'start_error' | 'shutdown' | 'shutdown_error';
  readonly reason: unknown;
  readonly child: { readonly id: unknown; readonly pid: Pid | undefined };
}

export interface TraceReport {
  readonly pid: Pid;
  readonly registeredName: Atom | undefined;
  readonly event: 'in' | 'out' | 'noreply';
  /** What came in or went out. */
  readonly message: unknown;
  /** To whom, for `out`. */
  readonly to: Pid | undefined;
  /** The state after the callback; undefined for `in`. */
  readonly state: unknown;
}

export interface DistReport {
  readonly node: string;
  /** The name that the other side gave, or else its address. In a report about the node itself, it equals `node`. */
  readonly peer: string;
  /** Such as `bad_cookie`. docs/reference/log-codes.md lists the codes and their further fields. */
  readonly code: string;
  readonly message: string;
  readonly [field: string]: unknown;
}

export interface LongScheduleReport {
  readonly node: string;
  readonly thread: number;
  readonly durationMs: number;
  /** False while it goes on, true when it is over. */
  readonly ended: boolean;
  /**
   * Who holds it up, if that can be told: its only process, or one whose first instructions run. Known only while it
   * goes on.
   */
  readonly pid: Pid | undefined;
}

/** A line that a layer above the runtime logs, on any thread of a node. */
export interface LogReport {
  /** Tells the node from other nodes of the same name. The name is in the fields of the line. */
  readonly creation: number;
  readonly line: LogLine;
}

function createChannel<T>(name: string): Channel<unknown, T> {
  return channel(`quorate:${name}`) as Channel<unknown, T>;
}

export const crashChannel: Channel<unknown, CrashReport> = createChannel('crash');
export const supervisorChannel: Channel<unknown, SupervisorReport> = createChannel('supervisor');
export const traceChannel: Channel<unknown, TraceReport> = createChannel('trace');
export const distChannel: Channel<unknown, DistReport> = createChannel('dist');
export const longScheduleChannel: Channel<unknown, LongScheduleReport> = createChannel('long-schedule');
/** Not public: applications get these lines through the `logger` option. */
export const logChannel: Channel<unknown, LogReport> = createChannel('log');

/** Until the returned function is called. Node would end the thread by what `onReport` throws, as at a peer's term. */
export function subscribe<T>(to: Channel<unknown, T>, onReport: (report: T) => void): () => void {
  const guarded = (report: unknown): void => {
    try {
      onReport(report as T);
    } catch (error) {
      warnOrLose({ code: 'report_lost', channel: String(to.name), detail: stringOf(error) });
    }
  };
  to.subscribe(guarded);
  return () => to.unsubscribe(guarded);
}

/** Passes on the lines of one node from `logChannel`, until the returned function is called. */
export function subscribeToLog(node: string, creation: number, onLine: (line: LogLine) => void): () => void {
  return subscribe(logChannel, (report) => {
    if (report.creation === creation && report.line[2].node === node) onLine(report.line);
  });
}

/** Publishes a report about the node itself, as opposed to one of its connections. */
export function reportOnNode(node: string, event: EventOf<NodeReportFields>): void {
  distChannel.publish({ ...event, node, peer: node, message: logTextOf(RUNTIME_LOG, event) });
}

/** Of what went wrong with something that another node sent, although it was well formed. */
export function reportFault(node: string, error: unknown): void {
  reportOnNode(node, { code: 'signal_failed', stack: stackOf(error) });
}
