/** Records log lines and reads health reasons, so that tests can assert codes and fields. */
import { isDeepStrictEqual } from 'node:util';
import type { Quorate } from '../../kv/index.ts';
import type { LogFields, LogLevel, LogLine } from '../../runtime/log.ts';

export type LogEntry = LogFields & { readonly level: LogLevel };

export class LogRecorder {
  readonly entries: LogEntry[] = [];
  readonly logger = (...[level, , fields]: LogLine): void => void this.entries.push({ ...fields, level });

  /** The entries with this code and these fields. A RegExp matches a field as a string. */
  all(code: string, fields: Readonly<Record<string, unknown>> = {}): LogEntry[] {
    const matches = (actual: unknown, expected: unknown): boolean =>
      expected instanceof RegExp ? expected.test(String(actual)) : isDeepStrictEqual(actual, expected);
    return this.entries.filter(
      (entry) => entry.code === code && Object.entries(fields).every(([name, value]) => matches(entry[name], value)),
    );
  }

  has(code: string, fields?: Readonly<Record<string, unknown>>): boolean {
    return this.all(code, fields).length > 0;
  }

  readonly describe = (): string => this.entries.map((entry) => JSON.stringify(entry)).join('\n');
}

export function reasonCodes(quorate: Quorate): string[] {
  return quorate.health().waits.map(({ code }) => code);
}

/** For the reasons that the store writes itself, which have no fields yet. */
export function reasonMessages(quorate: Quorate): string {
  return quorate
    .health()
    .waits.map(({ message }) => message)
    .join();
}
