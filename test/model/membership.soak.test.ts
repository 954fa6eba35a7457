/** Spin finds no lost value in the membership model, and finds one whenever a safety rule is switched off. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { search, skipWithoutSpin } from './spin.ts';

interface Scope {
  readonly about: string;
  readonly definitions: string;
  /** The rules whose absence loses a value in this scope. membership.pml defines the names. */
  readonly needs: readonly string[];
}

const SCOPES: readonly Scope[] = [
  {
    about: 'a member is replaced',
    definitions: 'FIRST=REPLACE BALLOTS=3',
    needs: ['TABLE_OUTLIVES_BUCKET', 'SEAL', 'EVERY_BUCKET', 'ENOUGH_SOURCES'],
  },
  { about: 'two members are replaced', definitions: 'FIRST=REPLACE SECOND=REPLACE', needs: ['COMPLETE_SOURCES'] },
  { about: 'a member is added and one is removed', definitions: 'FIRST=ADD SECOND=REMOVE', needs: [] },
  {
    about: 'a vacant vote is added and a member is removed',
    definitions: 'FIRST=ADD_VACANCY SECOND=REMOVE',
    needs: [],
  },
  {
    about: 'one of three members is removed',
    definitions: 'FIRST=REMOVE BALLOTS=3',
    needs: ['NO_FAST_VALUE', 'NO_PURGE'],
  },
  { about: 'one of five members is removed', definitions: 'SIZE=5 FIRST=REMOVE', needs: ['NO_LATE_ACCEPT'] },
  { about: 'two members are removed', definitions: 'FIRST=REMOVE SECOND=REMOVE', needs: ['STOP_AT_NEXT_STEP'] },
  { about: 'a member is removed and one is replaced', definitions: 'FIRST=REMOVE SECOND=REPLACE', needs: ['RESYNC'] },
  {
    about: 'a member loses its tables and replaces itself',
    definitions: 'FIRST=REPLACE_ITSELF LOSSES=1 BALLOTS=3',
    needs: ['LOSE_ALL_TABLES', 'LOST_EPOCH'],
  },
  {
    about: 'a member loses its tables during a replacement',
    definitions: 'FIRST=REPLACE SECOND=REPLACE_ITSELF LOSSES=1',
    needs: [],
  },
  {
    about: 'a member loses its tables during a removal',
    definitions: 'FIRST=REMOVE SECOND=REPLACE_ITSELF LOSSES=1',
    needs: [],
  },
];

describe('the membership model', { skip: skipWithoutSpin() }, () => {
  for (const { about, definitions, needs } of SCOPES) {
    it(`loses no value when ${about}`, async () => {
      const { errors, states, trail } = await search('membership.pml', definitions, '-O1');
      assert.equal(errors, 0, trail);
      assert.ok(states > 50_000, `the search is too small to be meaningful: ${states} states`);
    });

    for (const rule of needs) {
      it(`loses a value without ${rule} when ${about}`, async () => {
        const { errors, trail } = await search('membership.pml', `${definitions} OFF=${rule}`, '-O1');
        assert.equal(errors, 1);
        assert.match(trail, /accepts ballot [^]*assertion violated/);
      });
    }
  }
});
