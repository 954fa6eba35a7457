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

/** Prints a progress or error message to stderr. */
export function printNotice(text: string): void {
  process.stderr.write(`quorate: ${plainLines(text, Infinity)}\n`);
}
