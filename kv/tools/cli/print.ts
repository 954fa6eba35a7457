/** Keys, names and errors are other people's texts: none gets to a terminal with characters that it obeys. */
import { plainLines, plainText } from '../../../runtime/internal.ts';

export function printLines(lines: readonly string[]): void {
  process.stdout.write(lines.map((line) => `${plainText(line, Infinity)}\n`).join(''));
}

/** Those characters are written as JSON may write any. */
export function jsonLine(value: unknown): string {
  return `${plainText(JSON.stringify(value), Infinity)}\n`;
}

export function printJson(value: unknown): void {
  process.stdout.write(jsonLine(value));
}

/** What is no result. */
export function tell(text: string): void {
  process.stderr.write(`quorate: ${plainLines(text, Infinity)}\n`);
}
