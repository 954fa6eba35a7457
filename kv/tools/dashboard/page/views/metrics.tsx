/** The metrics view: charts of the last minutes, and tables of threads and connections. */
import type { JSX } from 'preact';
import type { ObservedNode, PeerReport, ThreadReport } from '../../api-types.ts';
import { Chart, type Line } from '../chart.tsx';
import { bytes, count, millis } from '../format.ts';
import { currentReports } from '../health.ts';
import type { Sample } from '../history.ts';
import { Card, NodeLink, Table } from '../components.tsx';
import { Empty } from '../states.tsx';
import { linkTo } from '../route.ts';
import { useDashboard } from '../context.ts';

const ROWS_MAX = 24;

export function MetricsView(): JSX.Element {
  const { cluster, chosen, samples, short } = useDashboard();
  const node = chosen['node'];
  const nodes = cluster.nodes.filter((one) => node === undefined || one.node === node);
  const reports = currentReports({ ...cluster, nodes });
  const threads = reports.flatMap((report) => report.threads.map((one) => ({ ...one, node: report.node })));
  const peers = reports.flatMap((report) => report.peers.map((one) => ({ ...one, from: report.node })));
  return (
    <>
      {node !== undefined && (
        <p class="c12 narrowed">
          Node <b>{short(node)}</b> <span class="soft">{node}</span> <a href={linkTo('metrics')}>Show all nodes</a>
        </p>
      )}
      <Charts samples={samples} nodes={nodes} />
      <Threads rows={threads} />
      <Connections rows={peers} />
    </>
  );
}

function Charts({
  samples,
  nodes,
}: {
  readonly samples: readonly Sample[];
  readonly nodes: readonly ObservedNode[];
}): JSX.Element {
  const { short } = useDashboard();
  const times = samples.map(({ atMs }) => atMs / 1000);
  const line = (label: string, of: (one: Sample) => number | null): Line => ({ label, values: samples.map(of) });
  const byNode = (of: 'busy' | 'delayMs' | 'heapBytes'): Line[] =>
    nodes.map(({ node }) => line(short(node), (one) => one[of][node] ?? null));
  const shared = { times };
  return (
    <Card title="Metrics" note="since this page was opened, up to 15 minutes">
      {samples.length < 2 && <Empty>Collecting data. The charts appear in a few seconds.</Empty>}
      {samples.length >= 2 && (
        <div class="charts">
          <Chart
            {...shared}
            title="Throughput"
            note="operations/s, all nodes"
            least={1}
            show={count}
            lines={[
              line('put', ({ rates }) => rates?.put ?? null),
              line('read', ({ rates }) => rates?.read ?? null),
              line('change', ({ rates }) => rates?.change ?? null),
              line('failed', ({ failedRate }) => failedRate),
            ]}
          />
          <Chart
            {...shared}
            title="Latency"
            note="all nodes"
            least={1}
            show={millis}
            lines={[line('p50', ({ p50Ms }) => p50Ms), line('p99', ({ p99Ms }) => p99Ms)]}
          />
          <Chart
            {...shared}
            title="Event loop utilization"
            note="busiest thread"
            least={0.1}
            show={(share) => `${Math.round(share * 100)} %`}
            lines={byNode('busy')}
          />
          <Chart
            {...shared}
            title="Event loop delay"
            note="slowest thread"
            least={10}
            show={millis}
            lines={byNode('delayMs')}
          />
          <Chart
            {...shared}
            title="Round-trip time"
            note="mean of all connections"
            least={1}
            show={millis}
            lines={[line('RTT', ({ roundTripMs }) => roundTripMs)]}
          />
          <Chart {...shared} title="Heap used" least={1e7} show={bytes} lines={byNode('heapBytes')} />
        </div>
      )}
    </Card>
  );
}

function Threads({ rows }: { readonly rows: readonly (ThreadReport & { readonly node: string })[] }): JSX.Element {
  const late = [...rows].sort((a, b) => b.loopDelayMs - a.loopDelayMs).slice(0, ROWS_MAX);
  const isCut = rows.length > ROWS_MAX;
  return (
    <Card title="Threads" note={isCut ? `the slowest ${ROWS_MAX} of ${rows.length}` : `${rows.length}`} wide={6}>
      <Table
        rows={isCut ? late : rows}
        keyOf={({ node, thread }) => `${node} ${thread}`}
        columns={[
          { title: 'Node', cell: ({ node }) => <NodeLink node={node} /> },
          { title: 'Thread', className: 'right', cell: ({ thread }) => thread },
          { title: 'Processes', className: 'right', cell: ({ processes }) => count(processes) },
          { title: 'Max mailbox', className: 'right wide', cell: ({ mailboxMax }) => count(mailboxMax) },
          { title: 'Loop delay', className: 'right', cell: ({ loopDelayMs }) => millis(loopDelayMs) },
          { title: 'Heap', className: 'right', cell: ({ heapUsedBytes }) => bytes(heapUsedBytes) },
        ]}
      />
    </Card>
  );
}

interface Pair {
  readonly ends: readonly [string, string];
  readonly roundTripMs: number;
  readonly queuedBytes: number;
}

/**
 * Merges the reports of both ends of each connection. The longest send queue comes first, then the longest round trip.
 */
function pairsOf(rows: readonly (PeerReport & { readonly from: string })[]): readonly Pair[] {
  const pairs = new Map<string, Pair>();
  for (const { from, node, roundTripMs, queuedBytes } of rows) {
    const ends = from < node ? ([from, node] as const) : ([node, from] as const);
    const known = pairs.get(ends.join(' '));
    pairs.set(ends.join(' '), {
      ends,
      roundTripMs: Math.max(known?.roundTripMs ?? 0, roundTripMs ?? Infinity),
      queuedBytes: (known?.queuedBytes ?? 0) + queuedBytes,
    });
  }
  return [...pairs.values()].sort((a, b) => b.queuedBytes - a.queuedBytes || b.roundTripMs - a.roundTripMs);
}

function Connections({ rows }: { readonly rows: readonly (PeerReport & { readonly from: string })[] }): JSX.Element {
  const pairs = pairsOf(rows);
  const shown = pairs.slice(0, ROWS_MAX);
  const note = pairs.length > shown.length ? `the slowest ${shown.length} of ${pairs.length}` : `${pairs.length}`;
  return (
    <Card title="Connections" note={note} wide={6}>
      {pairs.length === 0 && <Empty>No other node is connected.</Empty>}
      {pairs.length > 0 && (
        <Table
          rows={shown}
          keyOf={({ ends }) => ends.join(' ')}
          columns={[
            { title: 'Node', cell: ({ ends }) => <NodeLink node={ends[0]} /> },
            { title: 'Peer', cell: ({ ends }) => <NodeLink node={ends[1]} /> },
            {
              title: 'Round-trip time',
              className: 'right',
              cell: ({ roundTripMs }) =>
                roundTripMs === Infinity ? <span class="bad">over 1 s</span> : millis(roundTripMs),
            },
            {
              title: 'Send queue',
              className: 'right',
              cell: ({ queuedBytes }) => (queuedBytes === 0 ? <span class="soft">–</span> : bytes(queuedBytes)),
            },
          ]}
        />
      )}
    </Card>
  );
}
