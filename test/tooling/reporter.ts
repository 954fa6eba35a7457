/** A reporter for Node's test runner. It writes the failures and the duration of each file as JSON, for run.ts. */
import type { TestEvent } from 'node:test/reporters';
import { hasCode } from '../../runtime/errors.ts';
import { DEADLINE_EXCEEDED } from '../kit/wait.ts';
import type { Failure } from './retries.ts';

export interface Report {
  readonly failures: Failure[];
  /** By the source of the test file, relative to test/. */
  readonly seconds: Record<string, number>;
}

/** Node names the source file where it has a source map, and the compiled file otherwise. */
export function sourceOf(path: string): string {
  return path
    .replaceAll('\\', '/')
    .replace(/^(?:.*\/)?test\//, '')
    .replace(/\.js$/, '.ts');
}

export default async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const { failures, seconds }: Report = { failures: [], seconds: {} };
  for await (const { type, data } of events) {
    // The runner reports each file as a test that is named after the file.
    if (type === 'test:complete' && data.name.endsWith('.test.js')) {
      seconds[sourceOf(data.name)] = data.details.duration_ms / 1000;
    }
    if (type !== 'test:fail') continue;
    const { failureType, cause } = data.details.error as { failureType?: string; cause?: unknown };
    // The subtest that failed has an event of its own.
    if (failureType === 'subtestsFailed') continue;
    const isTimeout = failureType === 'testTimeoutFailure' || hasCode(cause, DEADLINE_EXCEEDED);
    failures.push({ file: sourceOf(data.file ?? data.name), test: data.name, isTimeout });
  }
  yield JSON.stringify({ failures, seconds });
}
