/** An assertion on the results of the `PaxosKV` API that ignores their message text. */
import assert from 'node:assert/strict';

/** Asserts that the result has the expected fields. Other fields are ignored, unless `ok` differs. */
export function assertResult(actual: unknown, expected: object, message?: string): void {
  const given = actual as Readonly<Record<string, unknown>>;
  const isSame = given['ok'] === (expected as Readonly<Record<string, unknown>>)['ok'];
  const compared = isSame ? Object.fromEntries(Object.keys(expected).map((name) => [name, given[name]])) : given;
  assert.deepEqual(compared, expected, message);
}
