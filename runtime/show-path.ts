/** For errors about the file of a secret: what was given as its path may be the secret itself. */
import { existsSync } from 'node:fs';
import { messageOf } from './errors.ts';

/** A path is known by its first folder, or by its ending. */
export function showPath(given: string): string {
  const first = /^\/*[^/\\]+/.exec(given)?.[0] ?? '';
  const isPath = existsSync(first) || /\.(?:pem|crt|key|txt)$/.test(given);
  return isPath ? given : '<not shown: it may be the secret>';
}

/** The message of an error about that file; those of the system quote the path. */
export function showFileError(error: unknown, given: string): string {
  return messageOf(error).replace(`'${given}'`, () => `'${showPath(given)}'`);
}
