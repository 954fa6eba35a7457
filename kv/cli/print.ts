/** Keys, names and errors are other people's texts: none gets to a terminal with characters that it obeys. */
import { hasCode } from '../../runtime/errors.ts';
import { plainLines, plainText } from '../../runtime/plain-text.ts';

/** A reader that has had enough, as `head`, is no failure. */
export function print(text: string): void {
  const { stdout } = process;
  stdout.write(text, (error) => hasCode(error, 'EPIPE') && stdout.once('error', () => undefined));
}

export function printLines(lines: readonly string[]): void {
  print(lines.map((line) => `${plainText(line, Infinity)}\n`).join(''));
}

/** Those characters are written as JSON may write any. */
export function jsonLine(value: unknown): string {
  return `${plainText(JSON.stringify(value), Infinity)}\n`;
}

export function printJson(value: unknown): void {
  print(jsonLine(value));
}

/** What is no result. */
export function tell(text: string): void {
  process.stderr.write(`quorate: ${plainLines(text, Infinity)}\n`);
}
