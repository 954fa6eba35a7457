/**
 * Forwards the diagnostics reports of a worker thread to the thread that started the node, which publishes them again.
 * Subscribers there therefore see the reports of all threads. Values that are too large or cannot be sent are replaced
 * by descriptions.
 */
import { crashChannel, distChannel, logChannel, subscribe, supervisorChannel, traceChannel } from '../channels.ts';
import { decodeOwn, encodeTerm } from '../codec/terms.ts';
import { copyTerm } from '../term/copy.ts';
import { describeTerm } from '../term/describe.ts';
import { isTuple } from '../term/tuple.ts';
import { isOversized, truncateReason } from '../process/reason-limit.ts';

export type ReportKind = 'crash' | 'supervisor' | 'trace' | 'dist' | 'log';

const CHANNELS = {
  crash: crashChannel,
  supervisor: supervisorChannel,
  trace: traceChannel,
  dist: distChannel,
  log: logChannel,
} as const;

/** Passes every report that is published on this thread to `forward`, until the returned function is called. */
export function forwardReports(forward: (kind: ReportKind, report: Uint8Array) => void): () => void {
  const stops = (Object.keys(CHANNELS) as ReportKind[]).map((kind) =>
    subscribe<unknown>(CHANNELS[kind], (report) =>
      forward(kind, encodeTerm(sendable(withShortTerms(report as object)))),
    ),
  );
  return () => {
    for (const stop of stops) stop();
  };
}

const TERMS: readonly string[] = ['reason', 'error', 'message', 'state', 'lastMessage'];

function withShortTerms(report: object): object {
  const short = (name: string, field: unknown): unknown => {
    if (name === 'server' && field !== undefined) return withShortTerms(field as object);
    if (name === 'messages') return (field as unknown[]).map(shortTerm);
    return TERMS.includes(name) ? shortTerm(field) : field;
  };
  return Object.fromEntries(Object.entries(report).map(([name, field]) => [name, short(name, field)]));
}

function shortTerm(term: unknown): unknown {
  return isOversized(term) ? truncateReason(term) : term;
}

/** Publishes a report from another thread on this thread. */
export function publishReport(kind: ReportKind, report: Uint8Array): void {
  CHANNELS[kind].publish(decodeOwn(report) as never);
}

/** The depth at which reports and `ProcessInfo` objects contain application terms. */
const LEVELS = 2;

/** Returns a copy of the value in which each field that cannot be sent at its depth is replaced by a description. */
export function sendable(value: unknown, level: number = 0): unknown {
  try {
    const around = Array.from({ length: level });
    const copy = copyTerm(around.reduce((inner) => [inner], value));
    return around.reduce((outer) => (outer as unknown[])[0], copy);
  } catch {
    if (level === LEVELS) return describeTerm(value);
    // Arrays must remain arrays, because subscribers iterate over them.
    if (!isTuple(value) && Array.isArray(value)) return (value as unknown[]).map((item) => sendable(item, level + 1));
    const isPlain = typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
    if (!isPlain) return describeTerm(value);
    return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, sendable(field, level + 1)]));
  }
}
