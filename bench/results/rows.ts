/** The rows of the published comparison, and their figures in a report. */
import type { BenchCase } from '../case.ts';
import { selectVariants } from '../cases/index.ts';
import type { Report } from '../report.ts';

export const COLUMNS = ['etcd', 'Postgres', 'Redis', 'Redlock', 'BEAM', 'Not durable'] as const;
export type Column = (typeof COLUMNS)[number];

interface Peer {
  readonly variant: string;
  readonly column: Column;
  /** The name of the system, if it differs from the column. */
  readonly name?: string;
}

interface Row {
  readonly label: string;
  readonly caseName: string;
  readonly figure: string;
  readonly peers: readonly Peer[];
  readonly hasFloor?: boolean;
}

const ETCD: Peer = { variant: 'etcd', column: 'etcd' };
const POSTGRES: Peer = { variant: 'postgres', column: 'Postgres' };
const REDIS: Peer = { variant: 'redis', column: 'Redis' };
const REDLOCK: Peer = { variant: 'redlock', column: 'Redlock' };
const BEAM: Peer = { variant: 'beam', column: 'BEAM' };

function atBothLevels(operation: string, caseName: string, peers: readonly Peer[], hasFloor = true): Row[] {
  return [
    { label: `${operation}, 64 callers`, caseName, figure: 'rate@64', peers, hasFloor },
    { label: `${operation}, p50 latency`, caseName, figure: 'p50@1', peers, hasFloor },
  ];
}

const ROWS: readonly Row[] = [
  ...atBothLevels('Write', 'kv/durable', [
    ETCD,
    POSTGRES,
    REDIS,
    { variant: 'redis, not durable', column: 'Not durable', name: 'Redis' },
  ]),
  ...atBothLevels('Read', 'kv/read', [ETCD, POSTGRES, REDIS]),
  ...atBothLevels('Lock, one key per caller', 'locks/cycles', [
    ETCD,
    POSTGRES,
    REDLOCK,
    { variant: 'redlock, not durable', column: 'Not durable', name: 'Redlock' },
    { variant: 'postgres, not durable', column: 'Not durable', name: 'advisory lock' },
  ]),
  ...atBothLevels('Lock, new key each time', 'locks/new', [POSTGRES, REDLOCK], false),
  { label: 'Call on one thread', caseName: 'otp/call/100', figure: 'rate', peers: [BEAM] },
  { label: 'Call across threads', caseName: 'otp/threads', figure: 'many', peers: [BEAM] },
  { label: 'Call across nodes', caseName: 'otp/nodes', figure: 'many', peers: [BEAM] },
];

export interface PeerResult {
  readonly column: Column;
  readonly name: string;
  readonly value: string;
  /** Above 1 if quorate is faster than the peer, both for rates and for latencies. */
  readonly speedup: number;
}

export interface RowResult {
  readonly label: string;
  readonly ours: string;
  readonly floor: string;
  readonly peers: readonly PeerResult[];
}

/** Returns the cases with only the variants that the rows show. */
export function rowCases(isOursOnly = false): BenchCase[] {
  const rowsByCase = new Map(ROWS.map((row) => [row.caseName, row]));
  return [...rowsByCase.values()].map(({ caseName, peers, hasFloor = false }) => {
    const others = [...peers.map(({ variant }) => variant), ...(hasFloor ? ['floor'] : [])];
    return selectVariants(caseName, ['quorate', ...(isOursOnly ? [] : others)], 1);
  });
}

export interface Reading {
  /** Higher is faster, both for rates and for latencies. */
  readonly speed: number;
  readonly value: string;
}

export function findFigure(report: Report, caseName: string, variant: string, figure: string): Reading | undefined {
  const variants = report.cases.find(({ name }) => name === caseName)?.variants;
  const found = variants?.find(({ name }) => name === variant)?.figures[figure];
  if (found === undefined) return undefined;
  const { unit, median } = found;
  return unit === 'us'
    ? { speed: 1 / median, value: `${round(median / 1000)} ms` }
    : { speed: median, value: `${round(median)}/s` };
}

export function readFigure(report: Report, caseName: string, variant: string, figure: string): Reading {
  const found = findFigure(report, caseName, variant, figure);
  if (found === undefined) throw new Error(`The report has no ${figure} for ${variant} in ${caseName}.`);
  return found;
}

/** Returns only quorate's figure of each row. */
export function readOurs(report: Report): string[] {
  return ROWS.map(({ caseName, figure }) => readFigure(report, caseName, 'quorate', figure).value);
}

export function readRows(report: Report): RowResult[] {
  return ROWS.map(({ label, caseName, figure, peers, hasFloor = false }) => {
    const read = (variant: string): Reading => readFigure(report, caseName, variant, figure);
    const ours = read('quorate');
    return {
      label,
      ours: ours.value,
      floor: hasFloor ? read('floor').value : '',
      peers: peers.map(({ variant, column, name = column }) => {
        const { speed, value } = read(variant);
        return { column, name, value, speedup: ours.speed / speed };
      }),
    };
  });
}

export function describePeer({ column, name }: PeerResult): string {
  return column === 'Not durable' ? `${name} (not durable)` : name;
}

/** Returns a list item if one of the systems is faster than quorate. Each factor is its speed divided by quorate's. */
export function formatLoss(label: string, factors: readonly (readonly [system: string, factor: number])[]): string[] {
  // A difference that rounds to a factor of 1 is a tie.
  const faster = factors.filter(([, factor]) => factor >= 1.05);
  const facts = faster.map(([system, factor]) => `${system} is ${round(factor)} times as fast`);
  return facts.length === 0 ? [] : [`- **${label}:** ${facts.join('; ')}.`];
}

/** A third digit would suggest more precision than the runs have. */
export function round(value: number): string {
  return value.toLocaleString('en-US', { maximumSignificantDigits: 2 });
}
