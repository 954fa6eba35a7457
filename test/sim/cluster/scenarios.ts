/** The simulations of whole clusters, by what happens to them. */
import type { Scenario } from '../scenario.ts';
import { replacementsOf } from './controls.ts';
import { IN_SMALL } from './in-small.ts';
import { drawPlot, SEATS } from './lock-plots.ts';
import { drawLoss, drawThrong } from './loss-plots.ts';
import type { Spec } from './parameters.ts';
import { drawPlan, knobsOf } from './plan.ts';
import { runCluster } from './run.ts';
import { loadSystem, type System } from './system.ts';

const loaded: Map<string, Promise<System>> = new Map();

/** The compiled library, or a copy with a control's rule switched off, or with small limits. Loaded once. */
function loadFor(off: string | undefined, isSmall = false): Promise<System> {
  const name = `${off ?? ''} ${isSmall}`;
  let system = loaded.get(name);
  if (system === undefined)
    loaded.set(name, (system = loadSystem([...replacementsOf(off), ...(isSmall ? IN_SMALL : [])])));
  return system;
}

export const loadSmall = (off: string | undefined): Promise<System> => loadFor(off, true);

/** `load` gives the program that is simulated. */
export function createClusterScenario(
  name: string,
  about: string,
  spec: Spec,
  load: (off: string | undefined) => Promise<System> = loadFor,
): Scenario {
  return {
    name: `cluster/${name}`,
    about,
    oneIn: spec.isLong === true ? 8 : 4,
    run: async (seed, options) => runCluster(await load(options.off), spec, seed, options),
    knobs: (seed) => knobsOf(drawPlan(seed, spec, {})),
  };
}

const ONE_LOSS: Spec = {
  isLong: true,
  sizes: [3],
  surplus: [1, 3],
  latencyMs: [
    [40, 48],
    [5, 40],
  ],
  netTicktimeMs: [4000, 60_000],
  plot: drawLoss,
};

const LINKS: Spec = {
  isLong: true,
  surplus: [0, 1],
  busyMs: [2000, 6000],
  faults: { link: [2, 8], resize: [1, 3], replace: [0, 2], kill: [0, 2], slow: [0, 2] },
};

export const CLUSTER_SCENARIOS: readonly Scenario[] = [
  createClusterScenario('founding', 'whole nodes that start in any order over bad connections, and found one cluster', {
    startsMs: 3000,
    faultsFromStart: true,
    busyMs: [500, 4000],
    operations: [5, 20],
    faults: { break: [0, 4], partition: [0, 2], slow: [0, 2], freeze: [0, 2], crash: [0, 4] },
  }),
  createClusterScenario(
    'founders',
    'whole nodes that crash and start again while they found a cluster, with slow disks',
    {
      startsMs: 300,
      faultsFromStart: true,
      busyMs: [300, 1500],
      operations: [2, 8],
      saveMs: [[1, 60]],
      faults: { crash: [2, 8], break: [0, 2], partition: [0, 2] },
      faultMsMax: 150,
    },
  ),
  createClusterScenario(
    'full-disks',
    'whole nodes whose disks are full at times while they found a cluster, crash and start again',
    {
      startsMs: 300,
      faultsFromStart: true,
      busyMs: [300, 1200],
      operations: [2, 8],
      saveMs: [[1, 30]],
      faults: { fullDisk: [4, 14], crash: [0, 4], break: [0, 2] },
      faultMsMax: 150,
    },
  ),
  createClusterScenario('shuffling', 'whole nodes; answers take different times', {
    operations: [20, 80],
    faults: { slow: [0, 4] },
  }),
  createClusterScenario('losing', 'whole nodes; connections break and lose what was under way', {
    faults: { break: [2, 12], slow: [0, 3] },
  }),
  createClusterScenario(
    'partitioning',
    'whole nodes; the network falls apart, one way and both ways, noticed and not',
    {
      faults: { partition: [1, 4], break: [0, 3], freeze: [0, 2] },
    },
  ),
  createClusterScenario('restarts', 'whole nodes that crash, stop and start again, with what they had saved', {
    busyMs: [1000, 5000],
    faults: { crash: [1, 5], stop: [0, 3], killBucket: [0, 2], kill: [0, 2], break: [0, 3], freeze: [0, 1] },
  }),
  createClusterScenario('blackout', 'whole nodes that all lose their memory at once: the bucket begins anew, empty', {
    busyMs: [1000, 4000],
    faults: { blackout: [1, 2], break: [0, 2], partition: [0, 1], kill: [0, 1] },
  }),
  createClusterScenario(
    'disks',
    'whole nodes with disks that all lose power at once, again and again: nothing is lost',
    {
      isOnDisk: true,
      busyMs: [1000, 5000],
      faults: {
        blackout: [1, 3],
        crash: [0, 5],
        stop: [0, 3],
        break: [0, 3],
        partition: [0, 1],
        kill: [0, 2],
        killBucket: [0, 2],
      },
    },
  ),
  createClusterScenario(
    'hanging',
    'whole nodes whose disks hang, and write what was given up, while seats change hands',
    {
      isLong: true,
      isOnDisk: true,
      surplus: [1, 1],
      busyMs: [12_000, 20_000],
      faults: { hangDisk: [1, 3], replace: [0, 2], grow: [0, 1], crash: [0, 3], killBucket: [0, 1], break: [0, 2] },
    },
  ),
  createClusterScenario('slow-disks', 'whole nodes whose votes on members take seconds, and are asked for again', {
    isLong: true,
    surplus: [1, 1],
    busyMs: [8000, 15_000],
    saveMs: [[300, 1200]],
    faults: { replace: [0, 2], grow: [0, 1], crash: [0, 3], stop: [0, 1], break: [0, 3], partition: [0, 1] },
  }),
  createClusterScenario('membership', 'whole nodes that get and lose seats: growing, shrinking, one for another', {
    isLong: true,
    surplus: [1, 2],
    busyMs: [1000, 5000],
    faults: { grow: [0, 2], shrink: [0, 2], replace: [0, 3], break: [0, 3], slow: [0, 1] },
  }),
  createClusterScenario('lifetimes', 'whole nodes; keys bound to processes, nodes, keys and times', {
    bound: [0.5, 1],
    busyMs: [500, 4000],
    faults: { break: [0, 3], partition: [0, 1], nodeSplit: [0, 2], skew: [0, 2], kill: [0, 2] },
  }),
  createClusterScenario(
    'flux',
    'whole nodes that get and lose seats while others crash, are cut off, and stand still',
    {
      isLong: true,
      surplus: [1, 2],
      busyMs: [1000, 5000],
      bound: [0, 0.5],
      faults: {
        grow: [0, 2],
        shrink: [0, 2],
        replace: [0, 3],
        break: [0, 3],
        crash: [0, 3],
        killBucket: [0, 1],
        partition: [0, 1],
        freeze: [0, 1],
        kill: [0, 1],
      },
    },
  ),
  createClusterScenario('disk-flux', 'whole nodes with disks that get, lose and hand over seats while others crash', {
    isLong: true,
    isOnDisk: true,
    surplus: [1, 2],
    busyMs: [1000, 5000],
    faults: {
      grow: [0, 2],
      shrink: [0, 2],
      replace: [0, 3],
      stop: [0, 3],
      break: [0, 2],
      crash: [0, 3],
      partition: [0, 1],
    },
  }),
  createClusterScenario('one-loss', 'whole nodes, one of which is lost while seats change hands: it goes on', ONE_LOSS),
  createClusterScenario('disk-loss', 'the same with disks', { ...ONE_LOSS, isOnDisk: true }),
  createClusterScenario('throng', 'whole nodes, several of which go just as the seats change: no value is lost', {
    isLong: true,
    sizes: [4, 4, 5],
    surplus: [0, 1],
    startsMs: 50,
    busyMs: [600, 600],
    operations: [2, 5],
    faults: {},
    plot: drawThrong,
  }),
  createClusterScenario(
    'links',
    'whole nodes, some pairs of which are cut off, get and lose many seats at once',
    LINKS,
  ),
  createClusterScenario('lock-links', 'the same with locks', {
    ...LINKS,
    operations: [0, 0],
    locks: { asks: [10, 50] },
  }),
  createClusterScenario('merging', 'whole nodes that contend for one register, while one after the other merges', {
    isLong: true,
    sizes: [3],
    keys: [1],
    puts: [0],
    changes: [0.9],
    operations: [100, 300],
    busyMs: [2000, 4000],
    latencyMs: [
      [0.1, 3],
      [1, 15],
    ],
    faults: { killBucket: [5, 5], crash: [2, 6], slow: [4, 12] },
    faultMsMax: 300,
  }),
  createClusterScenario(
    'pieces',
    'whole nodes that treat a few keys as they would a million: all sleep, merges and ends go a piece at a time',
    {
      isLong: true,
      surplus: [0, 1],
      busyMs: [1000, 4000],
      keys: [3, 8],
      bound: [0.3, 0.8],
      faults: { replace: [0, 2], crash: [1, 4], stop: [0, 2], kill: [0, 2], break: [0, 4], partition: [0, 1] },
    },
    loadSmall,
  ),
  createClusterScenario(
    'lock-pieces',
    'the same with locks',
    {
      isLong: true,
      operations: [0, 0],
      busyMs: [1000, 4000],
      locks: { asks: [10, 50] },
      faults: { crash: [0, 3], kill: [0, 3], break: [0, 3], partition: [0, 1], freeze: [0, 1] },
    },
    loadSmall,
  ),
  createClusterScenario('forging', 'whole nodes; somebody answers proposers in the name of members all the while', {
    isForged: true,
    keys: [1, 2],
    faults: { break: [0, 3], slow: [0, 3] },
  }),
  createClusterScenario('onlookers', 'whole nodes that list and watch keys, are cut off, restart, and change seats', {
    isLong: true,
    hasOnlookers: true,
    sizes: [3, 3, 3, 5],
    surplus: [0, 1],
    operations: [0, 0],
    busyMs: [1000, 6000],
    faults: {
      break: [0, 8],
      slow: [0, 2],
      partition: [0, 2],
      nodeSplit: [0, 1],
      freeze: [0, 1],
      crash: [0, 2],
      stop: [0, 1],
      kill: [0, 3],
      replace: [0, 1],
      grow: [0, 1],
    },
  }),
  createClusterScenario('locks', 'whole nodes whose processes ask for locks, give up and end; nothing else fails', {
    operations: [0, 0],
    busyMs: [300, 2500],
    locks: { asks: [10, 60] },
  }),
  createClusterScenario('lock-crowds', 'whole nodes with more callers than their locks can serve, and faults', {
    isLong: true,
    operations: [0, 0],
    busyMs: [500, 1500],
    locks: { asks: [80, 200], isCrowd: true },
    faults: { crash: [0, 1], break: [0, 3], slow: [0, 3], partition: [0, 1], freeze: [0, 1] },
  }),
  createClusterScenario(
    'lock-faults',
    'whole nodes whose processes ask for locks, while they are cut off, stand still, restart, and members change',
    {
      isLong: true,
      surplus: [0, 1],
      operations: [0, 0],
      busyMs: [1000, 5000],
      locks: { asks: [10, 50] },
      faults: {
        break: [0, 4],
        partition: [0, 3],
        nodeSplit: [0, 3],
        slow: [0, 1],
        crash: [0, 2],
        stop: [0, 1],
        freeze: [0, 2],
        sleep: [0, 1],
        kill: [0, 2],
        killBucket: [0, 1],
        skew: [0, 1],
        grow: [0, 1],
        shrink: [0, 1],
        replace: [0, 1],
      },
    },
  ),
  createClusterScenario(
    'lock-takeovers',
    'whole nodes, one of which has a lock and is not heard by a quorum; the others wait for it',
    {
      sizes: [SEATS],
      surplus: [0, 1],
      operations: [0, 0],
      busyMs: [0, 0],
      latencyMs: [
        [0.05, 0.5],
        [5, 15],
      ],
      locks: {
        asks: [3, 3],
        times: [
          { beatMs: 50, fenceMs: 400, stopMs: 250 },
          // so long that one percent of it shows
          { beatMs: 1000, fenceMs: 6000, stopMs: 20 },
        ],
      },
      plot: drawPlot,
    },
  ),
  createClusterScenario('lock-amnesia', 'whole nodes; those without a seat hold locks while all members restart', {
    sizes: [1, 3],
    surplus: [2, 2],
    operations: [0, 0],
    busyMs: [500, 1500],
    faultMsMax: 800,
    locks: { asks: [20, 50] },
    faults: { membersOut: [1, 1], nodeSplit: [0, 2] },
  }),
  createClusterScenario(
    'lock-servers',
    'whole nodes whose lock servers, and other processes of the store, are killed',
    {
      sizes: [3],
      operations: [0, 0],
      busyMs: [500, 1500],
      locks: { asks: [10, 25] },
      faults: { kill: [3, 8] },
    },
  ),
  createClusterScenario('ruin', 'whole nodes, too many of which lose their memory: when all are back it goes on', {
    isLong: true,
    isReckless: true,
    sizes: [3],
    surplus: [0, 2],
    operations: [0, 0],
    busyMs: [300, 6000],
    faults: { blackout: [0, 1], stop: [1, 4], crash: [0, 3], nodeSplit: [0, 2], replace: [0, 1], grow: [0, 1] },
  }),
  createClusterScenario('everything', 'whole nodes; all faults at once, parameters drawn from the seed', {
    isLong: true,
    surplus: [0, 1],
    startsMs: 500,
    busyMs: [500, 5000],
    operations: [5, 60],
    bound: [0, 0.5, 1],
    faults: {
      break: [0, 6],
      partition: [0, 2],
      nodeSplit: [0, 1],
      slow: [0, 2],
      crash: [0, 3],
      stop: [0, 2],
      freeze: [0, 2],
      kill: [0, 2],
      killBucket: [0, 1],
      skew: [0, 2],
      grow: [0, 1],
      shrink: [0, 1],
      replace: [0, 1],
    },
  }),
];
