/** Spin finds no error in the model of the register protocol, and finds one whenever a rule is disabled. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { search, skipWithoutSpin } from './spin.ts';

/**
 * Each scope defines the operations of two proposers, their number of attempts, and whether the configuration changes.
 */
const SCOPES: readonly (readonly [about: string, definitions: string])[] = [
  ['two puts compete', 'FIRST=PUT SECOND=PUT'],
  ['a key is erased, purged and read', 'FIRST=PUT SECOND=ERASE,READ'],
  ['a key is erased, purged and put again', 'FIRST=PUT SECOND=ERASE,PUT'],
  ['two reads overlap with a put', 'FIRST=PUT SECOND=READ,READ'],
  ['a put and a read run while the configuration changes', 'CHANGE=1 FIRST=PUT SECOND=READ ATTEMPTS=2'],
  ['a key is erased and purged while the configuration changes', 'CHANGE=1 FIRST=PUT SECOND=ERASE'],
  ['a change creates a key that is erased, purged and put again', 'EARLY=1 FIRST=PUT SECOND=ERASE,PUT'],
  ['a change creates a key after its purge', 'EARLY=1 FIRST=PUT SECOND=PUT,ERASE ATTEMPTS=4'],
  ['a change creates a key and deletes it without a Prepare', 'EARLY=1 FIRST=PUT,ERASE SECOND=READ,PUT'],
];

/** Each rule is listed with the scope that catches its absence. `OFF=306` disables rule 3.6. */
const CONTROLS: readonly (readonly [rule: string, definitions: string])[] = [
  ['an Accept below the promise is refused', 'OFF=304 SECOND=PUT'],
  ['a classic acceptance dominates a fast one', 'OFF=306 SECOND=PUT'],
  ['requests of another epoch are refused', 'OFF=301 CHANGE=1 SECOND=READ ATTEMPTS=2'],
  ['a fast value needs all members', 'OFF=307 SECOND=PUT'],
  ['an inherited acceptance does not count', 'OFF=308 CHANGE=1 SECOND=READ ATTEMPTS=2'],
  ['only a first attempt offers a fast value', 'OFF=310'],
  ['a retry recognizes its own applied change', 'OFF=312'],
  ['a retry ends as unknown if the key was purged after its offer', 'OFF=313'],
  ['a fast cell is not below the low-water mark', 'OFF=303 EARLY=1 SECOND=PUT,ERASE'],
  ['only a member that holds the first offer rules out a purge', 'OFF=3131 EARLY=1 SECOND=ERASE,PUT ATTEMPTS=4'],
  [
    'a member that takes a fast cell promises the ballot of its Prepare',
    'OFF=316 EARLY=1 FIRST=PUT,ERASE SECOND=ERASE,PUT',
  ],
  ['a read returns only a value that is known to be chosen', 'OFF=401 SECOND=READ,READ'],
  ['a read notices that the key was purged while it ran', 'OFF=402'],
  ['a key is purged only after all members have accepted the tombstone', 'OFF=601'],
  [
    'a tombstone is purged only if the member has promised nothing newer',
    'OFF=602 FIRST=PUT,PUT SECOND=ERASE,PUT ATTEMPTS=4',
  ],
  ['a purge raises the low-water mark', 'OFF=603'],
];

const REACHED: readonly (readonly [what: string, definitions: string])[] = [
  ['a fast value is chosen', 'REACH=FAST_CHOSEN'],
  ['a change skips its Prepare after a fast round', 'REACH=PREPARE_SKIPPED EARLY=1 FIRST=PUT,ERASE'],
  ['a key is purged', 'REACH=FORGOTTEN'],
  ['a purged key is put again', 'REACH=PUT_AGAIN SECOND=ERASE,PUT'],
  ['a read finds that a key was erased', 'REACH=READ_AFTER_ERASE'],
  ['the new member completes a quorum', 'REACH=JOINER_DECIDES CHANGE=1 SECOND=READ ATTEMPTS=2'],
];

describe('the model of the register protocol', { skip: skipWithoutSpin() }, () => {
  for (const [about, definitions] of SCOPES) {
    it(`has no error in any state when ${about}`, async () => {
      const { errors, states, trail } = await search('register.pml', definitions, '-O2');
      assert.equal(errors, 0, trail);
      assert.ok(states > 100_000, `the search is too small to be meaningful: ${states} states`);
    });
  }

  for (const [rule, definitions] of CONTROLS) {
    it(`finds an error without the rule: ${rule}`, async () => {
      const { errors, trail } = await search('register.pml', definitions);
      assert.equal(errors, 1);
      assert.match(trail, /proposer \d attempts [^]*assertion violated/);
    });
  }

  for (const [what, definitions] of REACHED) {
    it(`reaches a state in which ${what}`, async () => {
      const { errors, trail } = await search('register.pml', definitions);
      assert.equal(errors, 1);
      assert.match(trail, /assert\(\(?\d+!=\d+\)?\)/);
    });
  }
});
