/** Where lines for people go, the same for everything in this package that says something: the option `logger`. */
import { stringOf } from './errors.ts';
import { invalidType } from './invalid-argument.ts';
import { plainLines } from './plain-text.ts';

/** Of one line; most who log cut theirs shorter. */
const LINE_CHARACTERS_MAX = 30_000;

export type LogLevel = 'info' | 'warn' | 'error';

/** Pino's methods, which `console` has too: fields first, then the text. */
export interface LogMethods {
  info(fields: object, text: string): void;
  warn(fields: object, text: string): void;
  error(fields: object, text: string): void;
}

/**
 * A function, or a logger as pino's. Where an option takes one, `false` is silence, and without it lines go to stderr.
 * Those are lost when its disk is full; `console.log` can end the program then, unless it listens for errors of stdout.
 * The text has no control characters; the fields are data, and can have any that a peer has sent.
 *
 * ```ts
 * await startQuorate({ name, cookie, logger: (level, text) => console.log(level, text) });
 * await startQuorate({ name, cookie, logger: pino() });
 * ```
 */
export type Logger = ((level: LogLevel, text: string, fields: object) => void) | LogMethods;

/**
 * Any text may have something of a peer in it: none leaves with control characters.
 * A logger that throws or rejects, as one whose file was closed, is told of by a warning of Node's, and ends nothing.
 */
export function writeLog(logger: Logger | false, level: LogLevel, words: string, fields: object = {}): void {
  if (logger === false) return;
  const text = plainLines(words, LINE_CHARACTERS_MAX);
  const warn = (error: unknown): void =>
    warnOrLose('QUORATE_LOGGER', `the logger threw (${stringOf(error)}) when it got: ${text}`);
  try {
    const written: unknown = isMethods(logger) ? logger[level](fields, text) : logger(level, text, fields);
    Promise.resolve(written).catch(warn);
  } catch (error) {
    warn(error);
  }
}

/** What cannot be written, to a full disk or a closed pipe, is lost; unheard, its error would end the program. */
export function writeOrLose(text: string, stream: NodeJS.WritableStream = process.stderr): void {
  stream.write(text, (error) => {
    if (error && stream.listenerCount('error', ignore) === 0) stream.once('error', ignore);
  });
}

/** A warning of Node's. That is written later, and Node does not say when: from now on stderr may fail. */
export function warnOrLose(code: string, text: string): void {
  process.stderr.off('error', ignore).on('error', ignore);
  process.emitWarning(text, { code });
}

const ignore = (): void => undefined;

/** @throws `badarg` unless it is a logger, false, or not given */
export function assertLogger(logger: unknown, what: string): void {
  if (logger === undefined || logger === false || typeof logger === 'function' || isMethods(logger)) return;
  throw invalidType(what, 'logger', 'a function, an object with info, warn and error methods, or false', logger);
}

/** Some loggers are functions with these methods. */
function isMethods(logger: unknown): logger is LogMethods {
  const methods = (logger ?? {}) as Partial<LogMethods>;
  return [methods.info, methods.warn, methods.error].every((method) => typeof method === 'function');
}
