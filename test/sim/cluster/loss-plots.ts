/**
 * Runs in which seats change hands, and at some moment of that one machine is lost. Drawn at random a run never comes
 * to that: there a machine fails only while the others can do without it, and here the library has to see to that.
 */
import type { Random } from '../../../kv/testing/random.ts';
import { silenceMsOf } from '../../../runtime/node/networking.ts';
import type { FaultKind, Parameters } from './parameters.ts';
import { drawFault, type PlannedFault, type Plot } from './plan.ts';

/** A change of one seat is over when so many messages have followed each other. */
const HOPS = 30;
/** Whoever stops or is lost stays away until everything heals. */
const FOR_GOOD_MS = 600_000;

export function drawLoss(random: Random, parameters: Parameters): Plot {
  const { machines, clusterSize, latencyMs, busyMs, netTicktimeMs } = parameters;
  const stepMs = HOPS * latencyMs[1];
  const beginMs = busyMs / 2;
  const fault = (kind: FaultKind, atMs: number): PlannedFault => ({
    ...drawFault(random, parameters, kind),
    atMs,
    forMs: FOR_GOOD_MS,
  });
  const kind = random.pick(['replace', 'replace', 'grow', 'handOver', 'handOver'] as const);
  const first = random.below(clusterSize);
  // each has a machine for its seat
  const steps = Array.from({ length: 1 + random.below(machines - clusterSize) }, (_, i) => ({
    ...fault(kind, beginMs + i * random.pick([0, random.between(0, stepMs)])),
    a: (first + i) % clusterSize,
  }));
  const lostMs = beginMs + random.between(0, steps.length * stepMs);
  return {
    asks: [],
    faults: [...steps, { ...fault('loss', lostMs), isTold: random.chance(0.3) }],
    busyMs: lostMs + 2 * silenceMsOf({ threads: 0, netTicktimeMs }) + 10 * stepMs,
  };
}

/**
 * Between a step of the cluster and that of its buckets one machine is cut off and others go, each only if the rest can
 * do without it. The step must not be one more loss. Drawn at random a run hardly ever comes to that.
 */
export function drawThrong(random: Random, parameters: Parameters): Plot {
  const { machines, clusterSize } = parameters;
  const fault = (kind: FaultKind, fromMs: number, toMs: number): PlannedFault => ({
    ...drawFault(random, parameters, kind),
    atMs: random.between(fromMs, toMs),
  });
  const kind = random.pick<FaultKind>(machines > clusterSize ? ['shrink', 'replace', 'replace', 'grow'] : ['shrink']);
  const step = fault(kind, 500, 500);
  const split = { ...fault('nodeSplit', 450, 600), isTold: true, forMs: random.between(20, 600) };
  const ends = Array.from({ length: 3 }, () =>
    fault(random.pick(['stop', 'stop', 'stop', 'crash'] as const), 500, 800),
  );
  return { asks: [], faults: [step, split, ...ends], busyMs: 1400 };
}
