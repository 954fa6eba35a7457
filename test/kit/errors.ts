/** Assertions on the code and the fields of an error. The wording is checked only in the snapshot of the tables. */
import assert from 'node:assert/strict';
import type { ErrorDetails, QuorateError } from '../../runtime/errors.ts';

/** A validator for `assert.throws` and `assert.rejects`. It ignores fields that are not listed in `details`. */
export function errorWith(code: string, details: ErrorDetails): (error: unknown) => true {
  return (error) => {
    const actual = error as Partial<QuorateError>;
    assert.equal(actual.code, code, String(error));
    for (const [name, expected] of Object.entries(details)) {
      const field = actual.details?.[name];
      if (expected instanceof RegExp) assert.match(String(field), expected);
      else assert.deepEqual({ [name]: field }, { [name]: expected });
    }
    return true;
  };
}

export function badarg(details: ErrorDetails): (error: unknown) => true {
  return errorWith('badarg', details);
}
