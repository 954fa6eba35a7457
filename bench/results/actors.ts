/** The published tables that compare durable actors with other systems. */
import type { BenchCase } from '../case.ts';
import { selectVariants } from '../cases/index.ts';
import { BULLMQ, DBOS, GRAPHILE, PG_BOSS, RESTATE } from '../load/job-queues.ts';
import { LOCAL, ON_POSTGRES } from '../load/single-instance.ts';
import type { Report } from '../report.ts';
import { formatLoss, readFigure } from './rows.ts';

interface Entry {
  readonly label: string;
  readonly variant: string;
  /** How the callers reach the system, and what it syncs. */
  readonly setup: readonly [reached: string, synced: string];
  /** The entry of quorate that is listed as a loss if this system is faster. */
  readonly rivalOf?: Entry;
}

export interface Comparison {
  readonly title: string;
  readonly caseName: string;
  /** The header of each figure's column. */
  readonly figures: Readonly<Record<string, string>>;
  readonly entries: readonly Entry[];
}

const WAL = 'Postgres WAL';
const IN_PROCESS_ON_POSTGRES = ['in process', WAL] as const;
const OVER_SQL = ['SQL', WAL] as const;
const RESTATE_SETUP = ['HTTP', 'its log in RocksDB'] as const;

const LOCAL_MODE: Entry = { label: 'quorate, local mode', variant: LOCAL, setup: ['in process', 'its log file'] };
const POSTGRES_MODE: Entry = { label: 'quorate, Postgres mode', variant: ON_POSTGRES, setup: IN_PROCESS_ON_POSTGRES };
const ONE_ON_POSTGRES: Entry = { ...POSTGRES_MODE, variant: 'quorate, 1 instance on Postgres' };
const THREE_ON_POSTGRES: Entry = { ...POSTGRES_MODE, label: 'quorate, Postgres mode, 3 instances' };
const THREE_ON_PAXOS: Entry = {
  label: 'quorate, Paxos mode, 3 instances',
  variant: 'quorate, Paxos',
  setup: ['in process', 'log files of a quorum'],
};
const PLAIN_UPDATE: Entry = {
  label: 'Plain `UPDATE`, 3 instances',
  variant: 'plain UPDATE, on Postgres',
  setup: OVER_SQL,
  rivalOf: THREE_ON_POSTGRES,
};

export const COUNTERS: Comparison = {
  title: 'Counter',
  caseName: 'actors/call',
  figures: { one: 'one key', rate: '1,000 keys', p50: 'p50 latency' },
  entries: [
    LOCAL_MODE,
    { label: 'workerd', variant: 'workerd', setup: ['HTTP', 'a SQLite file per object'], rivalOf: LOCAL_MODE },
    { label: 'Restate', variant: 'Restate', setup: RESTATE_SETUP, rivalOf: LOCAL_MODE },
    ONE_ON_POSTGRES,
    { label: 'DBOS', variant: 'DBOS', setup: IN_PROCESS_ON_POSTGRES, rivalOf: ONE_ON_POSTGRES },
    THREE_ON_POSTGRES,
    PLAIN_UPDATE,
    THREE_ON_PAXOS,
    {
      label: 'quorate, Redis mode, 3 instances',
      variant: 'quorate, on Redis',
      setup: ['in process', 'Redis AOF of a quorum'],
    },
  ],
};

export const QUEUES: Comparison = {
  title: 'Job queue',
  caseName: 'actors/messages',
  figures: { rate: 'jobs handled' },
  entries: [
    LOCAL_MODE,
    { label: 'BullMQ', variant: BULLMQ.name, setup: ['in process', 'Redis AOF'], rivalOf: LOCAL_MODE },
    { label: 'Restate', variant: RESTATE.name, setup: RESTATE_SETUP, rivalOf: LOCAL_MODE },
    POSTGRES_MODE,
    ...[PG_BOSS, GRAPHILE, DBOS].map(({ name }) => ({
      label: name,
      variant: name,
      setup: IN_PROCESS_ON_POSTGRES,
      rivalOf: POSTGRES_MODE,
    })),
  ],
};

const COMPARISONS = [COUNTERS, QUEUES];

/** Returns the cases with only the variants that the tables show. */
export function actorCases(): BenchCase[] {
  return COMPARISONS.map(({ caseName, entries }) => {
    const names = entries.map(({ variant }) => variant);
    return selectVariants(caseName, names, 1);
  });
}

/** Returns the header and a row for each system. */
export function readComparison(report: Report, { title, caseName, figures, entries }: Comparison): string[][] {
  const cells = (variant: string): string[] =>
    Object.keys(figures).map((figure) => readFigure(report, caseName, variant, figure).value);
  return [
    [title, ...Object.values(figures), 'reached', 'syncs'],
    ...entries.map(({ label, variant, setup }) => [label, ...cells(variant), ...setup]),
  ];
}

/** Returns the README's row for 1,000 actors on three instances: Paxos mode, Postgres mode and plain Postgres. */
export function readActorCalls(report: Report): string[] {
  const cell = ({ variant }: Entry): string =>
    ['rate', 'p50'].map((figure) => readFigure(report, COUNTERS.caseName, variant, figure).value).join(', ');
  return ['Actor call, 1,000 actors', ...[THREE_ON_PAXOS, THREE_ON_POSTGRES, PLAIN_UPDATE].map(cell)];
}

export function actorLosses(report: Report): string[] {
  return COMPARISONS.flatMap(({ title, caseName, figures, entries }) =>
    Object.entries(figures).flatMap(([figure, header]) => {
      const speedOf = ({ variant }: Entry): number => readFigure(report, caseName, variant, figure).speed;
      return entries.flatMap((ours) => {
        const rivals = entries.filter(({ rivalOf }) => rivalOf === ours);
        const factors = rivals.map((rival) => [rival.label, speedOf(rival) / speedOf(ours)] as const);
        return formatLoss(`${title}, ${header} (${ours.label})`, factors);
      });
    }),
  );
}
