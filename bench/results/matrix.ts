/** The published table of every everyday call in every mode. */
import type { BenchCase } from '../case.ts';
import { selectVariants } from '../cases/index.ts';
import { PLAIN } from '../cases/matrix.bench.ts';
import { MODES, type Mode } from '../load/modes.ts';
import { WORKLOAD_NAMES, type WorkloadName } from '../load/workloads.ts';
import type { Report } from '../report.ts';
import { findFigure, formatLoss, readFigure, round } from './rows.ts';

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

const SLOW_FACTOR = 5;
const LARGE_WRITE_REASON = 'It is limited by copying and syncing bytes.';

const REASONS: Readonly<Partial<Record<WorkloadName, string>>> = {
  'get, 100 KB': 'It is limited by copying bytes.',
  'set, 100 KB': LARGE_WRITE_REASON,
  'update, 100 KB': LARGE_WRITE_REASON,
  'lock, new keys': 'It takes two writes, while a lock that stays takes almost none.',
  'lock, one key': 'It has one holder at a time, and each hand-over between instances takes a write and a notice.',
  'once, new keys': 'It reads the result, takes a lock with a new key, reads again and stores the result.',
};

export const matrixCase = (): BenchCase => selectVariants(CASE, [...MODES, PLAIN], 1);

const labelOf = (mode: Mode): string => `${mode === 'peers' ? 'Paxos' : mode} mode`;

/** Returns the header and a row for each call. A cell has the rate of 64 callers and the latency of one. */
export function readMatrix(
  report: Report,
  calls: readonly WorkloadName[] = WORKLOAD_NAMES,
  modes: readonly Mode[] = MODES,
): string[][] {
  const cell = (variant: string, call: string): string =>
    ['rate', 'p50'].flatMap((kind) => findFigure(report, CASE, variant, `${kind}@${call}`)?.value ?? []).join(', ');
  return [
    ['Call', ...modes.map(labelOf), PLAIN],
    ...calls.map((call) => [LABELS[call], ...[...modes, PLAIN].map((variant) => cell(variant, call))]),
  ];
}

/** Lists the calls that are far slower than their form with a short value and one key per caller. */
export function describeSlowCalls(report: Report): string {
  const rate = (mode: Mode, call: string): number => readFigure(report, CASE, mode, `rate@${call}`).speed;
  const items = WORKLOAD_NAMES.flatMap((call) => {
    const usual = call.replace(/^once/, 'set').replace(/,.*/, ', own keys');
    const factors = MODES.map((mode) => rate(mode, usual) / rate(mode, call));
    const worst = Math.max(...factors);
    const mode = MODES[factors.indexOf(worst)] as Mode;
    const item = `- **${LABELS[call]}** is ${round(worst)} times slower in ${labelOf(mode)}. ${REASONS[call] ?? ''}`;
    return worst > SLOW_FACTOR ? [item.trim()] : [];
  });
  if (items.length === 0) return '';
  return `These calls are more than ${SLOW_FACTOR} times slower than the same call with a short value and one key per caller.
Each item names its worst mode, and \`once\` is compared with a write.

${items.join('\n')}`;
}

/** Returns a list item for each call that has a higher rate on Postgres alone than in Postgres mode. */
export function matrixLosses(report: Report): string[] {
  return WORKLOAD_NAMES.flatMap((call) => {
    const plain = findFigure(report, CASE, PLAIN, `rate@${call}`)?.speed ?? 0;
    const factor = plain / readFigure(report, CASE, 'Postgres', `rate@${call}`).speed;
    return formatLoss(`${LABELS[call]}, in Postgres mode`, [[PLAIN, factor]]);
  });
}
