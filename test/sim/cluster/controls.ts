/**
 * Negative controls of whole clusters: something that a node must do is not done, by a change in the compiled library.
 * The scenario that is named must catch it within `seedsMax` seeds from 1 on; the true library passes the same seeds.
 */
import { REDIS_CONTROLS } from '../redis/controls.ts';
import { LOCK_CONTROLS } from './lock-controls.ts';
import type { ModuleReplacement } from './system.ts';

export interface ClusterControl {
  readonly name: string;
  readonly rule: string;
  /** Whose seeds find it. */
  readonly scenario: string;
  readonly seedsMax: number;
  /** Where the seeds begin, for what few of them catch; default 1. */
  readonly seedFrom?: number;
  readonly replacements: readonly ModuleReplacement[];
}

const READ_RECORD = 'const record = (await storage.load()) ?? (await this.#firstRecord(name));';

export const CLUSTER_CONTROLS: readonly ClusterControl[] = [
  {
    name: 'record-forgets-votes',
    rule: 'votes on configurations are in the boot record',
    scenario: 'cluster/founders',
    seedsMax: 100,
    replacements: [
      {
        module: 'kv/cluster/cluster-server',
        from: READ_RECORD,
        to:
          'const saved = await storage.load(); const record = saved === null ? await this.#firstRecord(name) : ' +
          '{ ...createRecord(name, saved.id), boots: saved.boots };',
      },
    ],
  },
  {
    name: 'record-saved-late',
    rule: 'a vote leaves only when the record that has it is durable',
    scenario: 'cluster/founders',
    seedsMax: 1000,
    replacements: [
      {
        module: 'kv/cluster/cluster-server',
        from: 'await this.#keeper.save(record);\n            if',
        to: 'null; this.#keeper.saved = record; void this.#keeper.save(record);\n            if',
      },
    ],
  },
  {
    name: 'votes-unsaved',
    rule: 'a vote that could not be saved is not given',
    scenario: 'cluster/full-disks',
    seedsMax: 60,
    replacements: [{ module: 'kv/cluster/cluster-server', from: 'if (why !== null) {', to: 'if (false) {' }],
  },
  {
    name: 'log-unsettled',
    rule: "a bucket reads its files only when they hold what the node's log has of them",
    scenario: 'cluster/disks',
    seedsMax: 20,
    replacements: [
      { module: 'kv/bucket/acceptor/kept-table', from: 'await log.settle()', to: 'await Promise.resolve([])' },
    ],
  },
  {
    name: 'old-seat',
    rule: 'a node that lost its memory is a new incarnation',
    scenario: 'cluster/restarts',
    seedsMax: 20,
    replacements: [
      { module: 'kv/cluster/record/record', from: 'const boots = record.boots + 1', to: 'const boots = 1' },
    ],
  },
  {
    name: 'votes-by-name',
    rule: 'a member is an incarnation, not a name: votes of another boot do not count',
    scenario: 'cluster/restarts',
    seedsMax: 20,
    replacements: [
      {
        module: 'kv/paxos/quorum',
        from: 'return a === b || (a.boot === b.boot && a.name === b.name && a.id === b.id);',
        to: 'return a === b || a.name === b.name;',
      },
    ],
  },
  {
    name: 'joiner-votes-unmerged',
    rule: 'a joiner merges before it votes',
    scenario: 'cluster/founding',
    seedsMax: 20,
    replacements: [
      {
        module: 'kv/paxos/transfer',
        from: "if (was && !config.mergeAll)\n        return { kind: 'adopted' };",
        to: "acceptor.active = true;\n    return { kind: 'adopted' };",
      },
    ],
  },
  {
    name: 'merges-common-keys',
    rule: 'a merge takes also the keys that only one of the members holds',
    scenario: 'cluster/pieces',
    seedsMax: 300,
    replacements: [{ module: 'kv/paxos/entries', from: 'yield* waiting;', to: '' }],
  },
  {
    name: 'sleeps-unchanged',
    rule: 'what has changed in an entry goes to sleep with it',
    scenario: 'cluster/pieces',
    seedsMax: 20,
    replacements: [{ module: 'kv/bucket/memory/key-table', from: ' && isSame(entry, slept)', to: '' }],
  },
  {
    name: 'mass-unfiled',
    rule: 'who is asked for a key of a mass that has ended says so',
    scenario: 'cluster/pieces',
    seedsMax: 60,
    replacements: [
      { module: 'kv/bucket/acceptor/mass-ends', from: 'observe(this.#core, key, [bind.life], []);', to: '' },
    ],
  },
  {
    name: 'anybody-answers',
    rule: 'only who was asked can answer a proposer',
    scenario: 'cluster/forging',
    seedsMax: 20,
    replacements: [
      { module: 'kv/bucket/proposer/proposer-engine', from: 'this.batches?.isAsked(batch) !== true', to: 'false' },
    ],
  },
  {
    name: 'promises-forgotten',
    rule: 'an acceptor process that was killed goes on with the table that it had',
    scenario: 'cluster/lifetimes',
    seedsMax: 60,
    replacements: [
      {
        module: 'kv/bucket/acceptor/acceptor-server',
        from: 'this.#engine = new AcceptorEngine(',
        to: 'table.core.keys.clear();\n        this.#engine = new AcceptorEngine(',
      },
    ],
  },
  {
    name: 'former-goes-early',
    rule: '7.11: who lost its seat keeps what it holds until those who have seats merged',
    scenario: 'cluster/restarts',
    seedsMax: 20,
    replacements: [{ module: 'kv/cluster/view-of', from: 'hasBucketMerged(state, own, bucket, newest) &&', to: '' }],
  },
  {
    name: 'former-leaves-joiner',
    rule: '7.11: who gave its seat to a joiner keeps what it holds until that one has merged',
    scenario: 'cluster/one-loss',
    seedFrom: 68,
    seedsMax: 60,
    replacements: [
      { module: 'kv/cluster/evidence', from: 'config.prev === null || config.forced === true', to: 'true' },
    ],
  },
  {
    name: 'leaves-before-noticed',
    rule: 'a hand-over outlasts the time that it takes to notice a silent node',
    scenario: 'cluster/one-loss',
    seedFrom: 270,
    seedsMax: 60,
    replacements: [{ module: 'kv/cluster/heirs', from: 'HAND_OVER_MS, noticedMs,', to: 'HAND_OVER_MS,' }],
  },
  {
    name: 'shrinks-by-needed',
    rule: 'a shrink keeps the member without which those who are away could not get the values back',
    scenario: 'cluster/flux',
    seedFrom: 791_000_040,
    seedsMax: 1,
    replacements: [{ module: 'kv/cluster/bucket-plan', from: 'staying.length < needed', to: 'false' }],
  },
  {
    name: 'shrinks-by-unheard',
    rule: 'it keeps that member also while it cannot be reached',
    scenario: 'cluster/flux',
    seedFrom: 812_002_646,
    seedsMax: 1,
    replacements: [{ module: 'kv/cluster/bucket-plan', from: ' && !isOnlyUnheard(state, name)', to: '' }],
  },
  {
    name: 'leaves-open-shrink',
    rule: 'a member that stops stays for a shrink that it has voted for, if too few would be left after that',
    scenario: 'cluster/throng',
    seedFrom: 254,
    seedsMax: 1,
    replacements: [{ module: 'kv/cluster/requests', from: 'begun.seats < newest.seats', to: 'false' }],
  },
  {
    name: 'counts-on-silent',
    rule: 'a change of the seats counts only on members that have answered its Prepare',
    scenario: 'cluster/throng',
    seedFrom: 818_000_203,
    seedsMax: 1,
    replacements: [{ module: 'kv/cluster/rounds', from: '+ graceMs(state, round)', to: '+ GRACE_MS' }],
  },
  {
    name: 'grows-beside-away',
    rule: 'a vacant seat is not added while that would leave too few for those who are away',
    scenario: 'cluster/throng',
    seedFrom: 818_000_739,
    seedsMax: 1,
    replacements: [{ module: 'kv/cluster/bucket-plan', from: 'needed <= mergeSize(newest.seats)', to: 'true' }],
  },
  {
    name: 'no-second-thoughts',
    rule: 'a proposer gives up its round when it learns before its Accept that the step has to wait',
    scenario: 'cluster/everything',
    seedFrom: 810_000_648,
    seedsMax: 1,
    replacements: [{ module: 'kv/cluster/rounds', from: ' || isPutOff(state, round, planned, context)', to: '' }],
  },
  {
    name: 'idle-members-list',
    rule: 'only a member that votes tells its keys',
    scenario: 'cluster/onlookers',
    seedsMax: 60,
    replacements: [
      { module: 'kv/bucket/acceptor/acceptor-server', from: 'core.active && core.epoch === asked', to: 'true' },
    ],
  },
  {
    name: 'disputes-stand',
    rule: 'a list reads a key on which the members differ',
    scenario: 'cluster/onlookers',
    seedsMax: 1000,
    replacements: [{ module: 'kv/bucket/disputes', from: 'if (disputedAt === null)', to: 'if (true)' }],
  },
  {
    name: 'gaps-hidden',
    rule: 'a watch tells a gap where it has missed a change',
    scenario: 'cluster/onlookers',
    seedsMax: 60,
    replacements: [{ module: 'kv/watch/tracks', from: '!track.isOpen && isMissing(track, cell)', to: 'false' }],
  },
  {
    name: 'watches-never-look',
    rule: 'a watch looks now and then for what it was not fed',
    scenario: 'cluster/onlookers',
    seedsMax: 60,
    replacements: [{ module: 'kv/watch/watcher', from: "await this.#look('calm');", to: '' }],
  },
  ...LOCK_CONTROLS,
  ...REDIS_CONTROLS,
];

/** The replacements of a control. @throws for a name that none has */
export function replacementsOf(off: string | undefined): readonly ModuleReplacement[] {
  if (off === undefined) return [];
  const control = CLUSTER_CONTROLS.find(({ name }) => name === off);
  if (control === undefined) throw new Error(`no control of whole clusters is called '${off}'; --controls lists them`);
  return control.replacements;
}
