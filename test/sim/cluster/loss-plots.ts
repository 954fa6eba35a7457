/**
 * Runs in which seats change hands, and at some moment of that one machine is lost. Drawn at random a run never comes
 * to that: there a machine fails only while the others can do without it, and here the library has to see to that.
 */
import type { Random } from '../../../kv/testing/random.ts';
import { silenceMsOf } from '../../../runtime/node/network-options.ts';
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
