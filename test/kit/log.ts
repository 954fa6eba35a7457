/** Records log lines and reads health reasons, so that tests can assert codes and fields. */
import { isDeepStrictEqual } from 'node:util';
import type { Quorate } from '../../kv/index.ts';
import type { LogFields, LogLevel, LogLine } from '../../runtime/log.ts';

export type LogEntry = LogFields & { readonly level: LogLevel };

type Fields = Readonly<Record<string, unknown>>;

/** A RegExp matches a field as a string. */
function matches(event: Fields, code: string, fields: Fields): boolean {
  return Object.entries({ ...fields, code }).every(([name, expected]: [string, unknown]) =>
    expected instanceof RegExp ? expected.test(String(event[name])) : isDeepStrictEqual(event[name], expected),
  );
}

export class LogRecorder {
  readonly entries: LogEntry[] = [];
  readonly logger = (...[level, , fields]: LogLine): void => void this.entries.push({ ...fields, level });

  /** The entries with this code and these fields. */
  all(code: string, fields: Fields = {}): LogEntry[] {
    return this.entries.filter((entry) => matches(entry, code, fields));
  }

  has(code: string, fields?: Fields): boolean {
    return this.all(code, fields).length > 0;
  }

  readonly describe = (): string => this.entries.map((entry) => JSON.stringify(entry)).join('\n');
}

export function hasReason(quorate: Quorate, code: string, fields: Fields = {}): boolean {
  return quorate.health().waits.some((reason) => matches({ ...reason }, code, fields));
}

export function reasonCodes(quorate: Quorate): string[] {
  return quorate.health().waits.map(({ code }) => code);
}
