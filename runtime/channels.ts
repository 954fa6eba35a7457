/**
 * The runtime's `node:diagnostics_channel` channels. They cost nothing without subscribers, and the log is an ordinary
 * subscriber.
 *
 * A report from a worker thread is published again on the thread that started the node. There its terms are copies, and
 * a term with more than a million elements is replaced by a description.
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
 * The message of `crashChannel`. There is no report for a clean exit (`normal`, `shutdown` or `{shutdown, _}`), for a
 * call to `exit` in a process that is not a server, or for an exit that was propagated over a link.
 */
export interface CrashReport {
  readonly pid: Pid;
  /** The number of the thread on which the process ran. */
  readonly thread: number;
  readonly registeredName: Atom | undefined;
  /** The name of the function that was spawned, or of the server class. */
  readonly initialCall: string;
  /** The exit reason. */
  readonly reason: unknown;
  /** The thrown value, or its description if the process ran on another thread. */
  readonly error: unknown;
  /** The stack frames, innermost first. Empty if nothing was thrown. */
  readonly stack: readonly string[];
  /** Up to 10 messages that were still in the mailbox. */
  readonly messages: readonly unknown[];
  /** The number of messages that were still in the mailbox. */
  readonly messageQueueLen: number;
  readonly links: readonly Pid[];
  /** The pids and registered names that the process monitored. */
  readonly monitors: readonly (Pid | TupleOf<readonly [name: Atom, node: Atom]>)[];
  /** The processes that monitored the process. */
  readonly monitoredBy: readonly Pid[];
  /** Whether the process trapped exits. */
  readonly trapExit: boolean;
  /** Undefined unless the process was a server, such as a `GenServer`. */
  readonly server: ServerDetails | undefined;
}

/** What a server was doing when it crashed. */
export interface ServerDetails {
  /** The message or state machine event that was being handled. Undefined if `init` failed. */
  readonly lastMessage: unknown;
  /** The state before the callback that failed. */
  readonly state: unknown;
}

/** The message of `supervisorChannel`. It corresponds to OTP's supervisor report. */
export interface SupervisorReport {
  readonly supervisor: Pid;
  /** The registered name of the supervisor, if it has one. */
  readonly registeredName: Atom | undefined;
  /**
   * What happened, in OTP's terms:
   *
   * - `child_terminated`: a child exited.
   * - `start_error`: a child failed to start.
   * - `shutdown`: the supervisor reached its restart limit.
   * - `shutdown_error`: a child that was asked to stop exited with an unexpected reason.
   */
  readonly context: 'child_terminated' | 'start_error' | 'shutdown' | 'shutdown_error';
  /** The reason of the exit or of the failure. */
  readonly reason: unknown;
  /** The id of the child's spec, and the child's pid if it had one. */
  readonly child: { readonly id: unknown; readonly pid: Pid | undefined };
}

/** The message of `traceChannel`. */
export interface TraceReport {
  readonly pid: Pid;
  readonly registeredName: Atom | undefined;
  /** `in` for a received message, `out` for a reply, and `noreply` for a callback that returned without a reply. */
  readonly event: 'in' | 'out' | 'noreply';
  /** The message that was received or sent. */
  readonly message: unknown;
  /** The recipient. Only set for `out`. */
  readonly to: Pid | undefined;
  /** The state after the callback. Undefined for `in`. */
  readonly state: unknown;
}

/** The message of `distChannel`. */
export interface DistReport {
  /** The name of the node that reports the event. */
  readonly node: string;
  /** The name that the peer sent, or else its address. In a report about the node itself, it equals `node`. */
  readonly peer: string;
  /** Such as `bad_cookie`. docs/reference/log-codes.md lists the codes and their other fields. */
  readonly code: string;
  readonly message: string;
  readonly [field: string]: unknown;
}

/** The message of `longScheduleChannel`. */
export interface LongScheduleReport {
  readonly node: string;
  readonly thread: number;
  /** How long the event loop has been blocked, in milliseconds. */
  readonly durationMs: number;
  /** False while the event loop is still blocked, and true once it has resumed. */
  readonly ended: boolean;
  /**
   * The process that blocks the event loop, if it is known: the thread's only process, or a process that is just
   * starting. Undefined once the event loop has resumed.
   */
  readonly pid: Pid | undefined;
}

/** A line that a layer above the runtime logs, on any thread of a node. */
export interface LogReport {
  /** Distinguishes nodes that have the same name. The name is in the fields of the line. */
  readonly creation: number;
  readonly line: LogLine;
}

function createChannel<T>(name: string): Channel<unknown, T> {
  return channel(`quorate:${name}`) as Channel<unknown, T>;
}

/** `quorate:crash`: a process exited because of an uncaught error, or a server exited with an abnormal reason. */
export const crashChannel: Channel<unknown, CrashReport> = createChannel('crash');
/** `quorate:supervisor`: a child exited or failed to start, or a supervisor reached its restart limit. */
export const supervisorChannel: Channel<unknown, SupervisorReport> = createChannel('supervisor');
/** `quorate:trace`: a server with tracing enabled received or sent a message. */
export const traceChannel: Channel<unknown, TraceReport> = createChannel('trace');
/**
 * `quorate:dist`: a connection was refused or closed because of an error, or the node has a problem, such as a lost
 * thread.
 */
export const distChannel: Channel<unknown, DistReport> = createChannel('dist');
/** `quorate:long-schedule`: a thread's event loop has been blocked for a long time, or has resumed. */
export const longScheduleChannel: Channel<unknown, LongScheduleReport> = createChannel('long-schedule');
/** Not public: applications get these lines through the `logger` option. */
export const logChannel: Channel<unknown, LogReport> = createChannel('log');

/**
 * Subscribes until the returned function is called. Errors thrown by `onReport`, for example on an unexpected term from
 * a peer, become warnings. Node.js would otherwise treat them as uncaught and end the thread.
 */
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

/** Reports an unexpected error in the handling of a well-formed signal from another node. */
export function reportFault(node: string, error: unknown): void {
  reportOnNode(node, { code: 'signal_failed', stack: stackOf(error) });
}
