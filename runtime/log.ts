/** Writes log lines to the `logger` option, to stderr, or as process warnings. The texts are in the message tables. */
import { realEnv, type Env } from './env.ts';
import { stringOf } from './errors.ts';
import { invalidType } from './invalid-argument.ts';
import { RUNTIME_LOG, type RuntimeLogFields } from './log-messages.ts';
import { logTextOf, type EventOf, type LogLevel, type LogTable } from './log-table.ts';
import { plainLines } from './plain-text.ts';

export type { LogLevel } from './log-table.ts';

const LINE_CHARACTERS_MAX = 20_000;

/** The structured part of a log line. docs/reference/log-codes.md lists the codes and their fields. */
export interface LogFields {
  /** A stable identifier of the condition, such as `bad_cookie`. */
  readonly code: string;
  /** The name of the node that logs the line. */
  readonly node: string;
  readonly [field: string]: unknown;
}

/** @inline */
export type LogLine = [level: LogLevel, text: string, fields: LogFields];

/** A logger with pino's method signatures: the fields come first, and then the text. `console` also fits. */
export interface LogMethods {
  /** Logs a normal event. */
  info(fields: LogFields, text: string): void;
  /** Logs a warning. */
  warn(fields: LogFields, text: string): void;
  /** Logs an error. */
  error(fields: LogFields, text: string): void;
}

/**
 * A function, or an object with pino's methods. Without a `logger` option, lines go to stderr as
 * `<ISO time> <level> <code>: <text>`; `false` disables logging.
 * Control characters are escaped in the text. The fields are data and can contain whatever a peer has sent.
 *
 * ```ts
 * await startQuorate({ name, cookie, logger: (level, text, { code }) => console.log(level, code, text) });
 * await startQuorate({ name, cookie, logger: pino() });
 * ```
 */
export type Logger = ((...line: LogLine) => void) | LogMethods;

/** Looks up the level and text of an event. The text may quote a peer, so control characters are escaped. */
export function logLine<Fields>(table: LogTable<Fields>, node: string, event: EventOf<Fields>): LogLine {
  const text = plainLines(logTextOf(table, event), LINE_CHARACTERS_MAX);
  return [table[event.code].level, text, { ...event, code: String(event.code), node }];
}

/** A logger that throws or rejects causes a process warning and nothing else. */
export function writeLog(logger: Logger | false, [level, text, fields]: LogLine): void {
  if (logger === false) return;
  const warn = (error: unknown): void => warnOrLose({ code: 'logger_failed', detail: stringOf(error), line: text });
  try {
    const written: unknown = isMethods(logger) ? logger[level](fields, text) : logger(level, text, fields);
    Promise.resolve(written).catch(warn);
  } catch (error) {
    warn(error);
  }
}

export function formatLine(timeMs: number, [level, text, { code }]: LogLine): string {
  return `${new Date(timeMs).toISOString()} ${level} ${code}: ${text}`;
}

/** The default logger. */
export function stderrLogger(env: Env = realEnv): Logger {
  return (...line) => writeOrLose(`${formatLine(env.systemTime(), line)}\n`);
}

/**
 * Writes to a stream and ignores failures, such as a full disk or a closed pipe. An unhandled `error` event would crash
 * the application.
 */
export function writeOrLose(text: string, stream: NodeJS.WritableStream = process.stderr): void {
  stream.write(text, (error) => {
    if (error && stream.listenerCount('error', ignore) === 0) stream.once('error', ignore);
  });
}

/** Emits a process warning with the code `QUORATE_<CODE>`, for conditions where no logger is available. */
export function warnOrLose(event: EventOf<RuntimeLogFields>): void {
  // Node.js writes the warning at an unknown later time, so errors of stderr must be ignored from now on.
  process.stderr.off('error', ignore).on('error', ignore);
  process.emitWarning(plainLines(logTextOf(RUNTIME_LOG, event), LINE_CHARACTERS_MAX), {
    code: `QUORATE_${event.code.toUpperCase()}`,
  });
}

const ignore = (): void => undefined;

/** @throws `badarg` unless the value is a logger, false or undefined. */
export function assertLogger(logger: unknown, what: string): void {
  if (logger === undefined || logger === false || typeof logger === 'function' || isMethods(logger)) return;
  throw invalidType(what, 'logger', 'a function, an object with info, warn and error methods, or false', logger);
}

/** A logger can be a function that also has these methods, in which case the methods are used. */
function isMethods(logger: unknown): logger is LogMethods {
  const methods = (logger ?? {}) as Partial<LogMethods>;
  return [methods.info, methods.warn, methods.error].every((method) => typeof method === 'function');
}
