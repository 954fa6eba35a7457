/**
 * The default run of `npm run bench`: a few headline variants that need only Node.js, printed as one table.
 *
 * A variant that starts a cluster takes about 14 seconds. Keep the total below two minutes on two cores.
 */
import type { BenchCase } from './case.ts';
import { selectVariants } from './cases/index.ts';
import type { CaseResult, VariantResult } from './harness.ts';
import { LEVELS } from './load/levels.ts';
import { formatFooter, significant, type Report } from './report.ts';

interface Headline {
  readonly caseName: string;
  readonly operation: string;
  readonly variant: string;
  readonly setup: string;
  /** The numbers of concurrent requests to show. Omitted when a case has one caller and measures only a rate. */
  readonly levels?: readonly number[];
}

const DEFAULTS = { variant: 'quorate', setup: '3 nodes, default options', levels: LEVELS };
const IN_MEMORY = { variant: 'quorate, memory, one thread', setup: '3 nodes, memory, threads: 0', levels: LEVELS };

const HEADLINES: readonly Headline[] = [
  { caseName: 'kv/durable', operation: 'Paxos round (put)', ...DEFAULTS, variant: 'quorate, put' },
  {
    caseName: 'kv/durable',
    operation: 'Floor of a round',
    variant: 'floor',
    setup: '3 bare durable copies',
    levels: LEVELS,
  },
  { caseName: 'kv/put', operation: 'Paxos round (put)', ...IN_MEMORY },
  { caseName: 'kv/read', operation: 'Linearizable get', ...DEFAULTS },
  { caseName: 'locks/new', operation: 'withLock, new key', ...DEFAULTS },
  { caseName: 'otp/call/1', operation: 'GenServer.call', variant: 'quorate', setup: '1 node, default options' },
];

const HEADER = ['operation', 'setup', 'in flight', 'ops/s', 'p50 ms', 'p99 ms'];
/** The first columns are text and are aligned left. The others are numbers. */
const TEXT_COLUMNS = 2;

const NOTES = [
  'Each node is an OS process on this machine, and the first node also generates the load.',
  'Every put writes a new key. By default, each node syncs it to the temporary directory before it replies.',
  'The floor sends and syncs the same keys, without any logic.',
  'With threads: 0 the caller shares a thread with the sockets and the store, and implicitSelf is false.',
  'To compare with etcd, Postgres, Redis and the BEAM, see bench/RESULTS.md. For all cases, use --all.',
];

/** Returns the headline cases, each reduced to the variants that the table shows. */
export function selectHeadlines(): BenchCase[] {
  return HEADLINES.map(({ caseName, variant }) => selectVariants(caseName, [variant], 1));
}

export function formatSummary(report: Report): string {
  const rows = report.cases.flatMap(rowsOfCase);
  const failures = report.cases.flatMap(({ name, variants }) =>
    variants
      .filter(({ error }) => error !== null)
      .map((variant) => `${name} (${variant.name}) FAILED: ${variant.error}`),
  );
  const lines = [...alignColumns([HEADER, ...rows]), '', ...failures, ...NOTES, ...formatFooter(report, 'Medians.')];
  return `${lines.join('\n')}\n`;
}

function rowsOfCase({ name, variants }: CaseResult): string[][] {
  return variants.flatMap((variant) => {
    const { operation, setup, levels } = HEADLINES.find(
      (one) => one.caseName === name && one.variant === variant.name,
    ) as Headline;
    const label = [operation, setup];
    if (levels === undefined) return [[...label, '1', ...formatFigures(variant, '')]];
    return levels.map((level) => [...label, String(level), ...formatFigures(variant, `@${level}`)]);
  });
}

function formatFigures({ figures }: VariantResult, suffix: string): string[] {
  const rate = figures[`rate${suffix}`]?.median;
  const latencies = ['p50', 'p99'].map((name) => figures[`${name}${suffix}`]?.median);
  return [
    rate?.toLocaleString('en-US', { maximumSignificantDigits: 3 }) ?? '-',
    ...latencies.map((micros) => (micros === undefined ? '-' : significant(micros / 1000))),
  ];
}

function alignColumns(rows: readonly (readonly string[])[]): string[] {
  const widths = HEADER.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const pad = (cell: string, column: number): string =>
    column < TEXT_COLUMNS ? cell.padEnd(widths[column] as number) : cell.padStart(widths[column] as number);
  return rows.map((row) => row.map(pad).join('  '));
}
