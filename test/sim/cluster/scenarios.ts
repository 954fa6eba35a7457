/** The scenarios of the cluster simulation. */
import type { Scenario } from '../scenario.ts';
import { replacementsOf } from './controls.ts';
import { SMALL_LIMITS } from './small-limits.ts';
import { LIMITS } from './job-plan.ts';
import { drawSleep, drawSplit, drawTakeover, VOTERS } from './lock-takeovers.ts';
import { drawLoss } from './one-loss.ts';
import type { Spec } from './parameters.ts';
import { drawPlan, knobsOf } from './plan.ts';
import { drawRollback } from './rollback.ts';
import { runCluster } from './run.ts';
import { loadSystem, type System } from './system.ts';

const loaded: Map<string, Promise<System>> = new Map();

/** Loads the library with an optional negative control and optional small limits, and caches the result. */
export function loadFor(off: string | undefined, isSmall = false): Promise<System> {
  const name = `${off ?? ''} ${isSmall}`;
  let system = loaded.get(name);
  if (system === undefined)
    loaded.set(name, (system = loadSystem([...replacementsOf(off), ...(isSmall ? SMALL_LIMITS : [])])));
  return system;
}

/** Creates a scenario of the cluster simulation. `load` returns the library that is simulated. */
export function createClusterScenario(
  name: string,
  about: string,
  spec: Spec,
  load: typeof loadFor = loadFor,
): Scenario {
  return {
    name: `cluster/${name}`,
    about,
    oneIn: spec.isLong === true ? 8 : 4,
    run: async (seed, options) => runCluster(await load(options.off, spec.isSmall), spec, seed, options),
    knobs: (seed) => knobsOf(drawPlan(seed, spec, {})),
  };
}

/** Writes and deletes of many keys, with paged state transfers and frequent checkpoints. */
const UNDER_LOAD: Spec = {
  isLong: true,
  isSmall: true,
  targetsSteps: true,
  busyMs: [1000, 5000],
  ledgerWrites: [40, 120],
  bound: [0, 0.5],
};

const ONLY_LOCKS: Spec = { operations: [0, 0], busyMs: [500, 1500] };

const ON_POSTGRES: Spec = {
  ...ONLY_LOCKS,
  isSmall: true,
  sizes: [3],
  surplus: [0, 2],
  busyMs: [1000, 5000],
  postgresFaults: [0, 0.02, 0.1, 0.3],
  faults: {
    break: [0, 2],
    nodeSplit: [0, 3],
    partition: [0, 1],
    crash: [0, 2],
    stop: [0, 2],
    freeze: [0, 2],
    sleep: [0, 1],
    kill: [0, 2],
    skew: [0, 1],
  },
};

const ON_UNRELIABLE_REGISTERS: Spec = {
  ...ONLY_LOCKS,
  isLong: true,
  isSmall: true,
  sizes: [1, 3],
  surplus: [1, 1],
  busyMs: [1000, 4000],
  latencyMs: [[0.1, 3]],
};

const HOT_LOCKS: Spec = {
  ...ONLY_LOCKS,
  isLong: true,
  sizes: [3],
  busyMs: [1500, 2500],
  latencyMs: [[0.05, 0.5]],
  saveMs: [[0.05, 1]],
};

const FAULTY_LOCKS: Spec = {
  ...ONLY_LOCKS,
  isLong: true,
  targetsSteps: true,
  surplus: [0, 1],
  busyMs: [1000, 5000],
  faults: {
    break: [0, 4],
    slow: [0, 1],
    partition: [0, 2],
    nodeSplit: [0, 3],
    link: [0, 2],
    crash: [0, 2],
    stop: [0, 2],
    freeze: [0, 2],
    sleep: [0, 1],
    kill: [0, 2],
    skew: [0, 2],
    fullDisk: [0, 1],
    hangDisk: [0, 1],
    damage: [0, 1],
    grow: [0, 1],
    shrink: [0, 2],
    replace: [0, 1],
  },
};

const ACTORS: Spec = { isLong: true, actorCalls: [60, 200], locks: { requests: [0, 0] } };

const TRANSFERS: Spec = {
  isLong: true,
  isSmall: true,
  transferOrders: [30, 90],
  locks: { requests: [0, 0], leasesMs: [500, 1000, 2000] },
};

const JOBS: Spec = {
  isLong: true,
  isSmall: true,
  jobs: { count: [30, 70], cancels: 0.2, erasures: 0.25 },
  locks: { requests: [0, 0], leasesMs: [500, 1000, 2000], hasPunctualTimers: true },
};

/** One voter keeps these runs short, so that they can have many hosts that end at a bad moment. */
const JOBS_ON_ONE_VOTER: Spec = {
  ...ON_UNRELIABLE_REGISTERS,
  ...JOBS,
  sizes: [1],
  surplus: [1, 2],
  busyMs: [1500, 2500],
  faultMsMax: 1500,
};

const scenario = createClusterScenario;

export const CLUSTER_SCENARIOS: readonly Scenario[] = [
  scenario('bootstrap', 'nodes start in any order, crash and are partitioned while they bootstrap one cluster', {
    targetsSteps: true,
    startsMs: 400,
    faultsFromStart: true,
    busyMs: [300, 2000],
    operations: [2, 12],
    saveMs: [[1, 60]],
    faults: {
      crash: [0, 8],
      fullDisk: [0, 4],
      nodeSplit: [0, 4],
      break: [0, 4],
      partition: [0, 2],
      slow: [0, 2],
      freeze: [0, 1],
    },
    faultMsMax: 300,
  }),
  scenario('partitioning', 'connections are slow and break, and the network is partitioned in one or both directions', {
    operations: [20, 80],
    faults: { partition: [0, 4], break: [0, 10], slow: [0, 4], freeze: [0, 2] },
  }),
  scenario('restarts', 'any number of nodes lose power, stop, or have their processes killed', {
    ...UNDER_LOAD,
    faults: {
      blackout: [0, 3],
      crash: [1, 6],
      stop: [0, 3],
      killChild: [0, 3],
      kill: [0, 2],
      break: [0, 3],
      partition: [0, 1],
    },
  }),
  scenario('full-disks', 'disks fill up and syncs fail, while nodes crash and members are replaced', {
    ...UNDER_LOAD,
    surplus: [0, 1],
    faults: { fullDisk: [1, 6], failSyncs: [0, 12], crash: [0, 3], blackout: [0, 2], replace: [0, 2], break: [0, 2] },
  }),
  scenario('slow-disks', 'disks take a second per write, or hang and then write what has timed out', {
    ...UNDER_LOAD,
    surplus: [1, 1],
    busyMs: [10_000, 20_000],
    saveMs: [
      [1, 20],
      [1, 20],
      [300, 1200],
    ],
    faults: { hangDisk: [0, 3], replace: [0, 2], grow: [0, 1], crash: [0, 3], stop: [0, 1], break: [0, 2] },
  }),
  scenario('replacing', 'non-voting nodes take the votes of members that stop, go missing or are replaced', {
    ...UNDER_LOAD,
    surplus: [1, 2],
    faults: {
      stop: [1, 4],
      replace: [0, 4],
      crash: [0, 5],
      blackout: [0, 1],
      nodeSplit: [0, 2],
      link: [0, 2],
      break: [0, 3],
      slow: [0, 3],
    },
  }),
  scenario('resizing', 'the cluster grows and shrinks by one or several votes, while nodes crash and links fail', {
    ...UNDER_LOAD,
    sizes: [1, 3, 4, 5, 5],
    surplus: [1, 2],
    faults: {
      shrink: [1, 3],
      grow: [0, 3],
      resize: [1, 3],
      nodeSplit: [1, 4],
      replace: [0, 1],
      crash: [0, 3],
      link: [0, 2],
      slow: [0, 3],
      freeze: [0, 1],
    },
  }),
  scenario('lost-disks', 'nodes come back with an empty directory or damaged tables, and copy the data again', {
    ...UNDER_LOAD,
    surplus: [0, 1],
    faults: {
      wipe: [1, 4],
      damage: [1, 4],
      crash: [0, 3],
      blackout: [0, 1],
      replace: [0, 1],
      partition: [0, 1],
      slow: [0, 3],
    },
  }),
  scenario('snapshots', 'a voter restarts from an older snapshot of its disk, and copies the data again', {
    isLong: true,
    isSmall: true,
    sizes: [3],
    busyMs: [5000, 8000],
    ledgerWrites: [60, 120],
    plot: drawRollback,
  }),
  scenario('one-loss', 'one machine is lost during a membership change, and the store keeps serving', {
    isLong: true,
    staysAvailable: true,
    sizes: [3],
    surplus: [1, 3],
    latencyMs: [
      [40, 48],
      [5, 40],
    ],
    // A stopping node waits 15 s for a handover, so a silent node must be noticed sooner than that.
    netTicktimeMs: [2000, 5000],
    plot: drawLoss,
  }),
  scenario('force-reset', 'too many nodes lose their data, and an operator forces a reset while locks are in use', {
    ...UNDER_LOAD,
    isReckless: true,
    surplus: [0, 2],
    locks: { requests: [10, 30] },
    faults: { wipe: [2, 6], damage: [0, 3], crash: [0, 2], nodeSplit: [0, 2], replace: [0, 1] },
  }),
  scenario('combining', 'many changes of one key wait on each node, and share writes', {
    sizes: [3],
    keys: [1, 1],
    changes: [0.9],
    operations: [40, 80],
    busyMs: [30, 200],
    faults: { break: [0, 2], kill: [0, 1] },
  }),
  scenario('memory', 'memory nodes restart one at a time, and lose nothing while clients contend for a key', {
    ...UNDER_LOAD,
    isInMemory: true,
    surplus: [0, 1],
    keys: [1, 2],
    changes: [0.9],
    operations: [50, 200],
    faults: { crash: [2, 8], stop: [0, 3], replace: [0, 1], slow: [2, 8], partition: [0, 1] },
    faultMsMax: 300,
  }),
  scenario('memory-reset', 'most or all memory nodes restart at once, while non-voting nodes hold locks', {
    isInMemory: true,
    isReckless: true,
    sizes: [1, 3, 3],
    surplus: [2, 2],
    busyMs: [500, 2500],
    faultMsMax: 800,
    locks: { requests: [20, 50] },
    faults: { membersOut: [1, 1], crash: [0, 5], nodeSplit: [0, 2] },
  }),
  scenario('lifetimes', 'keys are bound to processes, nodes, other keys and times', {
    bound: [0.5, 1],
    busyMs: [500, 4000],
    faults: { break: [0, 3], partition: [0, 1], nodeSplit: [0, 2], skew: [0, 2], kill: [0, 2] },
  }),
  scenario('forging', 'a faulty process answers proposers in the name of the members', {
    isForged: true,
    keys: [1, 2],
    faults: { break: [0, 3], slow: [0, 3] },
  }),
  scenario('onlookers', 'nodes list and watch keys while they are partitioned, restart and are replaced', {
    isLong: true,
    hasListsAndWatches: true,
    sizes: [3, 3, 3, 5],
    surplus: [0, 1],
    operations: [0, 0],
    busyMs: [1000, 6000],
    faults: {
      break: [0, 8],
      slow: [0, 2],
      partition: [0, 2],
      freeze: [0, 1],
      crash: [0, 2],
      wipe: [0, 2],
      kill: [0, 3],
      replace: [0, 1],
      grow: [0, 1],
    },
  }),
  scenario('locks/calm', 'callers take and release locks, abort and exit, and nothing fails', {
    ...ONLY_LOCKS,
    busyMs: [300, 2500],
    locks: { requests: [10, 60], leasesMs: [1000, 2000] },
  }),
  scenario('locks/crowds', 'more callers want a lock than it can serve, with some faults', {
    ...ONLY_LOCKS,
    isLong: true,
    locks: { requests: [80, 200], isCrowd: true },
    faults: { crash: [0, 1], break: [1, 3], slow: [0, 3], partition: [0, 1], freeze: [0, 1] },
  }),
  scenario('locks/stays', 'a lock stays with the node that keeps asking for it, and nothing fails', {
    ...HOT_LOCKS,
    locks: { requests: [90, 150], leasesMs: [1000], isHot: true },
  }),
  scenario('locks/stays-faults', 'locks stay while nodes fail and the registers are unreliable', {
    ...HOT_LOCKS,
    isSmall: true,
    locks: { requests: [90, 180], leasesMs: [500, 1000], isHot: true, isBackendUnreliable: true },
    faults: { kill: [0, 1], stop: [0, 1], freeze: [0, 1], nodeSplit: [0, 1] },
  }),
  scenario('locks/stays-postgres', 'locks stay in Postgres mode, while connections and nodes fail', {
    ...ON_POSTGRES,
    ...HOT_LOCKS,
    locks: { requests: [90, 180], isHot: true },
  }),
  scenario('locks/backend', 'registers answer late or with unknown outcomes, and hints are lost', {
    ...ONLY_LOCKS,
    isLong: true,
    isSmall: true,
    sizes: [1, 3],
    surplus: [1, 2],
    busyMs: [2000, 6000],
    latencyMs: [[0.05, 0.5]],
    saveMs: [[0.05, 1]],
    locks: { requests: [20, 50], leasesMs: [250, 500], isBackendUnreliable: true },
    faults: { kill: [0, 2], stop: [0, 1] },
  }),
  scenario('locks/shutdowns', 'nodes shut down gracefully while functions hold their locks', {
    ...ONLY_LOCKS,
    isLong: true,
    sizes: [3],
    busyMs: [1000, 2500],
    locks: { requests: [40, 60], leasesMs: [2000] },
    faults: { stop: [1, 2] },
  }),
  scenario('locks/takeovers', 'the node of a holder fails while other nodes wait for its lock', {
    ...ONLY_LOCKS,
    sizes: [VOTERS],
    surplus: [0, 1],
    replaceAfterMs: [20_000],
    locks: { requests: [0, 0], leasesMs: [500, 2000, 5000] },
    plot: drawTakeover,
  }),
  scenario('locks/role-takeovers', 'takeovers of leaders, singletons, { global } names, cron and once', {
    ...ONLY_LOCKS,
    isLong: true,
    sizes: [VOTERS],
    surplus: [0, 1],
    replaceAfterMs: [20_000],
    locks: { requests: [0, 0], leasesMs: [500, 1000], hasRoles: true },
    plot: drawTakeover,
  }),
  scenario('locks/faults', 'locks are in use while nodes are partitioned, pause and restart, and members change', {
    ...FAULTY_LOCKS,
    locks: { requests: [10, 50] },
  }),
  scenario('locks/roles', 'leaders, singletons, { global } names, cron and once under all kinds of faults', {
    ...FAULTY_LOCKS,
    sizes: [3],
    locks: { requests: [20, 50], leasesMs: [500, 1000, 2000], hasRoles: true },
  }),
  scenario('locks/roles-backend', 'leaders, singletons, { global } names, cron and once on unreliable registers', {
    ...ON_UNRELIABLE_REGISTERS,
    locks: { requests: [20, 50], leasesMs: [500, 1000], hasRoles: true, isBackendUnreliable: true },
  }),
  scenario('locks/postgres', 'locks in Postgres mode, while connections and nodes fail', {
    ...ON_POSTGRES,
    locks: { requests: [20, 60] },
  }),
  scenario('locks/postgres-roles', 'leaders, singletons, { global } names, cron and once in Postgres mode', {
    ...ON_POSTGRES,
    locks: { requests: [20, 50], leasesMs: [500, 1000, 2000], hasRoles: true },
  }),
  scenario('locks/postgres-takeovers', 'the node of a holder in Postgres mode fails while other nodes wait', {
    ...ON_POSTGRES,
    sizes: [VOTERS],
    surplus: [0, 0],
    postgresFaults: [0],
    locks: { requests: [0, 0], leasesMs: [500, 2000, 5000] },
    plot: drawTakeover,
  }),
  // A machine that sleeps and has its clock set back may answer a read too late, so no scenario has both faults.
  scenario('actors/faults', 'durable actors are called while nodes are partitioned, pause and restart', {
    ...FAULTY_LOCKS,
    ...ACTORS,
    sizes: [3],
    faults: { ...FAULTY_LOCKS.faults, sleep: [0, 0], blackout: [0, 1] },
  }),
  scenario('actors/takeovers', 'a host of actors fails for longer than its lease', {
    ...ONLY_LOCKS,
    ...ACTORS,
    sizes: [VOTERS],
    surplus: [0, 1],
    replaceAfterMs: [20_000],
    plot: (random, parameters) => random.pick([drawTakeover, drawSleep])(random, parameters),
  }),
  scenario('actors/stale-hosts', 'a host that is partitioned or has slept is asked for the actors in its memory', {
    ...ONLY_LOCKS,
    ...ACTORS,
    isSmall: true,
    sizes: [VOTERS],
    replaceAfterMs: [20_000],
    latencyMs: [[0.05, 0.5]],
    saveMs: [[0.05, 1]],
    actorCalls: [200, 250],
    actors: { keys: 16, idleMs: 60_000, queueMax: 1000 },
    locks: { requests: [0, 0], leasesMs: [2000] },
    plot: (random, parameters) => random.pick([drawSplit, drawSleep])(random, parameters),
  }),
  scenario('actors/kills', 'the hosts of busy actors are killed while they commit', {
    ...ON_UNRELIABLE_REGISTERS,
    ...ACTORS,
    sizes: [1],
    busyMs: [1000, 2000],
    saveMs: [[1, 20]],
    actors: { keys: 2, kills: 0.1 },
  }),
  scenario('actors/backend', 'durable actors on unreliable registers, while their hosts crash and restart', {
    ...ON_UNRELIABLE_REGISTERS,
    ...ACTORS,
    locks: { requests: [0, 0], leasesMs: [500, 1000], isBackendUnreliable: true },
    faults: { crash: [0, 1], stop: [0, 1], kill: [0, 1] },
  }),
  scenario('actors/postgres', 'actors in Postgres mode, while connections and nodes fail', {
    ...ON_POSTGRES,
    ...ACTORS,
    faults: { ...ON_POSTGRES.faults, skew: [0, 0], blackout: [0, 1] },
  }),
  scenario('transfers/faults', 'accounts send each other money while nodes are partitioned, pause and restart', {
    ...FAULTY_LOCKS,
    ...TRANSFERS,
    sizes: [3],
    faults: { ...FAULTY_LOCKS.faults, sleep: [0, 0], blackout: [0, 1] },
  }),
  scenario('transfers/takeovers', 'a host of accounts fails for longer than its lease', {
    ...ONLY_LOCKS,
    ...TRANSFERS,
    sizes: [VOTERS],
    replaceAfterMs: [20_000],
    plot: (random, parameters) => random.pick([drawTakeover, drawSleep])(random, parameters),
  }),
  scenario('transfers/backend', 'accounts on unreliable registers, while their hosts crash, pause and restart', {
    ...ON_UNRELIABLE_REGISTERS,
    ...TRANSFERS,
    sizes: [1],
    surplus: [1, 2],
    locks: { requests: [0, 0], leasesMs: [500, 1000], isBackendUnreliable: true },
    faults: { crash: [0, 1], stop: [0, 1], kill: [0, 1], freeze: [0, 2], skew: [0, 2] },
  }),
  scenario('transfers/mail', 'messages go through mailboxes while hosts are killed, stop, join and get other clocks', {
    ...ON_UNRELIABLE_REGISTERS,
    ...TRANSFERS,
    sizes: [1],
    surplus: [1, 2],
    busyMs: [1500, 2500],
    saveMs: [[0.05, 1]],
    transferOrders: [60, 100],
    mailFaults: [0.3, 0.6, 0.95].flatMap((lostMail) => [0, 0.02, 0.04].map((kills) => ({ lostMail, kills }))),
    faults: { stop: [0, 3], freeze: [0, 1], skew: [0, 2] },
    faultMsMax: 300,
  }),
  scenario('transfers/outside', 'a crowd of plain sends and sends in transactions goes through slow mailboxes', {
    ...ON_UNRELIABLE_REGISTERS,
    ...TRANSFERS,
    sizes: [1],
    busyMs: [100, 300],
    transferActions: ['send', 'send', 'sendInTransaction'],
    mailFaults: [{ lostMail: 0.95, kills: 0 }],
  }),
  scenario('transfers/kills', 'the hosts of accounts are killed while they commit the messages of other hosts', {
    ...ON_UNRELIABLE_REGISTERS,
    ...TRANSFERS,
    sizes: [1],
    busyMs: [1500, 2500],
    mailFaults: [{ lostMail: 0, kills: 0.1 }],
  }),
  scenario('transfers/postgres', 'accounts in Postgres mode, while connections and nodes fail', {
    ...ON_POSTGRES,
    ...TRANSFERS,
    surplus: [0, 1],
    faults: { ...ON_POSTGRES.faults, skew: [0, 0], blackout: [0, 1] },
  }),
  scenario('jobs/faults', 'jobs are throttled, canceled and erased while nodes are partitioned, pause and restart', {
    ...FAULTY_LOCKS,
    ...JOBS,
    sizes: [3],
    faults: { ...FAULTY_LOCKS.faults, sleep: [0, 0], blackout: [0, 1] },
  }),
  scenario('jobs/takeovers', 'a host of jobs fails for longer than its lease', {
    ...ONLY_LOCKS,
    ...JOBS,
    sizes: [VOTERS],
    replaceAfterMs: [20_000],
    plot: (random, parameters) => random.pick([drawTakeover, drawSleep])(random, parameters),
  }),
  scenario('jobs/splits', 'a host of jobs loses its connections to the other hosts, and keeps its lease', {
    ...JOBS_ON_ONE_VOTER,
    surplus: [2, 2],
    jobs: { count: [50, 70], limits: LIMITS.concurrency, cancels: 0, erasures: 0 },
    faults: { link: [1, 3], break: [2, 8], stop: [0, 1] },
  }),
  scenario('jobs/backend', 'jobs on unreliable registers, while their hosts crash, pause and restart', {
    ...JOBS_ON_ONE_VOTER,
    locks: { requests: [0, 0], leasesMs: [500, 1000], isBackendUnreliable: true, hasPunctualTimers: true },
    faults: { crash: [0, 1], stop: [0, 1], kill: [0, 1], freeze: [0, 2], skew: [0, 2] },
  }),
  scenario('jobs/limits', 'the limiter and its clients are killed, stop and pause, and their requests are lost', {
    ...JOBS_ON_ONE_VOTER,
    jobs: { count: [35, 50], cancels: 0, erasures: 0, lostPermits: [0, 0.1, 0.3] },
    mailFaults: [0, 0.01, 0.02].map((kills) => ({ lostMail: 0, kills })),
    faults: { crash: [0, 1], stop: [0, 2], freeze: [0, 2], skew: [0, 2] },
  }),
  scenario('jobs/kills', 'the host of the limiter is killed while it commits, and the rate is always used up', {
    ...JOBS_ON_ONE_VOTER,
    surplus: [1, 1],
    busyMs: [1500, 1500],
    saveMs: [[0.05, 1]],
    jobs: { count: [20, 25], limits: [{ rate: { limit: 8, perMs: 2000 } }], cancels: 0, erasures: 0 },
    mailFaults: [{ lostMail: 0, kills: 0.04 }],
  }),
  scenario('jobs/cancels', 'messages and tasks are followed and canceled while their hosts are killed', {
    ...JOBS_ON_ONE_VOTER,
    jobs: { count: [25, 35], limits: LIMITS.all, cancels: 0.4, erasures: 0 },
    mailFaults: [0, 0.5].flatMap((lostMail) => [0.005, 0.02].map((kills) => ({ lostMail, kills }))),
    faults: { stop: [0, 1], freeze: [0, 1] },
  }),
  scenario('jobs/erasures', 'actors are erased while their messages are in outboxes and mailboxes', {
    ...JOBS_ON_ONE_VOTER,
    jobs: { count: [25, 40], cancels: 0.1, erasures: 0.7, slowMail: 0.5 },
    mailFaults: [0.3, 0.95].flatMap((lostMail) => [0, 0.02].map((kills) => ({ lostMail, kills }))),
    faults: { crash: [0, 1], stop: [0, 1], freeze: [0, 1] },
  }),
  scenario('jobs/postgres', 'jobs in Postgres mode, while connections and nodes fail', {
    ...ON_POSTGRES,
    ...JOBS,
    surplus: [0, 1],
    faults: { ...ON_POSTGRES.faults, skew: [0, 0], blackout: [0, 1] },
  }),
  scenario('everything', 'all kinds of faults and operations at once', {
    ...UNDER_LOAD,
    surplus: [0, 2],
    startsMs: 500,
    keys: [2, 3, 8],
    bound: [0, 0.5, 1],
    locks: { requests: [0, 20] },
    faults: {
      break: [0, 4],
      partition: [0, 2],
      link: [0, 1],
      slow: [0, 2],
      crash: [0, 3],
      blackout: [0, 1],
      stop: [0, 2],
      freeze: [0, 2],
      kill: [0, 2],
      skew: [0, 1],
      fullDisk: [0, 1],
      wipe: [0, 1],
      damage: [0, 1],
      grow: [0, 1],
      shrink: [0, 1],
      replace: [0, 2],
    },
  }),
];
