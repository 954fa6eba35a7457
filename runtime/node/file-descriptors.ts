/**
 * Checks for free file descriptors before an `import()`. Node.js caches a failed import, so a temporary shortage would
 * otherwise become permanent.
 */
import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import { hasCode, messageOf, runtimeError } from '../errors.ts';
import { isOutOfDescriptors } from '../transport/transport.ts';

/** A module and its imports are read concurrently, so a load needs several descriptors. */
const NEEDED = 4;

/** Call this before a dynamic import. @throws `system_limit` if too few file descriptors are free */
export function assertFreeDescriptors(operation: string): void {
  const descriptors: number[] = [];
  try {
    while (descriptors.length < NEEDED) descriptors.push(openSync(devNull, 'r'));
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (isOutOfDescriptors(code.toLowerCase()))
      throw runtimeError('too_many_open_files', { operation, why: code }, error);
  } finally {
    for (const descriptor of descriptors) closeSync(descriptor);
  }
}

/**
 * Converts a startup error that was caused by a lack of file descriptors to `system_limit`. It inspects the message,
 * because the original error does not cross threads.
 */
export function asSystemLimit(error: unknown): unknown {
  const isComponentError = ['thread_ended', 'module_failed', 'listen_failed', 'epmd_unreachable'].some((code) =>
    hasCode(error, code),
  );
  if (!isComponentError || !/\bE[MN]FILE\b|too many open files/i.test(messageOf(error))) return error;
  return runtimeError('too_many_open_files', { operation: 'LocalNode.start', why: messageOf(error) }, error);
}
