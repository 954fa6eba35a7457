/** The published table of every everyday call in every mode. */
import type { BenchCase } from '../case.ts';
import { selectVariants } from '../cases/index.ts';
import { MODES, PLAIN } from '../cases/matrix.bench.ts';
import { WORKLOAD_NAMES } from '../load/workloads.ts';
import type { Report } from '../report.ts';
import { findFigure, readFigure, round } from './rows.ts';

const CASE = 'matrix/calls';

export const matrixCase = (): BenchCase => selectVariants(CASE, [...MODES, PLAIN], 1);

/** Returns the header and a row for each call. A cell has the rate of 64 callers and the latency of one. */
export function readMatrix(report: Report): string[][] {
  const cell = (variant: string, call: string): string =>
    ['rate', 'p50'].flatMap((kind) => findFigure(report, CASE, variant, `${kind}@${call}`)?.value ?? []).join(', ');
  return [
    ['Call', ...MODES, PLAIN],
    ...WORKLOAD_NAMES.map((call) => [call, ...[...MODES, PLAIN].map((variant) => cell(variant, call))]),
  ];
}

/** Returns a list item for each call that has a higher rate on Postgres alone than in Postgres mode. */
export function matrixLosses(report: Report): string[] {
  return WORKLOAD_NAMES.flatMap((call) => {
    const plain = findFigure(report, CASE, PLAIN, `rate@${call}`)?.speed ?? 0;
    const factor = plain / readFigure(report, CASE, 'Postgres', `rate@${call}`).speed;
    return factor < 1.05 ? [] : [`- **Postgres mode, ${call}:** ${PLAIN} is ${round(factor)} times as fast.`];
  });
}
