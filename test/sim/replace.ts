/** Replaces text in a copy of a compiled module. Negative controls use this to disable a rule. */
import { readFileSync, writeFileSync } from 'node:fs';

/**
 * Returns the source of the file at `path` with some text replaced. The text must occur exactly once, so that a change
 * to the library cannot silently turn a control into a no-op.
 */
export function replacedOnce(path: string, source: string, from: string, to: string): string {
  const parts = source.split(from);
  if (parts.length !== 2) {
    throw new Error(
      `The text to replace occurs ${parts.length - 1} times in ${path}, but must occur once. Update the patch: ${from}`,
    );
  }
  return parts.join(to);
}

export function replaceOnce(path: string, from: string, to: string): void {
  writeFileSync(path, replacedOnce(path, readFileSync(path, 'utf8'), from, to));
}
