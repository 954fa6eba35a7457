/**
 * Scripts within one configuration. They cover fast values, retries, erasing and purging. A to D are members, and other
 * letters are proposers. The letter of a proposer also stands for the value that it writes.
 */
import type { Script } from './script.ts';
import type { Stage } from './stage.ts';

/**
 * W puts a value, which all members accept in a fast round. Its owner exits, and all members accept the tombstone at
 * ballot (1, 2, W). The Forget request is sent but not delivered.
 */
function putAndErase(stage: Stage, members: string): void {
  stage.proposer('W');
  stage.put('W', true);
  stage.deliver('W', members, 'prepare');
  stage.erase('W', 'A', members);
  stage.round('W', members);
}

/** A new proposer reads the key from these members. */
function readFrom(stage: Stage, name: string, members: string, clock = 60): void {
  stage.proposer(name, clock);
  stage.read(name);
  stage.round(name, members);
  stage.retry(name);
  stage.round(name, members);
}

/** All members accept the value of X, but their replies are lost. The value is then read, erased and purged. */
function applyAndPurge(stage: Stage, members: string): void {
  stage.proposer('X');
  stage.put('X', true);
  stage.deliverSilently('X', members, 'prepare');
  readFrom(stage, 'V', members, 4);
  stage.proposer('Y', 8);
  stage.erase('Y', 'A', members);
  stage.round('Y', members);
  stage.deliver('Y', members, 'purge');
  readFrom(stage, 'U', members, 20);
}

/** Each of these new proposers changes the key once. A repeated letter is a further change of the same proposer. */
function changeFromEach(stage: Stage, names: string): void {
  for (const [i, name] of [...names].entries()) {
    if (names.indexOf(name) === i) stage.proposer(name, 100 * (i + 1));
    stage.change(name);
    stage.round(name, 'ABC');
  }
}

/** X retries until it has an outcome, and a new proposer then reads the key. */
function retryAndRead(stage: Stage): void {
  for (let i = 0; i < 3; i++) {
    stage.retry('X');
    stage.round('X', 'ABC');
  }
  readFrom(stage, 'Z', 'ABC', 10_000);
}

export const ROUND_SCRIPTS: readonly Script[] = [
  {
    control: 'change-offers-at-prepare',
    story: 'X applies its change to the value of W at A, but the fast cell of X at B and C is chosen instead',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('W');
      stage.change('W');
      stage.deliver('W', 'AB', 'prepare');
      stage.deliver('W', 'A', 'accept');
      stage.proposer('X', 10);
      stage.create('X');
      stage.deliver('X', 'AB', 'prepare');
      stage.deliverSilently('X', 'C', 'prepare');
      readFrom(stage, 'V', 'BC', 20);
      retryAndRead(stage);
    },
  },
  {
    control: 'change-shares-round',
    story: 'the Prepare of X has the round of the fast cell of W, and X changes that cell',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('W', 1);
      stage.put('W');
      stage.deliver('W', 'ABC', 'prepare');
      stage.proposer('X');
      stage.create('X');
      stage.round('X', 'ABC');
    },
  },
  {
    control: 'fast-cell-below-floor',
    story: 'the fast cell of X has the round of a purged tombstone, and its Prepare has the next one',
    members: 'ABC',
    steps: (stage) => {
      putAndErase(stage, 'ABC');
      stage.deliver('W', 'ABC', 'purge');
      stage.proposer('X', 1);
      stage.create('X');
      stage.round('X', 'ABC');
    },
  },
  {
    control: 'fast-promises-less',
    story: 'W erases the fast cell of X below the ballot with which X then skips its Prepare',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X');
      stage.create('X', true);
      stage.deliver('X', 'ABC', 'prepare');
      stage.proposer('W', 1);
      stage.erase('W', 'A', 'ABC');
      stage.round('W', 'ABC');
      stage.change('X');
      stage.round('X', 'ABC');
    },
  },
  {
    control: 'any-holder-rules-out-purge',
    story: 'the value of X is erased and purged, and W creates the key again before X retries',
    members: 'ABC',
    steps: (stage) => {
      applyAndPurge(stage, 'ABC');
      stage.proposer('W', 30);
      stage.put('W', true);
      stage.deliver('W', 'ABC', 'prepare');
      stage.erase('W', 'A', 'ABC');
      stage.round('W', 'ABC');
      retryAndRead(stage);
    },
  },
  {
    control: 'fast-by-three-quarters',
    story: 'A, B and C purge the tombstone and accept X in a fast round; the classic tombstone at D dominates X',
    members: 'ABCD',
    steps: (stage) => {
      putAndErase(stage, 'ABCD');
      stage.deliver('W', 'ABC', 'purge');
      stage.proposer('X', 20);
      stage.put('X');
      stage.deliver('X', 'ABC', 'prepare');
      stage.runTimers('X');
      stage.round('X', 'ABC');
      readFrom(stage, 'Z', 'BCD');
    },
  },
  {
    control: 'put-finishes-by-read',
    story: 'X reads and returns the value of Y; Y is erased and purged; the delayed fast value of X then arrives',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X', 50);
      stage.put('X');
      stage.proposer('Y');
      stage.put('Y', true);
      stage.deliver('Y', 'ABC', 'prepare');
      stage.retry('X');
      stage.round('X', 'ABC');
      stage.proposer('W', 5);
      stage.erase('W', 'A', 'ABC');
      for (let i = 0; i < 2; i++) {
        stage.round('W', 'ABC');
        stage.retry('W');
      }
      stage.deliver('W', 'ABC', 'purge');
      stage.deliver('X', 'ABC', 'prepare', 0);
      readFrom(stage, 'Z', 'ABC');
    },
  },
  {
    control: 'next-by-one-ack',
    story: 'only A accepts X and promises its next ballot; Z is chosen at B and C; the next change of X overwrites Z',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X', 19);
      stage.change('X');
      stage.deliver('X', 'AB', 'prepare');
      stage.deliver('X', 'A', 'accept');
      stage.proposer('Z', 19);
      stage.disconnect('Z', 'A');
      stage.put('Z');
      stage.round('Z', 'BC');
      stage.change('X');
      stage.deliver('X', 'BC', 'accept');
      readFrom(stage, 'Y', 'BC');
    },
  },
  {
    control: 'forgets-any-tombstone',
    story: 'an old Forget reaches the tombstone of the next incarnation at A and B; C still holds that incarnation',
    members: 'ABC',
    steps: (stage) => {
      putAndErase(stage, 'ABC');
      stage.deliver('W', 'ABC', 'purge');
      stage.proposer('X', 20);
      stage.disconnect('X', 'A');
      stage.put('X', true);
      stage.proposer('Y', 35);
      stage.round('X', 'BC');
      readFrom(stage, 'V', 'AB', 26);
      stage.erase('Y', 'A', 'AB');
      stage.round('Y', 'AB');
      stage.proposer('U', 40);
      stage.read('U');
      stage.deliver('U', 'AB', 'read');
      stage.deliver('W', 'AB', 'purge');
      readFrom(stage, 'Z', 'BC');
    },
  },
  {
    control: 'forgets-over-promise',
    story: 'A and B promise round 4 to X and purge the key; all accept Y in fast round 3; X then writes at round 4',
    members: 'ABC',
    steps: (stage) => {
      putAndErase(stage, 'ABC');
      stage.proposer('X', 3);
      stage.put('X');
      stage.deliver('X', 'AB', 'prepare');
      stage.deliver('W', 'ABC', 'purge');
      stage.proposer('Y', 2);
      stage.put('Y');
      stage.deliver('Y', 'ABC', 'prepare');
      stage.deliver('X', 'AB', 'accept');
      readFrom(stage, 'Z', 'AB');
    },
  },
  {
    control: 'fast-in-retries',
    story: 'X is applied, read, erased and purged; all members then accept its retry in a fast round',
    members: 'ABC',
    steps: (stage) => {
      applyAndPurge(stage, 'ABC');
      for (let i = 0; i < 3; i++) {
        stage.retry('X');
        stage.deliver('X', 'ABC', 'prepare');
        stage.deliver('X', 'ABC', 'accept');
      }
      readFrom(stage, 'Z', 'ABC');
    },
  },
  {
    control: 'read-across-forgetting',
    story:
      'a read finds X at C, which missed the tombstone; all members then purge the key; the read finds nothing at A',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X');
      stage.disconnect('X', 'A');
      stage.put('X', true);
      stage.round('X', 'BC');
      stage.deliver('X', 'C', 'chosen');
      stage.proposer('Y', 10);
      readFrom(stage, 'V', 'AB', 4);
      stage.erase('Y', 'B', 'AB');
      stage.round('Y', 'AB');
      readFrom(stage, 'U', 'AB', 20);
      stage.proposer('Z', 40);
      stage.read('Z');
      stage.deliver('Z', 'C', 'read');
      stage.deliver('Y', 'C', 'accept');
      stage.deliver('Y', 'ABC', 'purge');
      stage.deliver('Z', 'A', 'read');
      stage.retry('Z');
      stage.round('Z', 'AB');
    },
  },
  {
    control: 'lifetimes-by-incarnation',
    story:
      'all members see the owner of X exit; Y gives the key a new owner; the erase for the first owner arrives late',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X');
      stage.put('X', true);
      stage.deliver('X', 'ABC', 'prepare');
      const life = stage.observe('A', 'ABC');
      stage.proposer('Y', 8);
      stage.touch('Y');
      stage.round('Y', 'ABC');
      stage.proposer('W', 20);
      stage.eraseAfter('W', life);
      stage.round('W', 'ABC');
      readFrom(stage, 'Z', 'ABC');
    },
  },
  {
    control: 'retry-answers-unsealed',
    story: 'only A accepts W and its extension by X; the retry of X finds nothing at B and C; a read of A revives both',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('W');
      stage.proposer('X', 10);
      stage.change('W');
      stage.deliver('W', 'AB', 'prepare');
      stage.deliver('W', 'A', 'accept');
      stage.extend('X');
      stage.deliver('X', 'AB', 'prepare');
      stage.deliver('X', 'A', 'accept');
      stage.retry('X');
      stage.round('X', 'BC');
      readFrom(stage, 'Z', 'AB');
    },
  },
  {
    control: 'shared-round',
    story: 'X puts at round 1, and Y changes the key at its own round 1: both writes have the same version',
    members: 'ABC',
    steps: (stage) => {
      for (const name of 'XY') stage.proposer(name);
      stage.put('X');
      stage.round('X', 'ABC');
      stage.change('Y');
      stage.round('Y', 'ABC');
      stage.retry('Y');
      stage.round('Y', 'ABC');
    },
  },
  {
    control: 'erase-on-one',
    story: 'only A sees the owner of X exit; W erases the key',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X');
      stage.put('X', true);
      stage.deliver('X', 'ABC', 'prepare');
      stage.proposer('W', 8);
      stage.erase('W', 'A', 'A');
      stage.round('W', 'ABC');
    },
  },
  {
    control: 'floor-unknown-to-retries',
    story: 'X is applied, read, erased and purged; its retry finds nothing and applies it again',
    members: 'ABC',
    steps: (stage) => {
      applyAndPurge(stage, 'ABC');
      retryAndRead(stage);
    },
  },
  {
    control: 'crowd-ignored',
    story: 'X is applied; 16 changes of 15 other proposers push it out of the history; its retry applies it again',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X');
      stage.change('X');
      stage.deliver('X', 'ABC', 'prepare');
      stage.deliverSilently('X', 'ABC', 'accept');
      changeFromEach(stage, 'abcdefghijklmnoo');
      retryAndRead(stage);
    },
  },
  {
    control: 'newer-dropped-first',
    story: 'X makes three changes; a full history drops the second and keeps the first; the second is applied again',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X');
      stage.change('X');
      stage.round('X', 'ABC');
      stage.change('X');
      stage.deliverSilently('X', 'ABC', 'accept');
      stage.change('X');
      stage.round('X', 'ABC');
      changeFromEach(stage, 'abcdefghijklmn');
      retryAndRead(stage);
    },
  },
  {
    control: null,
    story: 'X is applied, read, erased and purged; the only member refuses a duplicate of its Prepare; X then retries',
    members: 'A',
    steps: (stage) => {
      applyAndPurge(stage, 'A');
      stage.deliver('X', 'A', 'prepare', 0);
      for (let i = 0; i < 3; i++) {
        stage.retry('X');
        stage.round('X', 'A');
      }
      readFrom(stage, 'Z', 'A');
    },
  },
];
