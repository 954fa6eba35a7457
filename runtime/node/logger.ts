/** Turns the reports on the diagnostics channels that concern one node into log lines. */
import {
  crashChannel,
  distChannel,
  longScheduleChannel,
  subscribe,
  subscribeToLog,
  supervisorChannel,
  traceChannel,
  type CrashReport,
  type DistReport,
  type LongScheduleReport,
  type SupervisorReport,
  type TraceReport,
} from '../channels.ts';
import { logLine, writeLog, type Logger } from '../log.ts';
import { RUNTIME_LOG, type RuntimeLogFields } from '../log-messages.ts';
import type { EventOf } from '../log-table.ts';
import { plainText } from '../plain-text.ts';
import type { Atom } from '../term/atom.ts';
import { describeValue } from '../term/describe-value.ts';
import { explainReason, isThrown, nameOf } from '../term/explain.ts';
import { pidThread, type Pid } from '../term/pid.ts';
import { isTagged } from '../term/tuple.ts';
import { Exit } from '../term/exit-reason.ts';
import { LogLimit } from './log-limit.ts';
import { GEN_CALL, isCast } from '../process/message.ts';

const TERM_CHARACTERS_MAX = 1000;
const KNOWN_MAX = 100;
const REASON_CHARACTERS_MAX = 12_000;

type RuntimeEvent = EventOf<RuntimeLogFields>;

/** Logs the reports about a node's processes and connections until the returned function is called. */
export function logReports(node: Atom, creation: number, logger: Logger, now: () => number): () => void {
  // Codes have their own limit, so that a flood of one code cannot suppress the first line of another.
  const [lines, codes] = [new LogLimit(now), new LogLimit(now)];
  const crashes = new KnownCrashes();
  const log = (event: RuntimeEvent): void => writeLog(logger, logLine(RUNTIME_LOG, node.name, event));
  const isOurs = (pid: Pid): boolean => pid.nodeAtom === node && pid.creation === creation;
  const onCrash = (report: CrashReport): void => {
    if (!isOurs(report.pid)) return;
    crashes.add(report);
    log(crashEvent(report));
  };
  const onSupervisor = (report: SupervisorReport): void => {
    if (!isOurs(report.supervisor) || crashes.covers(report)) return;
    log(supervisorEvent(report));
  };
  const onTrace = (report: TraceReport): void => {
    if (isOurs(report.pid)) log(traceEvent(report));
  };
  const onLongSchedule = (report: LongScheduleReport): void => {
    if (report.node === node.name) log(longScheduleEvent(report));
  };
  const onDist = ({ message, ...report }: DistReport): void => {
    const { code, peer } = report;
    if (report.node !== node.name) return;
    // A peer connects from a new port each time, so the port does not make a report new.
    const about = peer === node.name ? message : peer.replace(/:\d+$/, '');
    const isNew = lines.admits(`${code} ${about}`);
    if (codes.admits(code) || isNew) log(report as unknown as RuntimeEvent);
  };
  const stops = [
    subscribe(crashChannel, onCrash),
    subscribe(supervisorChannel, onSupervisor),
    subscribe(traceChannel, onTrace),
    subscribe(longScheduleChannel, onLongSchedule),
    subscribe(distChannel, onDist),
    subscribeToLog(node.name, creation, (line) => writeLog(logger, line)),
  ];
  return () => {
    for (const stop of stops) stop();
  };
}

/**
 * Remembers recent crashes so that each is logged only once, for the process that crashed. Its supervisor does not log
 * it again, and neither do higher supervisors if the crash made a start fail. A thrown error is always logged by its
 * process. Other reasons are compared with the recent crashes.
 */
class KnownCrashes {
  readonly #seen = new Set<string>();

  add({ pid, reason }: CrashReport): void {
    this.#seen.add(pid.toString()).add(describeValue(reason));
    for (const oldest of this.#seen) {
      if (this.#seen.size <= KNOWN_MAX) break;
      this.#seen.delete(oldest);
    }
  }

  covers({ supervisor, context, reason, child: { pid } }: SupervisorReport): boolean {
    if (context === 'shutdown' || (pid !== undefined && pid.node !== supervisor.node)) return false;
    const { root } = explainReason(reason);
    const isSeen = this.#seen.has(describeValue(root));
    if (pid === undefined) return isThrown(root) || isSeen;
    // If the error has been seen for another pid, that process threw it and ended the child through a link.
    const mayBeInFlight = pidThread(pid) !== pidThread(supervisor) && isThrown(root) && !isSeen;
    return this.#seen.has(pid.toString()) || mayBeInFlight;
  }
}

/** True if the child exited with `{shutdown, Text}`, which is an intended stop with an explanation. */
function isPlanned({ context, reason }: SupervisorReport): boolean {
  return context === 'child_terminated' && isTagged(reason, Exit.shutdown, 2) && typeof reason[1] === 'string';
}

function crashEvent(report: CrashReport): RuntimeEvent {
  const { server } = report;
  return {
    code: 'process_crashed',
    process: describeProcess(report.pid, report.registeredName),
    initialCall: report.initialCall,
    reason: describeCrash(report),
    ...(server && {
      lastMessage: server.lastMessage === undefined ? 'none' : showMessage(server.lastMessage),
      state: show(server.state),
    }),
    mailboxSize: report.messageQueueLen,
    mailbox: report.messages.map(show),
    links: report.links.map(String),
    monitors: report.monitors.map(show),
    monitoredBy: report.monitoredBy.map(String),
    stack: report.stack,
  };
}

/** Describes the cause of a crash. An Error is shown with its name, and its stack is a separate field. */
function describeCrash({ error, reason }: CrashReport): string {
  const isError = error instanceof Error && error.name !== 'ProcessExit' && error.name !== 'ProcessError';
  return isError ? `${error.name}: ${error.message}` : showReason(reason);
}

/** Formats a reason as one line. Only an Error's message, such as that of an assertion, may span several lines. */
function showReason(reason: unknown): string {
  const { text, error } = explainReason(reason);
  return error === undefined ? plainText(text, REASON_CHARACTERS_MAX) : text;
}

/** Formats a message without the `$gen_call` or `$gen_cast` envelope. */
function showMessage(message: unknown): string {
  if (isTagged(message, GEN_CALL, 3)) return `call ${show(message[2])}`;
  return isCast(message) ? `cast ${show(message[1])}` : show(message);
}

const SUPERVISOR_CODES = {
  child_terminated: 'child_exited',
  start_error: 'child_start_failed',
  shutdown_error: 'child_shutdown_failed',
  shutdown: 'restart_limit_reached',
} as const;

function supervisorEvent(report: SupervisorReport): RuntimeEvent {
  const { id, pid } = report.child;
  return {
    code: isPlanned(report) ? 'child_stopped' : SUPERVISOR_CODES[report.context],
    supervisor: describeProcess(report.supervisor, report.registeredName),
    child: pid === undefined ? nameOf(id) : `${nameOf(id)} ${pid.toString()}`,
    reason: showReason(report.reason),
  };
}

function traceEvent({ pid, registeredName, event, message, to, state }: TraceReport): RuntimeEvent {
  const process = describeProcess(pid, registeredName);
  if (event === 'in') return { code: 'trace_in', process, term: showMessage(message) };
  if (event === 'noreply') return { code: 'trace_state', process, state: show(state) };
  return { code: 'trace_out', process, term: show(message), to: String(to), state: show(state) };
}

function longScheduleEvent({ thread, ended, pid, ...report }: LongScheduleReport): RuntimeEvent {
  const durationMs = Math.round(report.durationMs);
  if (ended) return { code: 'event_loop_resumed', thread, durationMs };
  return { code: 'event_loop_blocked', thread, durationMs, blockedBy: pid?.toString() ?? null };
}

function describeProcess(pid: Pid, name: Atom | undefined): string {
  return name === undefined ? pid.toString() : `${name.name} ${pid.toString()}`;
}

function show(term: unknown): string {
  return describeValue(term, TERM_CHARACTERS_MAX);
}
