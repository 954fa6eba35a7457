/**
 * Checks for free file descriptors before an `import()`. Node.js caches a failed import, so a temporary shortage would
 * otherwise become permanent.
 */
import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import { hasCode, messageOf, runtimeError } from '../errors.ts';
import { isOutOfHandles } from '../transport/transport.ts';

/** A module and its imports are read concurrently, so a load needs several descriptors. */
const NEEDED = 4;

/** Call this before a dynamic import. @throws `system_limit` if too few file descriptors are free */
export function assertFreeHandles(operation: string): void {
  const handles: number[] = [];
  try {
    while (handles.length < NEEDED) handles.push(openSync(devNull, 'r'));
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (isOutOfHandles(code.toLowerCase())) throw runtimeError('too_many_open_files', { operation, why: code }, error);
  } finally {
    for (const handle of handles) closeSync(handle);
  }
}

/**
 * Converts a startup error that was caused by a lack of file descriptors to `system_limit`. It inspects the message,
 * because the original error does not cross threads.
 */
export function asSystemLimit(error: unknown): unknown {
  const isOfPart = ['thread_ended', 'module_failed', 'listen_failed', 'epmd_unreachable'].some((code) =>
    hasCode(error, code),
  );
  if (!isOfPart || !/\bE[MN]FILE\b|too many open files/i.test(messageOf(error))) return error;
  return runtimeError('too_many_open_files', { operation: 'LocalNode.start', why: messageOf(error) }, error);
}
