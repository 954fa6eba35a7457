/**
 * Message tables. Each layer declares the fields of its codes in an interface and their levels and texts in a table, so
 * a call site passes only `{ code, ...fields }` and the compiler checks the fields.
 */

/** The severity of a log line. */
export type LogLevel = 'info' | 'warn' | 'error';

interface Entry<Fields> {
  readonly level: LogLevel;
  readonly text: (fields: Fields) => string;
}

/** `Fields` maps each code to the type of its fields. */
export type LogTable<Fields> = { readonly [Code in keyof Fields]: Entry<Fields[Code]> };

/** A code together with its fields. */
export type EventOf<Fields> = {
  [Code in keyof Fields]: { readonly code: Code } & Readonly<Fields[Code]>;
}[keyof Fields];

export const info = <Fields>(text: (fields: Fields) => string): Entry<Fields> => ({ level: 'info', text });
export const warn = <Fields>(text: (fields: Fields) => string): Entry<Fields> => ({ level: 'warn', text });
export const error = <Fields>(text: (fields: Fields) => string): Entry<Fields> => ({ level: 'error', text });

export function logTextOf<Fields>(table: LogTable<Fields>, event: EventOf<Fields>): string {
  return table[event.code].text(event as Fields[keyof Fields]);
}
