/** A reporter for Node's test runner. It writes the duration of each file as JSON, for run.ts. */
import type { TestEvent } from 'node:test/reporters';

/** The duration in seconds, by the source of the test file relative to test/. */
export type Durations = Record<string, number>;

function sourceOf(path: string): string {
  return path
    .replaceAll('\\', '/')
    .replace(/^(?:.*\/)?test\//, '')
    .replace(/\.js$/, '.ts');
}

export default async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const durations: Durations = {};
  for await (const { type, data } of events) {
    // The runner reports each file as a test that is named after the file.
    if (type === 'test:complete' && data.name.endsWith('.test.js')) {
      durations[sourceOf(data.name)] = data.details.duration_ms / 1000;
    }
  }
  yield JSON.stringify(durations);
}
