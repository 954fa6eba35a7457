/** Redacts paths in errors about secret files. A user may have passed the secret itself where its path was expected. */
import { existsSync } from 'node:fs';
import { messageOf } from './errors.ts';

/** Returns the value only if it looks like a path: its first segment exists, or it has a known file extension. */
export function showPath(given: string): string {
  const first = /^\/*[^/\\]+/.exec(given)?.[0] ?? '';
  const isPath = existsSync(first) || /\.(?:pem|crt|key|txt)$/.test(given);
  return isPath ? given : '<not shown: it may be a secret>';
}

/** Returns the message of a file system error, with the quoted path redacted if necessary. */
export function showFileError(error: unknown, given: string): string {
  return messageOf(error).replace(`'${given}'`, () => `'${showPath(given)}'`);
}
