/** Generates the text of RESULTS.md and the performance tables of the README. */
import { formatFooter, type Report } from '../report.ts';
import { readTargets } from '../targets.ts';
import { matrixLosses, readMatrix } from './matrix.ts';
import { COLUMNS, describePeer, readFigure, readOurs, readRows, round, type Column, type RowResult } from './rows.ts';

export interface Results extends Report {
  readonly date: string;
  readonly processor: string;
  /** The name and version of each peer. */
  readonly versions: readonly string[];
  /** quorate's figures on another version of Node.js. */
  readonly beside?: Report;
}

const METHOD = `## What is measured

quorate runs through its public API with default options. The store rows use three voters, each in its own OS process.
Each peer is driven by its usual Node.js client: \`etcd3\` (gRPC), \`pg\`, \`ioredis\` and \`redlock\`.

| Column | Setup |
| - | - |
| etcd | Three members. Locks share one lease, so a cycle takes two writes. |
| Postgres | One server without replication, with a connection per caller. A write is a prepared upsert, and a lock is a row with an expiry time. |
| Redis | One server without replication, with \`appendfsync always\`. |
| Redlock | Three Redis servers with \`appendfsync always\`. |
| BEAM | \`gen_server:call\` in Erlang, with one scheduler in the one-thread row and the default schedulers otherwise. |
| Not durable | Redis and Redlock without persistence, and Postgres advisory locks. A server restart loses the data or the lock. |
| Floor | The messages and syncs of three Node.js processes, without any logic. |

- A write stores a short value under a new key. quorate uses \`kv.set\`, which takes one round for a new key.
- A read fetches one of 1,000 keys. Reads from quorate and etcd are linearizable.
- A lock row acquires and releases a free lock. With one key per caller, no caller ever waits, the lock
  [stays with its node](../docs/guides/locks.md#order-of-waiters), and most cycles need no write. With a new key, every cycle writes twice.
- The one actor is a counter on another node. Postgres runs \`UPDATE ... RETURNING\` on one row. This is the best case for
  an actor, because one write commits many calls. The second table has the usual case of many actors.
- A call is a \`GenServer.call\` from one of 100 callers. Calls do not touch the disk in either system.

## Limits of this comparison

- All servers and the load generator share one machine and one disk, and there is no network delay.
- quorate is embedded, so its caller is one of the voters. The caller of etcd, Postgres or Redis sends every request over a socket.
- quorate batches concurrent requests. The other clients send requests individually, and their CPU time counts against the peer.
- Absolute figures vary between runs. Compare the figures within a row, and treat small differences as a tie.

## Reproducing the results

Install etcd, Postgres, Redis and Erlang/OTP, and run \`npm run bench -- --results\`.
With \`--beside NODE\`, it then measures quorate again with that executable.
The command generates this page, the chart and \`results.json\`, which also has quartiles and p99 latencies.
All systems store their data in the temporary directory. If that directory is in memory, set \`TMPDIR\` to a directory on a disk.
\`npm run bench\` measures only quorate and needs only Node.js. \`npm run bench -- --help\` lists the other cases.
`;

const MATRIX_METHOD = `A cell has the rate of 64 callers, which are spread over three instances, and the p50 latency of a single caller.
Each rate is measured for one second, after two seconds of warm-up.
Redis mode uses three servers with \`appendfsync always\`.
An increment is a \`kv.update\`. Plain Postgres is a prepared upsert, or an advisory lock, which is not durable.

These calls can be more than five times slower than with one key per caller:

- **100 KB values** are limited by copying and syncing bytes.
- **A lock with a new key** takes two writes, while a lock that stays takes almost none.
- **A lock with one key for all** has one holder at a time, and each hand-over between instances takes a write and a notice.`;

export function formatResults(results: Results): string {
  const rows = readRows(results);
  const { beside } = results;
  const others = beside === undefined ? [] : [[`quorate, Node ${beside.node}`, ...readOurs(beside)]];
  const table = formatTable([
    ['Operation', `quorate, Node ${results.node}`, ...others.map(([title = '']) => title), ...COLUMNS, 'Floor'],
    ...rows.map((row, i) => [
      row.label,
      `**${row.ours}**`,
      ...others.map((column) => column[i + 1] ?? ''),
      ...COLUMNS.map((column) => formatCell(row, column)),
      row.floor,
    ]),
  ]);
  const losses = [...rows.flatMap(formatLoss), ...matrixLosses(results)];
  return `# Benchmark results

${table}

All callers run in one of three instances in Paxos mode. Latencies are measured with one caller.
Writes and locks are synced to disk before the reply, except in the column "Not durable".

![Speed of quorate relative to each of the other systems](results.svg)

The figures come from one run on ${results.date} (${results.processor}) with ${results.versions.join(', ')}.
${formatFooter(results, 'Each figure comes from one pass of several seconds, including the warm-up.').join('\n')}

## Every call in every mode

${formatTable(readMatrix(results))}

${MATRIX_METHOD}

${compareTables(results)}
${formatTargetSection('Targets of the store', STORE_METHOD, results, false)}${formatTargetSection('Durable actors', ACTOR_METHOD, results, true)}
## Where quorate loses

${losses.length === 0 ? 'No peer was faster in this run.' : losses.join('\n')}

${METHOD}`;
}

const STORE_METHOD = `A ratio compares rates, unless its row names a latency (p50). The store has three voters, unless a row names a mode.
The floor is three bare durable copies, and the other columns of the first table describe the peers.`;

const ACTOR_METHOD = `A ratio compares rates, unless its row names a latency (p50) or CPU time. 64 callers use 1,000 actors, on one instance in
local mode and on three in the other modes. The comparisons with job queues use one instance.
The floor does only the commits and socket writes that owned shards require. The baseline is an earlier release.
To record this table, \`--results\` also needs \`--baseline\` and the job queues that \`--help\` names.`;

function formatTargetSection(title: string, method: string, results: Results, isOfActors: boolean): string {
  const cases = results.cases.filter(({ name }) => name.startsWith('actors/') === isOfActors);
  const rows = readTargets({ ...results, cases });
  return rows.length === 0 ? '' : `\n## ${title}\n\n${formatTable(rows)}\n\n${method}\n`;
}

/** The two tables have different figures for the same call, and those of locks with new keys are far apart. */
function compareTables(results: Results): string {
  const first = readFigure(results, 'locks/new', 'quorate', 'rate@64').value;
  const second = readFigure(results, 'matrix/calls', 'peers', 'rate@lock, new keys').value;
  return `The two tables load Paxos mode differently, so their rates differ. For a lock with a new key, the first table has ${first} and
this one has ${second}. In the first table, one instance makes all calls, and the rate is that of two seconds after five seconds
of load. Here, three instances share the calls, and the burst is shorter. The run does not show how much each difference
contributes, so plan with the lower figure.`;
}

const README_CALLS = ['get, own keys', 'update, one key', 'lock, own keys', 'lock, one key', 'actor, warm'] as const;
const README_ROWS = ['Write, 64 callers', 'Write, p50 latency', 'Lock, new key each time, 64 callers'];

/** Replaces the two tables in the section "Performance". Their headers name the versions of Node.js. */
export function updateReadme(readme: string, results: Results): string {
  const nodeOf = ({ node }: Report): string => `Node.js ${/\d+/.exec(node)?.[0]}`;
  const [[, ...modes] = [], ...calls] = readMatrix(results, README_CALLS, ['peers', 'Postgres']);
  const reports = results.beside === undefined ? [results] : [results, results.beside];
  const ours = reports.map(readOurs);
  const compared = readRows(results).map((row, i) => [
    row.label,
    ...ours.map((column) => column[i] ?? ''),
    formatCell(row, 'etcd'),
    formatCell(row, 'Postgres'),
    formatCell(row, 'Redis') + formatCell(row, 'Redlock'),
  ]);
  const tables = [
    [[`On ${nodeOf(results)}`, ...modes], ...calls],
    [
      ['Operation', ...reports.map((report) => `quorate, ${nodeOf(report)}`), 'etcd', 'Postgres', 'Redis, Redlock'],
      ...compared.filter(([label = '']) => README_ROWS.includes(label)),
    ],
  ];
  const updated = readme.replace(/^## Performance\n[^]*?(?=^## )/m, (section) =>
    section.replace(/(?:^\|.*\n)+/gm, () => `${formatTable(tables.shift() ?? [])}\n`),
  );
  if (tables.length > 0) throw new Error('The README must have two tables in the section "Performance".');
  return updated;
}

function formatCell({ peers }: RowResult, column: Column): string {
  const shown = peers.filter((peer) => peer.column === column);
  return shown.map(({ name, value }) => (name === column ? value : `${name} ${value}`)).join('; ');
}

function formatLoss({ label, peers }: RowResult): string[] {
  // A difference that rounds to a factor of 1 is a tie.
  const faster = peers.filter(({ speedup }) => 1 / speedup >= 1.05);
  const facts = faster.map((peer) => `${describePeer(peer)} is ${round(1 / peer.speedup)} times as fast`);
  return facts.length === 0 ? [] : [`- **${label}:** ${facts.join('; ')}.`];
}

function formatTable([header = [], ...rows]: readonly (readonly string[])[]): string {
  const alignment = header.map((_, column) => (column === 0 ? '-' : '-:'));
  return [header, alignment, ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}
