/** A deadline that is missed on a busy machine gets a second chance (`npm test -- --again`). A lost write gets none. */
import assert from 'node:assert/strict';
import { inspect } from 'node:util';

export const UNSAFE = 'a promise of safety is broken';

/** For what must not happen however slow the machine is. */
export function assertSafe(violations: readonly unknown[], story = ''): void {
  if (violations.length > 0) assert.fail(`${UNSAFE}: ${inspect(violations, { depth: 5 })}\n${story}`);
}
