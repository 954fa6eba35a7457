/** Replaces text in a copy of a compiled module. Negative controls use this to disable a rule. */
import { readFileSync, writeFileSync } from 'node:fs';

/**
 * Replaces text in a file. The text must occur exactly once, so that a change to the library cannot silently turn a
 * control into a no-op.
 */
export function replaceOnce(path: string, from: string, to: string): void {
  const parts = readFileSync(path, 'utf8').split(from);
  if (parts.length !== 2) {
    throw new Error(
      `The text to replace occurs ${parts.length - 1} times in ${path}, but must occur once. Update the patch: ${from}`,
    );
  }
  writeFileSync(path, parts.join(to));
}
