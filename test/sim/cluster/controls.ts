/**
 * Negative controls of whole clusters: each one breaks a rule by changing the compiled library. control-catches.ts
 * has the violation that each must cause, and a seed that shows it.
 */
import { POSTGRES_CONTROLS } from '../postgres/controls.ts';
import { REDIS_CONTROLS } from '../redis/controls.ts';
import { SHARD_CONTROLS } from '../shards/controls.ts';
import { ACTOR_CONTROLS } from './actor-controls.ts';
import { JOB_CONTROLS } from './job-controls.ts';
import { LOCK_CONTROLS } from './lock-controls.ts';
import type { ModuleReplacement } from './system.ts';

export interface ClusterControl {
  readonly name: string;
  readonly rule: string;
  /** The scenario that finds the violation. */
  readonly scenario: string;
  readonly replacements: readonly ModuleReplacement[];
}

type Patch = readonly [module: string, from: string, to: string];

function control(name: string, rule: string, scenario: string, ...patches: Patch[]): ClusterControl {
  const replacements = patches.map(([module, from, to]) => ({ module: `kv/${module}`, from, to }));
  return { name, rule, scenario: `cluster/${scenario}`, replacements };
}

export const CLUSTER_CONTROLS: readonly ClusterControl[] = [
  control('replies-unsynced', 'a member replies only after the write-ahead log is synced', 'restarts', [
    'storage/wal',
    'if (!this.#isScheduled && !this.#isWriting)',
    'if (true)',
  ]),
  control('combined-apart', 'each combined change runs on the result of the one before', 'combining', [
    'store/combine',
    'apply(present)',
    'apply(cell)',
  ]),
  control('combined-again', 'a change that was written with another does not run again', 'combining', [
    'store/combine',
    'queue.splice(0, others.length)',
    'queue.splice(0, 0)',
  ]),
  control('ignores-failed-sync', 'a failed sync ends the write-ahead log', 'full-disks', [
    'storage/wal',
    '.then(() => file.sync())',
    '.then(() => file.sync().catch(() => undefined))',
  ]),
  control('checkpoint-unsynced', 'a checkpoint is synced before it replaces the log', 'restarts', [
    'storage/checkpoint',
    'await file.sync();',
    '',
  ]),
  control('short-log-accepted', 'a log that ends before its watermark is damaged', 'lost-disks', [
    'storage/recovery',
    'if (isShort)',
    'if (false)',
  ]),
  control('votes-unsaved', '8.1: a vote on a configuration is saved before it is sent', 'replacing', [
    'storage/data-directory',
    'HARD_STATE, hard)',
    'HARD_STATE, { ...hard, vote: { ...hard.vote, accepted: null } })',
  ]),
  control(
    'acts-before-save',
    '7.2, 8.1: a node waits for its hard state to be synced before it acts on it',
    'replacing',
    ['storage/replica', 'await withTimeout(saving,', 'await withTimeout(Promise.resolve(),'],
  ),
  control('ignores-accepted', '8.2: a proposer finishes the configuration that a member has accepted', 'bootstrap', [
    'membership/vote',
    'highest.accepted ?? ',
    '',
  ]),
  control('lost-member-votes', '7.7: a member that has lost its tables does not vote in that epoch again', 'memory', [
    'storage/hard-state',
    'lostEpoch: hard.config?.epoch ?? 0',
    'lostEpoch: 0',
  ]),
  control('outdated-member-votes', '8.8: a member whose log is behind its mark starts over', 'snapshots', [
    'membership/outdated',
    'state.marks = merged',
    'void merged',
  ]),
  control('memory-stays-complete', '7.7: a memory node has lost its tables when it restarts', 'memory', [
    'storage/replica',
    "found.storage === 'memory' ? withoutTables(found) : found",
    'found',
  ]),
  control('skips-last-changes', '7.9: a joining node copies the keys that have changed until the seal', 'replacing', [
    'membership/transfer-client',
    'await sealed;\n        await client.copyChanges();',
    'await sealed;',
  ]),
  control('keeps-old-tables', '7.9, 8.5: a former member discards its tables before it joins again', 'replacing', [
    'membership/catch-up',
    'state.hard.syncedEpoch > 0 || state.hasPartialCopy ||',
    '',
  ]),
  control('skips-idle-buckets', '7.4: a state transfer includes the buckets that do not run', 'replacing', [
    'membership/transfer-client',
    'isBuckets)).flat()',
    'isBuckets)).flat().filter((one) => this.#self.whereis(one))',
  ]),
  control('one-source', '7.5: a state transfer has enough sources to intersect every quorum', 'replacing', [
    'paxos/transfer',
    'complete.slice(0, transferQuorum(one))',
    'complete.slice(0, 1)',
  ]),
  control(
    'shrinks-without-transfer',
    '7.6: a step that lowers r requires a state transfer of every member',
    'resizing',
    ['membership/config', 'transferQuorum(next) < transferQuorum(prev)', 'false'],
  ),
  control(
    'restarts-too-early',
    '7.8: a memory cluster restarts empty only when every member has restarted',
    'memory-reset',
    ['membership/planner', 'electorate.every(({ syncedEpoch })', 'electorate.some(({ syncedEpoch })'],
  ),
  control('merges-common-keys', 'a state transfer also takes the keys that only one source holds', 'replacing', [
    'paxos/entries',
    'yield* waiting;',
    '',
  ]),
  control('packs-unchanged', 'an entry that has changed is packed again', 'restarts', [
    'storage/keys/key-table',
    ' && isSame(entry, packed)',
    '',
  ]),
  control(
    'mass-unobserved',
    'a member reports its observation when it gets a Prepare for one of many keys that ended together',
    'restarts',
    ['bucket/acceptor/mass-expiry', 'observe(this.#core, key, bind.life, []);', ''],
  ),
  control('replies-unauthenticated', 'only a member that was asked can answer a proposer', 'forging', [
    'bucket/proposer/proposer-engine',
    'this.batches?.isFromRecipient(batch) !== true',
    'false',
  ]),
  control('disputes-stand', 'a listing reads a key on which the members differ', 'onlookers', [
    'bucket/disputes',
    'if (disputedAt === null)',
    'if (true)',
  ]),
  control('pages-unsorted', 'the pages of the members are merged in key order', 'onlookers', [
    'bucket/list-keys',
    'found.sort((a, b) => compare(a.sortKey, b.sortKey));',
    '',
  ]),
  control('pages-overrun', 'a merged page ends where the shortest page of a member ends', 'onlookers', [
    'bucket/list-keys',
    '(compare(a, b) < 0 ? a : b)',
    '(compare(a, b) < 0 ? b : a)',
  ]),
  control('swap-ignores-version', 'a swap writes only if the register has the expected version', 'actors/backend', [
    'bucket/swap',
    'versionOf(cell) === version',
    'true',
  ]),
  control('swap-overwrites', 'a swap at version 0 writes only if the register does not exist', 'actors/backend', [
    'bucket/swap',
    'cell?.live !== true',
    'true',
  ]),
  control('gaps-hidden', 'a watch reports a gap where it has missed a change', 'onlookers', [
    'store/watch/key-tracker',
    '!state.isAfterGap && hasMissedChange(state, cell)',
    'false',
  ]),
  control('watches-never-poll', 'a watch polls for the changes that it was not sent', 'onlookers', [
    'store/watch/watcher',
    "await this.#poll('periodic');",
    '',
  ]),
  ...LOCK_CONTROLS,
  ...ACTOR_CONTROLS,
  ...JOB_CONTROLS,
  ...SHARD_CONTROLS,
  ...POSTGRES_CONTROLS,
  ...REDIS_CONTROLS,
];

/** Returns the replacements of the named control. Throws if there is no such control. */
export function replacementsOf(off: string | undefined): readonly ModuleReplacement[] {
  if (off === undefined) return [];
  const control = CLUSTER_CONTROLS.find(({ name }) => name === off);
  if (control === undefined)
    throw new Error(`Unknown control '${off}' for a cluster scenario. List the controls with --controls.`);
  return control.replacements;
}
