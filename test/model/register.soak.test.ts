/**
 * The model of the register protocol, searched by Spin: no state of it fails, and with a rule switched off one does.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { search, skipWithoutSpin } from './spin.ts';

/** What two proposers do while the configuration may change, and in how many attempts. All states are searched. */
const SCOPES: readonly (readonly [about: string, definitions: string])[] = [
  ['two puts duel', 'FIRST=PUT SECOND=PUT'],
  ['a key is erased, forgotten and read', 'FIRST=PUT SECOND=ERASE,READ'],
  ['a key is erased, forgotten and put again', 'FIRST=PUT SECOND=ERASE,PUT'],
  ['two reads while a put goes on', 'FIRST=PUT SECOND=READ,READ'],
  ['a put and a read while the configuration changes', 'CHANGE=1 FIRST=PUT SECOND=READ ATTEMPTS=2'],
  ['a key is erased and forgotten while the configuration changes', 'CHANGE=1 FIRST=PUT SECOND=ERASE'],
];

/** Each with the scope in which it is caught. The number is that of the rule: 3.6 is 306. */
const CONTROLS: readonly (readonly [rule: string, definitions: string])[] = [
  ['an Accept below the promise is refused', 'OFF=304 SECOND=PUT'],
  ['a classic acceptance goes before fast ones', 'OFF=306 SECOND=PUT'],
  ['requests of another epoch are refused', 'OFF=301 CHANGE=1 SECOND=READ ATTEMPTS=2'],
  ['a fast value is chosen by all members only', 'OFF=307 SECOND=PUT'],
  ['an inherited acceptance does not count', 'OFF=308 CHANGE=1 SECOND=READ ATTEMPTS=2'],
  ['only a first attempt offers a fast value', 'OFF=310'],
  ['a retry recognizes what it has applied', 'OFF=312'],
  ['a retry does not know what was forgotten', 'OFF=313'],
  ['a read answers only what is known to be chosen', 'OFF=401 SECOND=READ,READ'],
  ['a read notices that a key was forgotten meanwhile', 'OFF=402'],
  ['a key is forgotten when all have the tombstone', 'OFF=601'],
  ['a key is not forgotten over a newer promise', 'OFF=602 FIRST=PUT,PUT SECOND=ERASE,PUT ATTEMPTS=4'],
  ['a floor remains of what was forgotten', 'OFF=603'],
];

const REACHED: readonly (readonly [what: string, definitions: string])[] = [
  ['a fast value is chosen', 'REACH=FAST_CHOSEN'],
  ['a key is forgotten', 'REACH=FORGOTTEN'],
  ['a forgotten key is put again', 'REACH=PUT_AGAIN SECOND=ERASE,PUT'],
  ['a read finds that a key was erased', 'REACH=READ_AFTER_ERASE'],
  ['the member that joined makes a quorum', 'REACH=JOINER_DECIDES CHANGE=1 SECOND=READ ATTEMPTS=2'],
];

describe('the model of the register protocol', { skip: skipWithoutSpin() }, () => {
  for (const [about, definitions] of SCOPES) {
    it(`has no error in any state when ${about}`, async () => {
      const { errors, states, trail } = await search('register.pml', definitions, '-O2');
      assert.equal(errors, 0, trail);
      assert.ok(states > 100_000, `only ${states} states`);
    });
  }

  for (const [rule, definitions] of CONTROLS) {
    it(`fails when this is off: ${rule}`, async () => {
      const { errors, trail } = await search('register.pml', definitions);
      assert.equal(errors, 1);
      assert.match(trail, /proposer \d attempts [^]*assertion violated/);
    });
  }

  for (const [what, definitions] of REACHED) {
    it(`gets to where ${what}`, async () => {
      const { errors, trail } = await search('register.pml', definitions);
      assert.equal(errors, 1);
      assert.match(trail, /assert\(\(?\d+!=\d+\)?\)/);
    });
  }
});
