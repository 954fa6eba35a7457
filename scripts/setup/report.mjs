/** Output, errors and file reading for the setup scripts. */
import { readFileSync } from 'node:fs';

/** An error that is printed as one line, without a stack trace. */
export class SetUpError extends Error {
  isSetUpError = true;
}

/** Writes to stderr, because stdout belongs to the script that runs afterward. */
export function say(line) {
  process.stderr.write(`quorate: ${line}\n`);
}

export function readIfThere(file) {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  }
}
