/** Scripts that span several epochs. They cover the sources of a state transfer, and old and inherited acceptances. */
import { memberOf } from './stage.ts';
import type { Script } from './script.ts';
import type { Stage } from './stage.ts';

/** Starts a classic put whose Prepare reaches only `members` and whose Accept reaches only `accepting`. */
function putClassic(stage: Stage, name: string, members: string, accepting: string, clock = 0): void {
  stage.proposer(name, clock);
  stage.disconnect(name, 'ABCDE'.replaceAll(new RegExp(`[${members}]`, 'g'), ''));
  stage.put(name);
  stage.deliver(name, members, 'prepare');
  stage.deliver(name, accepting, 'accept');
}

function readFrom(stage: Stage, name: string, members: string, clock = 200): void {
  stage.proposer(name, clock);
  stage.read(name);
  stage.round(name, members);
  stage.retry(name);
  stage.round(name, members);
}

/** Erases the key at all members. Only the members in `purging` receive the request to purge it. */
function purge(stage: Stage, name: string, purging: string, clock: number): void {
  const others = stage.newest.members.map(({ id }) => id).filter((id) => !purging.includes(id));
  const all = purging + others.join('');
  stage.proposer(name, clock);
  stage.erase(name, purging.charAt(0), all);
  stage.round(name, all);
  stage.deliver(name, purging, 'purge');
}

function replace(stage: Stage, leaving: string, joining: string): void {
  stage.decide({ kind: 'replace', id: leaving, member: memberOf(joining) });
}

/** X puts the key at round 101, and all members purge it. */
function putAndPurge(stage: Stage): void {
  stage.proposer('X', 100);
  stage.put('X', true);
  stage.round('X', 'ABC');
  purge(stage, 'W', 'ABC', 110);
}

/** Moves to an epoch with the same members, none of which needs a state transfer. */
function nextEpoch(stage: Stage): void {
  stage.decide({ kind: 'destroy', bucket: 'another' });
  stage.adopt('ABC');
}

/** A new proposer writes the key. Its first attempt has the round of `clock` plus one. */
function writeFrom(stage: Stage, kind: 'put' | 'change', clock = 0): void {
  stage.proposer('Y', clock);
  stage[kind]('Y');
  stage.round('Y', 'ABC');
  stage.retry('Y');
  stage.round('Y', 'ABC');
}

/** X is chosen and read, but its replies are lost. X retries after the cluster has restarted empty. */
function retryAfterRestart(stage: Stage, clock: number): void {
  stage.proposer('X', clock);
  stage.put('X');
  stage.deliverSilently('X', 'ABC', 'prepare');
  readFrom(stage, 'V', 'ABC');
  stage.restartEmpty();
  stage.learnConfig('X');
  stage.round('X', 'ABC');
  readFrom(stage, 'Z', 'ABC');
}

export const EPOCH_SCRIPTS: readonly Script[] = [
  {
    control: 'restart-forgets-retries',
    story: 'X is applied and read; the cluster restarts empty; the retry of X applies it again',
    members: 'ABC',
    steps: (stage) => retryAfterRestart(stage, 0),
  },
  {
    control: 'floor-by-round',
    story: 'X is applied at round 101; the cluster restarts empty, which raises no round; the retry applies X again',
    members: 'ABC',
    steps: (stage) => retryAfterRestart(stage, 100),
  },
  {
    control: 'round-below-acceptance',
    story: 'X is chosen at round 101; a new proposer changes the key at round 1 of the next epoch',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AB', 'AB', 100);
      nextEpoch(stage);
      writeFrom(stage, 'change');
    },
  },
  {
    control: 'round-below-floor',
    story: 'X is chosen at round 101 and purged; a new proposer puts the key at round 1 of the next epoch',
    members: 'ABC',
    steps: (stage) => {
      putAndPurge(stage);
      nextEpoch(stage);
      writeFrom(stage, 'put');
    },
  },
  {
    control: 'round-below-floor-before',
    story: 'X is purged, and V leaves promises on the key; a new proposer puts it at round 1 of the next epoch',
    members: 'ABC',
    steps: (stage) => {
      putAndPurge(stage);
      stage.proposer('V', 120);
      stage.extend('V');
      stage.round('V', 'ABC');
      nextEpoch(stage);
      writeFrom(stage, 'put');
    },
  },
  {
    control: 'floor-round-decreases',
    story: 'X is purged at round 111; another key is purged at round 3 of the next epoch; Y puts the key at round 11',
    members: 'ABC',
    steps: (stage) => {
      putAndPurge(stage);
      nextEpoch(stage);
      stage.purgeOtherKey('ABC', 3);
      writeFrom(stage, 'put', 10);
    },
  },
  {
    control: 'inherited-unpromised',
    story: 'D inherits X from A before its Accept arrives; Z is chosen at B and D; the next change of X overwrites Z',
    members: 'ABC',
    steps: (stage) => {
      replace(stage, 'C', 'D');
      stage.adopt('ABD');
      stage.proposer('X', 19);
      stage.proposer('Z', 20);
      stage.change('X');
      for (let i = 0; i < 2; i++) stage.read('X'); // This moves the next ballot of X some rounds ahead.
      stage.deliver('X', 'AB', 'prepare');
      stage.deliver('X', 'A', 'accept');
      stage.transfer('D', 'AB');
      stage.deliver('X', 'D', 'accept');
      stage.disconnect('Z', 'A');
      stage.change('Z');
      stage.round('Z', 'BD');
      stage.change('X');
      stage.round('X', 'ABD');
      readFrom(stage, 'Y', 'BD');
    },
  },
  {
    control: 'inherited-counts',
    story:
      'only B accepts X, and only C accepts the higher Y; D inherits X; a read sees X at B and D; the next read sees Y',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AB', 'B');
      putClassic(stage, 'Y', 'AC', 'C', 5);
      replace(stage, 'A', 'D');
      stage.transfer('D', 'AB');
      stage.proposer('W', 100);
      stage.read('W');
      stage.round('W', 'BD');
      stage.retry('W');
      stage.round('W', 'BD');
      stage.adopt('C');
      readFrom(stage, 'Z', 'CD');
    },
  },
  {
    control: 'round-leads-ballot',
    story: 'A holds a cell of the old epoch with a high round; a cell with a low round is chosen in the new epoch',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AC', 'A', 100);
      replace(stage, 'C', 'D');
      stage.adopt('ABD');
      stage.transfer('D', 'BC');
      stage.proposer('Y');
      stage.disconnect('Y', 'AC');
      stage.put('Y');
      stage.round('Y', 'D');
      stage.round('Y', 'BD');
      stage.retry('Y');
      stage.round('Y', 'BD');
      readFrom(stage, 'Z', 'AB');
    },
  },
  {
    control: 'no-resync',
    story: 'X is chosen at A and B; A and then B are removed; only C remains, which missed X',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AB', 'AB');
      stage.decide({ kind: 'remove', id: 'A' });
      stage.transfer('C', 'CB');
      stage.decide({ kind: 'remove', id: 'B' });
      stage.adopt('C');
      readFrom(stage, 'Z', 'C');
    },
  },
  {
    control: 'too-few-previous-sources',
    story: 'X is chosen at A and B; A is removed; C copies from itself alone, and D replaces B and copies from C',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AB', 'AB');
      stage.decide({ kind: 'remove', id: 'A' });
      stage.transfer('C', 'CB');
      replace(stage, 'B', 'D');
      stage.transfer('D', 'C');
      readFrom(stage, 'Z', 'CD');
    },
  },
  {
    control: 'votes-two-steps-behind',
    story: 'X is chosen at A, B and C; A and then B are removed before D and E have copied X; D and E are a quorum',
    members: 'ABCDE',
    steps: (stage) => {
      putClassic(stage, 'X', 'ABC', 'ABC');
      for (const id of 'AB') stage.decide({ kind: 'remove', id });
      stage.adopt('CDE');
      readFrom(stage, 'Z', 'DE');
    },
  },
  {
    control: 'incomplete-source',
    story: 'X is chosen at A and B; D replaces A and E replaces B; E copies from C and from D, which is still empty',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AB', 'AB');
      replace(stage, 'A', 'D');
      replace(stage, 'B', 'E');
      stage.transfer('E', 'CDB');
      readFrom(stage, 'Z', 'CE');
    },
  },
  {
    control: 'fast-during-transfer',
    story: 'only C accepts X and is removed; Y is chosen in a fast round at A and B; A then inherits X from C',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AC', 'C');
      stage.decide({ kind: 'remove', id: 'C' });
      stage.adopt('AB');
      stage.proposer('Y');
      stage.put('Y');
      stage.round('Y', 'AB');
      stage.transfer('A', 'AC');
      readFrom(stage, 'Z', 'AB');
    },
  },
  {
    control: 'purges-during-transfer',
    story: 'A reads X from its sources; X is erased and purged; the merge brings X back',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X');
      stage.disconnect('X', 'C');
      stage.put('X', true);
      stage.round('X', 'AB');
      stage.decide({ kind: 'remove', id: 'C' });
      stage.copy('A', 'AB');
      purge(stage, 'Y', 'AB', 8);
      readFrom(stage, 'U', 'AB', 20);
      stage.merge('A');
      readFrom(stage, 'Z', 'AB');
    },
  },
  {
    control: 'pre-copy-merged',
    story: 'D copies X before it joins; X is erased and purged; D replaces C and brings X back',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X');
      stage.disconnect('X', 'C');
      stage.put('X', true);
      stage.round('X', 'AB');
      stage.preCopy('D', 'AB');
      purge(stage, 'Y', 'ABC', 8);
      readFrom(stage, 'U', 'AB', 20);
      replace(stage, 'C', 'D');
      stage.transfer('D', 'AB');
      readFrom(stage, 'Z', 'AD');
    },
  },
  {
    control: 'inherited-over-promise',
    story: 'A accepts X; B, C and D promise Y and report nothing; B and C inherit X and then get its Accept',
    members: 'ABCDE',
    steps: (stage) => {
      stage.decide({ kind: 'remove', id: 'E' });
      stage.adopt('ABCD');
      putClassic(stage, 'X', 'ABC', 'A');
      putClassic(stage, 'Y', 'BCD', '');
      for (const member of 'BC') stage.transfer(member, 'ADE');
      stage.deliver('X', 'BC', 'accept');
      stage.deliver('Y', 'BCD', 'accept');
    },
  },
  {
    control: 'merge-overwrites',
    story: 'A and B read X from their sources; Y changes the key; the merges put X back',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AB', 'AB');
      stage.decide({ kind: 'remove', id: 'C' });
      for (const member of 'AB') stage.copy(member, 'AB');
      stage.proposer('Y', 8);
      stage.change('Y');
      stage.round('Y', 'AB');
      for (const member of 'AB') stage.merge(member);
      readFrom(stage, 'Z', 'AB');
    },
  },
  {
    control: 'floor-not-transferred',
    story: 'X is applied, erased and purged; B replaces A, the only member; the retry of X applies it again',
    members: 'A',
    steps: (stage) => {
      stage.proposer('X');
      stage.put('X', true);
      stage.deliverSilently('X', 'A', 'prepare');
      readFrom(stage, 'V', 'A', 4);
      purge(stage, 'Y', 'A', 8);
      readFrom(stage, 'U', 'A', 20);
      replace(stage, 'A', 'B');
      stage.transfer('B', 'A');
      stage.learnConfig('X');
      stage.round('X', 'B');
      readFrom(stage, 'Z', 'B');
    },
  },
  {
    control: 'unlisted-keys-skipped',
    story:
      'B and C purge X and a later value, and A keeps its tombstones; only A remains; the retry of X applies it again',
    members: 'ABC',
    steps: (stage) => {
      stage.proposer('X');
      stage.put('X', true);
      stage.deliverSilently('X', 'ABC', 'prepare');
      readFrom(stage, 'V', 'ABC', 4);
      purge(stage, 'W', 'BC', 8);
      stage.proposer('Y', 20);
      stage.disconnect('Y', 'A');
      stage.put('Y', true);
      stage.round('Y', 'BC');
      purge(stage, 'U', 'BC', 30);
      stage.decide({ kind: 'remove', id: 'C' });
      stage.transfer('A', 'BC');
      stage.decide({ kind: 'remove', id: 'B' });
      stage.adopt('A');
      readFrom(stage, 'T', 'A', 40);
      stage.learnConfig('X');
      for (let i = 0; i < 2; i++) {
        stage.round('X', 'A');
        stage.retry('X');
      }
      readFrom(stage, 'Z', 'A');
    },
  },
  {
    control: 'votes-in-lost-epoch',
    story: 'A promises X and then Y, loses its table, copies from B and C, and accepts both',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AB', '');
      putClassic(stage, 'Y', 'AC', '');
      stage.lose('A');
      stage.transfer('A', 'BC');
      stage.deliver('X', 'AB', 'accept');
      stage.deliver('Y', 'AC', 'accept');
    },
  },
  {
    control: 'serves-unsealed',
    story: 'D copies from B and C; X is then chosen at A and C in the old epoch; a read of B and D misses X',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AC', '');
      replace(stage, 'A', 'D');
      stage.adopt('D');
      stage.transfer('D', 'BC');
      stage.deliver('X', 'AC', 'accept');
      stage.adopt('BC');
      readFrom(stage, 'Z', 'BD');
    },
  },
  {
    control: 'joiner-votes-blank',
    story: 'X is chosen at A and B; D replaces A and votes at once; a read of C and D misses X',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AB', 'AB');
      replace(stage, 'A', 'D');
      stage.adopt('BCD');
      readFrom(stage, 'Z', 'CD');
      stage.transfer('D', 'BC');
    },
  },
  {
    control: 'too-few-sources',
    story: 'X is chosen at A and B; D replaces A and copies from C alone, which missed X',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AB', 'AB');
      replace(stage, 'A', 'D');
      stage.adopt('BCD');
      stage.transfer('D', 'CB');
      readFrom(stage, 'Z', 'CD');
    },
  },
  {
    control: 'no-epoch-check',
    story: 'D copies from B and C; X is then chosen at A and B in the old epoch; a read of C and D misses X',
    members: 'ABC',
    steps: (stage) => {
      putClassic(stage, 'X', 'AB', '');
      replace(stage, 'A', 'D');
      stage.adopt('ABCD');
      stage.transfer('D', 'BC');
      stage.deliver('X', 'AB', 'accept');
      readFrom(stage, 'Z', 'CD');
    },
  },
];
