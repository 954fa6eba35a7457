/** The published table of every everyday call in every mode. */
import type { BenchCase } from '../case.ts';
import { selectVariants } from '../cases/index.ts';
import { PLAIN } from '../cases/matrix.bench.ts';
import { MODES, type Mode } from '../load/modes.ts';
import { WORKLOAD_NAMES, type WorkloadName } from '../load/workloads.ts';
import type { Report } from '../report.ts';
import { findFigure, formatLoss, readFigure } from './rows.ts';

const CASE = 'matrix/calls';

const LABELS: Readonly<Record<WorkloadName, string>> = {
  'get, own keys': 'Read, one key per caller',
  'get, 100 KB': 'Read of 100 KB, one key per caller',
  'set, own keys': 'Write, one key per caller',
  'set, new keys': 'Write, new key each time',
  'set, one key': 'Write, one key for all',
  'set, 100 KB': 'Write of 100 KB, one key per caller',
  'update, own keys': 'Increment, one key per caller',
  'update, new keys': 'Increment, new key each time',
  'update, one key': 'Increment, one key for all',
  'update, 100 KB': 'Update of 100 KB, one key per caller',
  'lock, own keys': 'Lock, one key per caller',
  'lock, new keys': 'Lock, new key each time',
  'lock, one key': 'Lock, one key for all',
  'once, new keys': '`once`, new key each time',
};

export const matrixCase = (): BenchCase => selectVariants(CASE, [...MODES, PLAIN], 1);

/** Returns the header and a row for each call. A cell has the rate of 64 callers and the latency of one. */
export function readMatrix(
  report: Report,
  calls: readonly WorkloadName[] = WORKLOAD_NAMES,
  modes: readonly Mode[] = MODES,
): string[][] {
  const cell = (variant: string, call: string): string =>
    ['rate', 'p50'].flatMap((kind) => findFigure(report, CASE, variant, `${kind}@${call}`)?.value ?? []).join(', ');
  return [
    ['Call', ...modes.map((mode) => `${mode === 'peers' ? 'Paxos' : mode} mode`), PLAIN],
    ...calls.map((call) => [LABELS[call], ...[...modes, PLAIN].map((variant) => cell(variant, call))]),
  ];
}

/** Returns a list item for each call that has a higher rate on Postgres alone than in Postgres mode. */
export function matrixLosses(report: Report): string[] {
  return WORKLOAD_NAMES.flatMap((call) => {
    const plain = findFigure(report, CASE, PLAIN, `rate@${call}`)?.speed ?? 0;
    const factor = plain / readFigure(report, CASE, 'Postgres', `rate@${call}`).speed;
    return formatLoss(`${LABELS[call]}, in Postgres mode`, [[PLAIN, factor]]);
  });
}
