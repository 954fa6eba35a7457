/**
 * Runs in which one machine is permanently lost during a membership change. The store must keep serving. Random faults
 * rarely hit that moment.
 */
import type { Random } from '../../../kv/tools/testing/random.ts';
import { silenceMsOf } from '../../../runtime/node/networking.ts';
import type { FaultKind, Parameters } from './parameters.ts';
import { drawFault, type PlannedFault, type Plot } from './plan.ts';

/** One step takes about this many consecutive messages. */
const HOPS = 30;
/** A machine that stops or is lost stays away until everything heals. */
const PERMANENT_MS = 600_000;

export function drawLoss(random: Random, parameters: Parameters): Plot {
  const { machines, clusterSize, latencyMs, busyMs, netTicktimeMs } = parameters;
  const stepMs = HOPS * latencyMs[1];
  const beginMs = busyMs / 2;
  const fault = (kind: FaultKind, atMs: number): PlannedFault => ({
    ...drawFault(random, parameters, kind),
    atMs,
    forMs: PERMANENT_MS,
  });
  const kind = random.pick(['replace', 'replace', 'grow', 'stop', 'stop'] as const);
  const first = random.below(clusterSize);
  // Each step has a non-voting node to take the vote.
  const steps = Array.from({ length: 1 + random.below(machines - clusterSize) }, (_, i) => ({
    ...fault(kind, beginMs + i * random.pick([0, random.between(0, stepMs)])),
    a: (first + i) % clusterSize,
  }));
  const lostMs = beginMs + random.between(0, steps.length * stepMs);
  return {
    requests: [],
    faults: [...steps, { ...fault('crash', lostMs), isNoticed: random.chance(0.3) }],
    busyMs: lostMs + 2 * silenceMsOf({ threads: 0, netTicktimeMs }) + 10 * stepMs,
  };
}
