/** A reporter for Node's test runner: the files in which something failed, one per line, and `UNSAFE` for that. */
import type { TestEvent } from 'node:test/reporters';
import { UNSAFE } from '../kit/safety.ts';

export default async function* failedFiles(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const seen = new Set<string>();
  for await (const { type, data } of events) {
    if (type !== 'test:fail') continue;
    if (data.details.error.message.includes(UNSAFE)) yield `${UNSAFE}\n`;
    // A file that ended or hung as a whole is reported as a test that has its name.
    const file = data.file ?? data.name;
    if (!seen.has(file)) yield `${file}\n`;
    seen.add(file);
  }
}
