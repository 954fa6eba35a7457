/**
 * Checks for free file descriptors before an `import()`. Node.js caches a failed import, so a temporary shortage would
 * otherwise become permanent.
 */
import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import { hasCode, messageOf, runtimeError } from '../errors.ts';
import { isOutOfHandles } from '../transport/transport.ts';

/** A module and those that it imports are read side by side. */
const NEEDED = 4;

/** Before a module is loaded late. Throws `system_limit`. */
export function assertFreeHandles(what: string): void {
  const handles: number[] = [];
  try {
    while (handles.length < NEEDED) handles.push(openSync(devNull, 'r'));
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (isOutOfHandles(code.toLowerCase()))
      throw runtimeError('too_many_open_files', { operation: what, why: code }, error);
  } finally {
    for (const handle of handles) closeSync(handle);
  }
}

/** Of a start: a part that found no handle is not at fault. Only their texts come from other threads. */
export function asSystemLimit(error: unknown): unknown {
  const isOfPart = ['thread_ended', 'module_failed', 'listen_failed', 'epmd_unreachable'].some((code) =>
    hasCode(error, code),
  );
  if (!isOfPart || !/\bE[MN]FILE\b|too many open files/i.test(messageOf(error))) return error;
  return runtimeError('too_many_open_files', { operation: 'LocalNode.start', why: messageOf(error) }, error);
}
