/**
 * Output of the CLI. Keys, names and error messages are untrusted, so terminal control characters are always escaped.
 */
import { plainLines, plainText } from '../../../runtime/internal.ts';

export function printLines(lines: readonly string[]): void {
  process.stdout.write(lines.map((line) => `${plainText(line, Infinity)}\n`).join(''));
}

/** Control characters become `\uXXXX` escapes, so the line is still valid JSON. */
export function jsonLine(value: unknown): string {
  return `${plainText(JSON.stringify(value), Infinity)}\n`;
}

export function printJson(value: unknown): void {
  process.stdout.write(jsonLine(value));
}

/** Prints a listing of any length with bounded memory, until its reader has gone. Resolves to the number of items. */
export async function printEach<T>(
  items: AsyncIterable<T> | Iterable<T>,
  limit: number,
  lineOf: (item: T) => string,
): Promise<number> {
  let count = 0;
  for await (const item of items) {
    const line = `${plainText(lineOf(item), Infinity)}\n`;
    const error = await new Promise((resolve) => process.stdout.write(line, resolve));
    if (++count === limit || error) break;
  }
  return count;
}

/** Prints a progress or error message to stderr. It may repeat an argument, so the logins in URLs are left out. */
export function printNotice(text: string): void {
  process.stderr.write(`quorate: ${plainLines(text.replace(/(?<=:\/\/)\S*@/g, '***@'), Infinity)}\n`);
}
