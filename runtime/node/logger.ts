/**
 * The node's log: what the diagnostics channels say about processes of this node, as lines for people. With the report
 * as a field; by default to stderr.
 */
import { inspect } from 'node:util';
import {
  crashChannel,
  distChannel,
  longScheduleChannel,
  subscribe,
  supervisorChannel,
  traceChannel,
  type CrashReport,
  type DistReport,
  type LongScheduleReport,
  type SupervisorReport,
  type TraceReport,
} from '../channels.ts';
import { writeLog, type Logger, type LogLevel } from '../log.ts';
import { plainLines, plainText } from '../plain-text.ts';

import type { Atom } from '../term/atom.ts';
import { describeValue } from '../term/describe-value.ts';
import { explainReason, isThrown, nameOf } from '../term/explain.ts';
import { pidThread, type Pid } from '../term/pid.ts';
import { showAs } from '../term/show.ts';
import { isTagged } from '../term/tuple.ts';
import { Exit } from '../term/exit-reason.ts';
import { LogLimit } from './log-limit.ts';
import { GEN_CALL, isCast } from '../process/message.ts';

const TERM_CHARACTERS_MAX = 1000;
const KNOWN_MAX = 100;
/** Ten messages and what stands around them. */
const LINE_CHARACTERS_MAX = 12_000;

/** Writes lines with time and level to `write`. */
export function createTextLogger(write: (text: string) => void, now: () => number): Logger {
  return (level, text) => write(`${new Date(now()).toISOString()} ${level} ${text}\n`);
}

/** `console` prints these too, and of an atom or an error whatever a peer has put into it. */
function fieldsOf(report: object): object {
  const fields = { report };
  showAs(fields, () => plainLines(inspect({ report })));
  return fields;
}

/** Logs what concerns processes and connections of that node until the returned function is called. */
export function logReports(node: Atom, creation: number, logger: Logger, now: () => number): () => void {
  // a flood of one code hides no other
  const [lines, codes] = [new LogLimit(now), new LogLimit(now)];
  const crashes = new KnownCrashes();
  const log = (level: LogLevel, report: object, text: string): void =>
    writeLog(logger, level, plainLines(text, LINE_CHARACTERS_MAX), fieldsOf(report));
  const isOurs = (pid: Pid): boolean => pid.nodeAtom === node && pid.creation === creation;
  const onCrash = (report: CrashReport): void => {
    if (!isOurs(report.pid)) return;
    crashes.add(report);
    log('error', report, describeCrash(report));
  };
  const onSupervisor = (report: SupervisorReport): void => {
    if (!isOurs(report.supervisor) || crashes.isOf(report)) return;
    log(isPlanned(report) ? 'info' : 'warn', report, describeSupervisorReport(report));
  };
  const onTrace = (report: TraceReport): void => {
    if (isOurs(report.pid)) log('info', report, describeTrace(report));
  };
  const onLongSchedule = (report: LongScheduleReport): void => {
    if (report.node === node.name) log('warn', report, describeLongSchedule(report));
  };
  const onDist = (report: DistReport): void => {
    const { code, peer } = report;
    if (report.node !== node.name) return;
    // The port of who dials is another one each time. Each fault of the node's own certificates is told only once.
    const about = peer === node.name && code.startsWith('tls_') ? report.message : peer.replace(/:\d+$/, '');
    const isNew = lines.admits(`${code} ${about}`);
    if (codes.admits(code) || isNew) log('warn', report, `${code}: ${report.message}`);
  };
  const stops = [
    subscribe(crashChannel, onCrash),
    subscribe(supervisorChannel, onSupervisor),
    subscribe(traceChannel, onTrace),
    subscribe(longScheduleChannel, onLongSchedule),
    subscribe(distChannel, onDist),
  ];
  return () => {
    for (const stop of stops) stop();
  };
}

/**
 * A crash is logged by the process that it happened in, once: not again by its supervisor, nor by those above when it
 * was a start. What was thrown is always logged there; of other reasons it is known from the crashes of late.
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

  isOf({ supervisor, context, reason, child: { pid } }: SupervisorReport): boolean {
    if (context === 'shutdown' || (pid !== undefined && pid.node !== supervisor.node)) return false;
    const { root } = explainReason(reason);
    const isSeen = this.#seen.has(describeValue(root));
    if (pid === undefined) return isThrown(root) || isSeen;
    // else another process has thrown it, and taken the child along by a link
    const mayBeOnItsWay = pidThread(pid) !== pidThread(supervisor) && isThrown(root) && !isSeen;
    return this.#seen.has(pid.toString()) || mayBeOnItsWay;
  }
}

/** The child ended by `{shutdown, Text}`: it has said why, in words. */
function isPlanned({ context, reason }: SupervisorReport): boolean {
  return context === 'child_terminated' && isTagged(reason, Exit.shutdown, 2) && typeof reason[1] === 'string';
}

/** Several lines: what and why, then what it was doing, then where. */
export function describeCrash(report: CrashReport): string {
  const { server, stack } = report;
  const lines = [
    `${describeWho(report.pid, report.registeredName)} (${report.initialCall}) crashed: ${describeWhy(report)}`,
  ];
  if (server !== undefined) {
    lines.push(`    last message: ${server.lastMessage === undefined ? 'none' : showMessage(server.lastMessage)}`);
    lines.push(`    state: ${show(server.state)}`);
  }
  if (report.messageQueueLen > 0) {
    const more = report.messageQueueLen > report.messages.length ? ', ...' : '';
    lines.push(`    ${report.messageQueueLen} messages in its mailbox: ${report.messages.map(show).join(', ')}${more}`);
  }
  if (report.links.length > 0) lines.push(`    linked to: ${report.links.map(String).join(', ')}`);
  if (report.monitors.length > 0) lines.push(`    monitoring: ${report.monitors.map(show).join(', ')}`);
  if (report.monitoredBy.length > 0) lines.push(`    monitored by: ${report.monitoredBy.map(String).join(', ')}`);
  return [...lines, ...stack.map((line) => `    ${line}`)].join('\n');
}

/** Of an Error its name too; its stack is shown below. */
function describeWhy({ error, reason }: CrashReport): string {
  const isError = error instanceof Error && error.name !== 'ProcessExit' && error.name !== 'ProcessError';
  return isError ? `${error.name}: ${error.message}` : showReason(reason);
}

/** Only the message of an Error may have several lines, as that of an assertion has. */
function showReason(reason: unknown): string {
  const { text, error } = explainReason(reason);
  return error === undefined ? plainText(text, LINE_CHARACTERS_MAX) : text;
}

/** What a server handled, without what it came in. */
function showMessage(message: unknown): string {
  if (isTagged(message, GEN_CALL, 3)) return `call ${show(message[2])}`;
  return isCast(message) ? `cast ${show(message[1])}` : show(message);
}

export function describeSupervisorReport({
  supervisor,
  registeredName,
  context,
  reason,
  child,
}: SupervisorReport): string {
  const who = `supervisor ${describeWho(supervisor, registeredName)}`;
  const which = `${nameOf(child.id)}${child.pid === undefined ? '' : ` ${child.pid.toString()}`}`;
  const why = showReason(reason);
  switch (context) {
    case 'child_terminated':
      return `${who}: child ${which} terminated: ${why}`;
    case 'start_error':
      return `${who}: child ${which} did not start: ${why}`;
    case 'shutdown_error':
      return `${who}: child ${which} did not shut down as told: ${why}`;
    case 'shutdown':
      return `${who} gives up: child ${which}: ${why}`;
  }
}

export function describeTrace({ pid, registeredName, event, message, to, state }: TraceReport): string {
  const who = `*DBG* ${describeWho(pid, registeredName)}`;
  if (event === 'in') return `${who} got ${showMessage(message)}`;
  if (event === 'noreply') return `${who} new state ${show(state)}`;
  return `${who} sent ${show(message)} to ${String(to)}, new state ${show(state)}`;
}

export function describeLongSchedule({ thread, durationMs, ended, pid }: LongScheduleReport): string {
  const took = `thread ${thread} has not got to its event loop for ${Math.round(durationMs)} ms`;
  if (ended) return `thread ${thread} goes on after ${Math.round(durationMs)} ms`;
  return pid === undefined ? took : `${took}; ${pid.toString()} holds it up`;
}

function describeWho(pid: Pid, name: Atom | undefined): string {
  return name === undefined ? pid.toString() : `${name.name} ${pid.toString()}`;
}

function show(term: unknown): string {
  return describeValue(term, TERM_CHARACTERS_MAX);
}
