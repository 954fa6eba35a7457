/** Spin searches every state of the redo log model. The model is safe, and it fails when any one rule is disabled. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { search, skipWithoutSpin } from './spin.ts';

type Case = readonly [description: string, definitions: string];

const SCOPES: readonly Case[] = [
  ['three hosts share two logs', 'HOSTS=3 LOGS=2 PARTS=2'],
  ['three hosts go around the ring twice', 'HOSTS=3 ENTRIES=4'],
  ['commits change two rows', 'ROWS=2 PARTS=2 ENTRIES=4'],
  ['the ring has three slots', 'SLOTS=3 ENTRIES=5 PARTS=2'],
  ['a reader runs while the shard moves', 'LOGS=2 READERS=1 PARTS=2'],
  ['a reader runs during two takeovers', 'HOSTS=3 READERS=1 ENTRIES=2'],
];

const FORMER_OWNER_COMMITS: readonly Case[] = [
  ['a host claims a header that has a higher epoch', 'OFF=EPOCH_CHECK HOSTS=3'],
  ['the next slot is not sealed', 'OFF=SEAL'],
  ['a host learns the version of a slot after it has opened the log', 'OFF=KNOWN_VERSION'],
  ['entries of different hosts can have the same bytes', 'OFF=ENTRY_EPOCH'],
];

const WRONG_ROW: readonly Case[] = [
  ['the header is not checked again after the seal', 'OFF=SECOND_CHECK HOSTS=3'],
  ['a slot is reused before the header has passed its entry', 'OFF=RING_SPACE'],
  ['an incomplete commit counts', 'OFF=LAST_MARK PARTS=2'],
  ['a new owner commits before the header has passed an abandoned commit', 'OFF=CATCH_UP ROWS=2 PARTS=2'],
  ['a full ring is sealed', 'OFF=FULL_RING ROWS=2'],
  ['a paused host seals a slot that its successor has used again', 'OFF=LATER_ENTRY'],
  ['a slot is emptied before its entry is applied', 'OFF=EMPTY_APPLIED'],
  ['the header passes the first entry of a commit in progress', 'OFF=KEEP_PARTS ROWS=2 PARTS=2'],
  ['the version of a row is learned after its batch was announced', 'OFF=VERSION_FIRST'],
  ['the header passes an entry before its batch is confirmed', 'OFF=CONFIRM_FIRST'],
  ['a creation takes effect after its host has written the row again', 'OFF=NO_REPEAT'],
  ['the batch of a former host is not voided', 'OFF=VOID'],
  ['a second takeover drops the voided stamps of the header', 'OFF=KEEP_VOIDED HOSTS=3'],
  ['voided stamps are published after the rows are applied', 'OFF=PUBLISH_FIRST'],
  ['an inherited row that already has its value is not rewritten', 'OFF=REWRITE'],
  ['the shard is released before everything is applied', 'OFF=APPLY_FIRST'],
  ['a former host changes the map', 'OFF=HOST_CHECK'],
];

const WRONG_READ: readonly Case[] = [
  ['the reader reads the header only before the slots', 'OFF=HEADER_AFTER READERS=1'],
  ['the reader reads the header only after the slots', 'OFF=HEADER_BEFORE READERS=1'],
  ['the reader does not check that the map is unchanged', 'OFF=MAP_CHECK READERS=1'],
];

const REACHED: readonly Case[] = [
  ['a slot is reused', 'REACH=WRAPPED'],
  ['a slot is emptied', 'REACH=EMPTIED'],
  ['a host finds the ring full', 'REACH=UNSEALED'],
  ['a former host creates a row that has been deleted', 'REACH=LATE_CREATION'],
  ['an abandoned commit is skipped', 'REACH=DROPPED_PART PARTS=2'],
  ['the host of another log changes a row', 'REACH=MOVED LOGS=2'],
  ['a host acquires the shard again after it has released it', 'REACH=REACQUIRED'],
  ['the reader gets a row from a reused slot', 'REACH=READ_FROM_LOG READERS=1'],
];

function itFinds(title: string, cases: readonly Case[], assertion: RegExp): void {
  for (const [description, definitions] of cases) {
    it(`${title} ${description}`, async () => {
      const { errors, trail } = await search('shards.pml', definitions, '-O0');
      assert.equal(errors, 1);
      assert.match(/text of failed assertion: (.*)/.exec(trail)?.[1] ?? trail, assertion);
    });
  }
}

describe('the model of the redo log', { skip: skipWithoutSpin() }, () => {
  for (const [description, definitions] of SCOPES) {
    it(`fences former owners and keeps every commit when ${description}`, async () => {
      const { errors, states, trail } = await search('shards.pml', definitions, '-O1');
      assert.equal(errors, 0, trail);
      assert.ok(states > 100_000, `the search is too small to be meaningful: ${states} states`);
    });
  }

  itFinds('finds a write of a former owner if', FORMER_OWNER_COMMITS, /^assert\(\(openedBy/);
  itFinds('finds a wrong row if', WRONG_ROW, /^assert\(\(committed/);
  itFinds('finds a wrong read if', WRONG_READ, /^assert\(\(\(allowed/);
  itFinds('reaches a state in which', REACHED, /^assert\(\(\((\w+)!=\1\)/);
});
