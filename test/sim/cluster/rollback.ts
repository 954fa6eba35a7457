/** Runs in which a voter returns from an older snapshot, and first meets only a voter that lacks later writes. */
import type { Random } from '../../../kv/tools/testing/random.ts';
import type { FaultKind, Parameters } from './parameters.ts';
import { drawFault, type PlannedFault, type Plot } from './plan.ts';

/** The network works for this long after the snapshot. */
export const WITNESS_MS = 600;

export function drawRollback(random: Random, parameters: Parameters): Plot {
  const { busyMs } = parameters;
  const restored = random.below(3);
  const snapshotMs = random.between(0, busyMs / 10);
  const [splitMs, restoreMs] = [snapshotMs + WITNESS_MS, random.between(0.5, 0.7) * busyMs];
  const fault = (kind: FaultKind, offset: number, atMs: number, untilMs: number): PlannedFault => ({
    ...drawFault(random, parameters, kind),
    a: (restored + offset) % 3,
    isNoticed: true,
    atMs,
    forMs: untilMs - atMs,
  });
  const faults = [
    fault('rollback', 0, snapshotMs, restoreMs),
    fault('nodeSplit', 1, splitMs, restoreMs),
    fault('nodeSplit', 2, restoreMs, busyMs),
  ];
  return { requests: [], faults, busyMs };
}
