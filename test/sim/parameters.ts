/**
 * The parameters of a core simulation. A scenario fixes some of them, and the seed determines the rest. All of them are
 * numbers, so that cli/shrink.ts can simplify a failing run by lowering them. Flags are 0 or 1.
 */
import type { Random } from '../../kv/tools/testing/random.ts';

export interface Parameters {
  /** The initial cluster size, and how many of its votes are held by a member. */
  readonly members: number;
  readonly filled: number;
  /** The number of additional nodes. They run proposers and may become members later. */
  readonly surplus: number;
  readonly keys: number;
  /** The number of independent operations, which start at random times on random nodes. */
  readonly operations: number;
  /** The number of looping clients. Each one does `rounds` reads, each followed by a compare-and-set. */
  readonly clients: number;
  readonly rounds: number;
  /** The number of nodes that clients use, or 0 for all. If `outside` is 1, clients prefer the initial non-members. */
  readonly proposers: number;
  readonly outside: number;
  /** Faults start within this time. Afterward, all faults heal. */
  readonly faultsMs: number;
  readonly loss: number;
  readonly duplication: number;
  /** The share of messages that are delayed by up to `stragglingMsMax` instead of `delayMsMax`. */
  readonly straggling: number;
  readonly delayMsMax: number;
  readonly stragglingMsMax: number;
  readonly partitions: number;
  /** The numbers of proposer crashes, of restarts of durable members, and of members that lose their data. */
  readonly crashes: number;
  readonly restarts: number;
  readonly amnesia: number;
  /** The number of times that all members lose their data at once, after which the cluster restarts empty. */
  readonly blackouts: number;
  /**
   * The number of membership changes, within these cluster sizes. If `flux` is 1, members are only added and removed.
   */
  readonly steps: number;
  readonly sizeMin: number;
  readonly sizeMax: number;
  readonly flux: number;
  /** The longest pause of a state transfer between reading a key and merging it. */
  readonly transferMsMax: number;
  /** If 1, steps and data losses happen even when too few members remain. Only safety is checked then, not progress. */
  readonly reckless: number;
  /** The relative weights of the independent operations. */
  readonly puts: number;
  readonly changes: number;
  readonly reads: number;
  /** The share of puts that have a lifetime. */
  readonly bound: number;
  /** The share of members that are durable. */
  readonly durable: number;
  readonly forgets: number;
  /** The maximum relative error of a node's clock rate, and the maximum offset of its system time. */
  readonly rateError: number;
  readonly skewMs: number;
  /** If 1, the acceptor and the proposer of a node share one round counter. */
  readonly sharedClock: number;
  /** The number of changes in the history of a cell. */
  readonly history: number;
}

/** The defaults: three members and no faults. */
export const CALM: Parameters = {
  members: 3,
  filled: 3,
  surplus: 0,
  keys: 1,
  operations: 0,
  clients: 0,
  rounds: 0,
  proposers: 0,
  outside: 0,
  faultsMs: 400,
  loss: 0,
  duplication: 0,
  straggling: 0,
  delayMsMax: 5,
  stragglingMsMax: 100,
  partitions: 0,
  crashes: 0,
  restarts: 0,
  amnesia: 0,
  blackouts: 0,
  steps: 0,
  sizeMin: 1,
  sizeMax: 5,
  flux: 0,
  transferMsMax: 20,
  reckless: 0,
  puts: 1,
  changes: 1,
  reads: 1,
  bound: 0,
  durable: 0,
  forgets: 0,
  rateError: 0,
  skewMs: 0,
  sharedClock: 1,
  history: 16,
};

/** Draws a run without membership changes. The faults range from none to the loss of every third message. */
export function drawOneConfiguration(random: Random): Parameters {
  const isCalm = random.chance(0.2);
  const some = (most: number): number => (isCalm || random.chance(0.3) ? 0 : rounded(random.between(0, most)));
  const count = (most: number): number => (isCalm ? 0 : random.below(most));
  const members = random.pick([1, 2, 3, 3, 3, 3, 3, 3, 4, 5]);
  const [puts, changes, reads] = random.pick([
    [3, 2, 3],
    [1, 0, 1],
    [1, 3, 1],
    [4, 1, 2],
    [1, 1, 4],
  ] as const);
  return {
    ...CALM,
    members,
    filled: members,
    surplus: random.below(2),
    keys: random.pick([1, 1, 2, 3]),
    operations: 6 + random.below(26),
    faultsMs: Math.round(random.between(150, 700)),
    loss: some(0.3),
    duplication: some(0.2),
    straggling: some(0.25),
    delayMsMax: random.pick([2, 5, 15]),
    stragglingMsMax: random.pick([50, 200, 500]),
    partitions: count(4),
    crashes: count(3),
    restarts: count(2),
    puts,
    changes,
    reads,
    bound: random.pick([0, 0.5, 1]),
    durable: random.pick([0, 0, 0.5, 1]),
    forgets: Number(random.chance(0.6)),
    sharedClock: Number(random.chance(0.5)),
    history: random.pick([16, 16, 16, 4, 2, 1]),
  };
}

/** Draws a run that also has membership changes, data losses and clock errors. */
export function drawEverything(random: Random): Parameters {
  const one = drawOneConfiguration(random);
  const isReckless = random.chance(0.15);
  const most = random.pick([3, 4, 5]);
  const members = random.pick([1, 2, 3, 3, 3, 4].filter((size) => size <= most));
  return {
    ...one,
    members,
    filled: random.chance(0.8) ? members : Math.floor(members / 2) + 1,
    surplus: 1 + random.below(3),
    operations: 8 + random.below(30),
    clients: random.pick([0, 0, 1, 3]),
    rounds: 4 + random.below(8),
    faultsMs: Math.round(random.between(250, 1200)),
    outside: Number(random.chance(0.2)),
    amnesia: random.pick([0, 0, 1, 3]),
    blackouts: Number(random.chance(0.06)),
    steps: random.pick([0, 2, 5, 12]),
    sizeMin: random.pick([1, 1, 2, 3].filter((size) => size <= most)),
    sizeMax: most,
    flux: Number(random.chance(0.2)),
    transferMsMax: random.pick([2, 20, 150]),
    reckless: Number(isReckless),
    rateError: random.pick([0, 0, 0.05, 0.3]),
    skewMs: random.pick([0, 0, 30, 300]),
  };
}

function rounded(value: number): number {
  return Math.round(value * 100) / 100;
}

/** Whether the parameters describe a valid run. Shrinking also tries invalid combinations. */
export function isValid(p: Parameters): boolean {
  const quorum = Math.floor(p.members / 2) + 1;
  return (
    p.members >= 1 &&
    p.members <= 7 &&
    p.filled >= quorum &&
    p.filled <= p.members &&
    p.keys >= 1 &&
    p.sizeMin >= 1 &&
    p.sizeMax >= p.sizeMin &&
    p.history >= 1 &&
    p.puts + p.changes + p.reads > 0
  );
}

/** Lists the cluster size and the parameters that differ from the defaults. */
export function describeParameters(parameters: Parameters): string {
  const names = Object.keys(CALM) as (keyof Parameters)[];
  const shown = names.filter((name) => name === 'members' || parameters[name] !== CALM[name]);
  return shown.map((name) => `${name} ${parameters[name]}`).join(', ');
}
