/** Generates the text of RESULTS.md and the performance tables of the README. */
import { actorJobCases } from '../cases/actor-jobs.bench.ts';
import { INSTALL_COMMAND } from '../load/packages.ts';
import { OFFLINE_COMMAND, RESTATE_PARTITIONS } from '../load/restate.ts';
import { formatFooter, type Report } from '../report.ts';
import { PARTLY_PUBLISHED, readTargets } from '../targets.ts';
import { actorLosses, COUNTERS, QUEUES, readActorCalls, readComparison } from './actors.ts';
import { describeSlowCalls, matrixLosses, readMatrix } from './matrix.ts';
import { COLUMNS, describePeer, formatLoss, readOurs, readRows, type Column, type RowResult } from './rows.ts';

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
- A call is a \`GenServer.call\` from one of 100 callers. Calls do not touch the disk in either system.

## Limits of this comparison

- All servers and the load generator share one machine and one disk, and there is no network delay.
- The run has only a loopback interface, and the telemetry of DBOS and Restate is turned off.
- quorate is embedded, so its caller is one of the voters. The caller of etcd, Postgres, Redis, Restate or workerd sends every request over a socket.
- quorate batches concurrent requests. The other clients send requests individually, and their CPU time counts against the peer.
- Absolute figures vary between runs. Compare the figures within a row, and treat small differences as a tie.

## Reproducing the results

Install Node.js 24, etcd, Postgres, Redis and Erlang/OTP, run \`npm run build\`, and then:

\`\`\`sh
${INSTALL_COMMAND}
${OFFLINE_COMMAND}
npm run bench -- --results
\`\`\`

The second command needs root, and opens a shell without a network. The run requires that, because Restate checks for updates at every start.

With \`--baseline DIR\`, the run also measures the earlier release that is installed there.
With \`--beside NODE\`, it measures quorate's column of the first table with that executable.
The command generates this page, the chart and \`results.json\`, which also has quartiles and p99 latencies.
To limit its duration, it omits some or all targets of ${PARTLY_PUBLISHED.join(', ')}.
\`npm run bench -- CASE\` measures every target of a case.

All systems store their data in the temporary directory. If that directory is in memory, set \`TMPDIR\` to a directory on a disk.
\`npm run bench\` measures only quorate and needs only Node.js. \`npm run bench -- --help\` lists the other cases.
`;

const MATRIX_METHOD = `A cell has the rate of 64 callers, which are spread over three instances, and the p50 latency of a single caller.
In local mode, the single caller is on an instance that does not hold the data. Redis mode uses three servers with \`appendfsync always\`.
An increment is a \`kv.update\`. Plain Postgres is a prepared upsert, or an advisory lock, which is not durable.

The first table has other figures for the same calls, because its load differs. There, one instance batches the calls of all callers,
and each call has a new store and a longer warm-up. Here, three instances make smaller batches and compete for the cores,
and the calls follow each other on one store. A latency here can therefore include the cleanup of earlier calls, such as released locks.
Use this table to compare modes, and the first table to compare systems.`;

const COUNTER_METHOD = `A call increments a counter and returns the new value after the change is synced to disk. The rates are those of 64 callers,
and the latency is that of one caller on 1,000 keys. All systems run under the same load loop, and their counts are checked afterwards.
The callers share one OS process, unless a row names three instances. With three instances, most calls to an actor go to another OS process.

- **quorate** commits the calls that arrive together in one write. One key is its best case, and many keys are the usual case.
- **workerd** runs each counter as a Durable Object, on one machine and without the replication of Cloudflare's service.
- **Restate** runs each counter as a virtual object, on one server with ${RESTATE_PARTITIONS} partitions and without journal retention.
  The server calls a Node.js handler over HTTP/2.
- **DBOS** has no actors. A call is a workflow with one step that updates a row, and DBOS also records the workflow and the step.
- **Plain \`UPDATE\`** is one prepared statement, with a connection per caller.

"In process" means a library, which talks to its disk or database directly.
The figures of workerd and Restate also include an HTTP request for each call.`;

const QUEUE_METHOD = `64 callers enqueue jobs for 1,000 keys, in the OS process of the only worker.
Each job has its own call, which returns when the job is synced.
The bulk calls of the queues would be faster. All systems except BullMQ start the jobs of a key in order, and the run checks that order.
A job of quorate is a message to an actor, which also changes its durable state. The other handlers store nothing.`;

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
  const losses = [...rows.flatMap(rowLoss), ...matrixLosses(results), ...actorLosses(results)];
  const measured = `Measured on Node ${results.node}.`;
  const section = (title: string, cells: readonly (readonly string[])[], method: string): string =>
    cells.length === 0 ? '' : `## ${title}\n\n${measured}\n\n${formatTable(cells)}\n\n${method}\n\n`;
  const sections = [
    section('Every call in every mode', readMatrix(results), `${MATRIX_METHOD}\n\n${describeSlowCalls(results)}`),
    section('Durable actors', readComparison(results, COUNTERS), COUNTER_METHOD),
    section('Job queues', readComparison(results, QUEUES), QUEUE_METHOD),
    section('Targets of the store', targetsOf(results, 'store'), STORE_METHOD),
    section('Targets of actors', targetsOf(results, 'actors'), ACTOR_METHOD),
    section('Targets of limits, fairness and streams', targetsOf(results, 'jobs'), JOB_METHOD),
  ];
  return `# Benchmark results

${table}

All callers run in one of three instances in Paxos mode. Latencies are measured with one caller.
Writes and locks are synced to disk before the reply, except in the column "Not durable".
${compareNodes(results)}

![Speed of quorate relative to each of the other systems](results.svg)

The figures come from one run on ${results.date} (${results.processor}) with ${results.versions.join(', ')}.
${describeRun(results)}

${sections.join('')}## Where quorate loses

${measured}

${losses.length === 0 ? 'No peer was faster in this run.' : losses.join('\n')}

${METHOD}`;
}

const STORE_METHOD = `A ratio compares rates, unless its row names a latency (p50). The store has three voters, unless a row names a mode.
The rows of matrix/calls use the load of "Every call in every mode". In the other rows, one instance makes all calls.
The floor is three bare durable copies, and the other columns of the first table describe the peers.`;

const ACTOR_METHOD = `A ratio compares rates, unless its row names a latency (p50) or CPU time. 64 callers use 1,000 actors, on one instance in
local mode and on three in the other modes. The comparisons with job queues use one instance.
The floor does only the commits and socket writes that owned shards require. The baseline is an earlier release.`;

const JOB_METHOD = `These cases use three instances in Postgres mode.

- **actors/limit-cost** divides the rate of a type with all four limits by the rate of a type without limits.
- **actors/rate** runs a backlog under a rate limit. It counts the starts in the busiest second, and the average starts per second.
- **actors/fairness** counts the messages of a large backlog that start before one new message of another group. Its figure is that count.
- **actors/streams** divides the delay of events at a subscriber on another instance by the latency (p50) of a call in an idle system.`;

function targetsOf(results: Results, topic: 'store' | 'actors' | 'jobs'): string[][] {
  const topicOf = (name: string): typeof topic => {
    if (actorJobCases.some((one) => one.name === name)) return 'jobs';
    return name.startsWith('actors/') ? 'actors' : 'store';
  };
  return readTargets({ ...results, cases: results.cases.filter(({ name }) => topicOf(name) === topic) });
}

function compareNodes({ node, beside }: Results): string {
  if (beside === undefined) return '';
  const reason = `On Node 20, \`AsyncLocalStorage\` slows every promise, unless [\`implicitSelf\`](../docs/reference/options.md#threads-and-processes) is off.
The run does not show how much of the gap between the two columns has that cause.`;
  return `
Only one column was measured on Node ${beside.node}, in a separate pass before the others.
Compare the peers with the column for Node ${node}, on which their clients ran.
${beside.node.startsWith('v20.') ? reason : ''}
`;
}

const README_CALLS = ['get, own keys', 'update, one key', 'lock, own keys', 'lock, one key'] as const;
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
    [[`On ${nodeOf(results)}`, ...modes], ...calls, readActorCalls(results)],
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

function rowLoss({ label, peers }: RowResult): string[] {
  const factors = peers.map((peer) => [describePeer(peer), 1 / peer.speedup] as const);
  return formatLoss(label, factors);
}

function formatTable([header = [], ...rows]: readonly (readonly string[])[]): string {
  const alignment = header.map((_, column) => (column === 0 ? '-' : '-:'));
  return [header, alignment, ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

/** The pass on the other Node.js version comes first, so only the load before that pass is not the run's own. */
function describeRun(results: Results): string {
  const { loadBefore } = results.beside ?? results;
  const legend = 'Each figure comes from one pass of several seconds, including the warm-up.';
  return formatFooter({ ...results, loadBefore }, legend).join('\n');
}
