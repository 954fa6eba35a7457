/** For errors about the file of a secret: what was given as its path may be the secret itself. */
import { existsSync } from 'node:fs';

/** A path is known by its first folder, or by its ending. */
export function showPath(given: string): string {
  const first = /^\/*[^/\\]+/.exec(given)?.[0] ?? '';
  const isPath = existsSync(first) || /\.(?:pem|crt|key|txt)$/.test(given);
  return isPath ? given : '<not shown: it may be the secret>';
}
