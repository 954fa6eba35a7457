/** The cluster view: current problems, connections, recent events, the main metrics and the list of nodes. */
import type { JSX } from 'preact';
import type { Advice, CoordinationResponse, ObservedNode } from '../../api-types.ts';
import { Spark, SPARK_MAX } from '../chart.tsx';
import { bytes, clock, count, duration, millis, moment } from '../format.ts';
import type { Sample } from '../history.ts';
import { Topology } from '../topology.tsx';
import { Card, Command, NodeLink, Pill, Table, useKeptFocus } from '../components.tsx';
import { linkTo } from '../route.ts';
import { useDashboard } from '../context.ts';
import { roleOf } from '../health.ts';
import { AsOf, Empty, Truncated } from '../states.tsx';
import { Departures, describeOsProcess } from './departures.tsx';
import { identityOf, mergeEvents, type MergedEvent } from '../merge-events.ts';

const EVENTS_MAX = 100;

export function ClusterView(): JSX.Element {
  const { cluster } = useDashboard();
  return (
    <>
      {cluster.advice
        .filter(({ level }) => level !== 'info')
        .map((advice) => (
          <Alert key={advice.title} advice={advice} />
        ))}
      <Notes notes={cluster.advice.filter(({ level }) => level === 'info')} />
      <Departures />
      <Card title="Connections" note="round-trip time" wide={7} isEven>
        <Topology />
      </Card>
      <Card title="Recent events" wide={5} isEven>
        <Feed nodes={cluster.nodes} />
      </Card>
      <Tiles />
      <Nodes />
    </>
  );
}

function Alert({ advice: { level, title, text, command } }: { readonly advice: Advice }): JSX.Element {
  const { shortAll } = useDashboard();
  const health = level === 'error' ? 'error' : 'warning';
  return (
    <section class={`card alert c12 ${health}`} role={level === 'error' ? 'alert' : 'status'}>
      <Pill health={health}>{level === 'error' ? 'unavailable' : 'warning'}</Pill>
      <div>
        <p>
          <b>{shortAll(title)}</b>
        </p>
        {text !== '' && <p class="soft">{shortAll(text)}</p>}
      </div>
      {command !== null && <Command text={command} />}
    </section>
  );
}

function Feed({ nodes }: { readonly nodes: readonly ObservedNode[] }): JSX.Element {
  const { cluster } = useDashboard();
  const merged = mergeEvents(nodes, EVENTS_MAX);
  useKeptFocus();
  if (merged.length === 0)
    return <Empty>No events yet. Crashes, lost connections, stalls and log messages appear here.</Empty>;
  return (
    <ol class="feed" tabIndex={0} aria-label="Recent events, newest first">
      {merged.map((one) => (
        <li key={identityOf(one)}>
          <time title={new Date(one.atMs).toISOString()}>
            {isToday(one.atMs, cluster.nowAtMs) ? clock(one.atMs) : moment(one.atMs, cluster.nowAtMs)}
          </time>
          <EventLine merged={one} />
        </li>
      ))}
      {merged.length === EVENTS_MAX && (
        <li>
          <span />
          <Truncated>Older events are not shown.</Truncated>
        </li>
      )}
    </ol>
  );
}

/** Conditions that end without an operator, such as a state transfer. */
function Notes({ notes }: { readonly notes: readonly Advice[] }): JSX.Element | null {
  const { shortAll } = useDashboard();
  if (notes.length === 0) return null;
  return (
    <section class="card alert c12" role="status">
      <Pill health="none">in progress</Pill>
      <div>
        {notes.map(({ title, text }) => (
          <p key={title} class="soft">
            {shortAll(`${title} ${text}`)}
          </p>
        ))}
      </div>
    </section>
  );
}

const isToday = (atMs: number, nowMs: number): boolean =>
  new Date(atMs).toDateString() === new Date(nowMs).toDateString();

function EventLine({ merged: one }: { readonly merged: MergedEvent }): JSX.Element {
  const { short, shortAll } = useDashboard();
  const often = one.times > 1 ? <span class="soft"> ({one.times} times)</span> : null;
  switch (one.kind) {
    case 'up':
      return (
        <span>
          <NodeLink node={one.subject} /> is up
        </span>
      );
    case 'down':
      return (
        <span>
          <span class="bad">
            <NodeLink node={one.subject} /> is down
          </span>
          <span class="soft"> ({one.text.replaceAll('_', ' ')})</span>
        </span>
      );
    case 'log':
      return (
        <span class={`clamp ${one.isError ? 'bad' : 'soft'}`} title={one.text}>
          {short(one.node)}: {shortAll(one.text)} {often}
        </span>
      );
    case 'stall':
      return (
        <span class="soft">
          {one.subject} of <NodeLink node={one.node} /> {one.text}
          {one.times > 1 && ` (the worst of ${one.times} stalls)`}
        </span>
      );
    default:
      return (
        <span>
          <a href={linkTo('supervision', { node: one.node })} class={one.isError ? 'bad' : ''}>
            {one.child ?? one.subject}
          </a>{' '}
          {one.kind === 'crash' ? 'crashed' : ''} <span class="mono">{one.text}</span>
          <span class="soft">
            {one.times > 1 ? ` (${one.times} times, most recently on ${short(one.node)})` : ` on ${short(one.node)}`}
          </span>
        </span>
      );
  }
}

/** The four main metrics, each with a sparkline. */
function Tiles(): JSX.Element {
  const { samples, work: polled } = useDashboard();
  const work = polled.problem === undefined ? (polled.value ?? null) : null;
  const last = samples.at(-1);
  const longest = work === null ? null : longestWait(work);
  const all = (of: (one: Sample) => number | null): (number | null)[] => samples.slice(-SPARK_MAX).map(of);
  const total = ({ rates }: Sample): number | null => (rates === null ? null : rates.put + rates.read + rates.change);
  const delay = ({ delayMs }: Sample): number => Math.max(0, ...Object.values(delayMs));
  const operations = last === undefined ? null : total(last);
  return (
    <section class="card c12 tiles" aria-label="Main metrics">
      <Tile
        label="Throughput"
        figure={operations === null ? '–' : count(operations)}
        unit={last?.failedRate ? `operations/s, ${count(last.failedRate)} failed` : 'operations/s'}
        values={all(total)}
        view="metrics"
      />
      <Tile
        label="p99 latency"
        figure={last?.p99Ms == null ? '–' : millis(last.p99Ms)}
        unit={last?.p50Ms == null ? 'no operations' : `p50 ${millis(last.p50Ms)}`}
        values={all((one) => one.p99Ms)}
        view="metrics"
      />
      <Tile
        label="Lock waiters"
        figure={work === null ? '–' : count(work.waiting)}
        unit={
          work === null ? 'unknown' : longest === null ? 'waiting' : `longest ${duration(longest.ms)}, ${longest.name}`
        }
        values={all((one) => one.waiting)}
        view="locks"
      />
      <Tile
        label="Event loop delay"
        figure={last === undefined ? '–' : millis(delay(last))}
        unit="slowest thread"
        values={all(delay)}
        view="metrics"
      />
    </section>
  );
}

function longestWait({ locks, nowAtMs }: CoordinationResponse): { ms: number; name: string } | null {
  const waits = locks.shown.flatMap(({ name, waiters }) =>
    waiters.map(({ sinceAtMs }) => ({ name, ms: nowAtMs - sinceAtMs })),
  );
  return waits.length === 0 ? null : waits.reduce((most, one) => (one.ms > most.ms ? one : most));
}

interface TileProps {
  readonly label: string;
  readonly figure: string;
  readonly unit: string;
  readonly values: readonly (number | null)[];
  readonly view: 'metrics' | 'locks';
}

function Tile({ label, figure, unit, values, view }: TileProps): JSX.Element {
  const [, amount = figure, of = ''] = /^([\d.,]+) (\D+)$/.exec(figure) ?? [];
  return (
    <a href={linkTo(view)} class="tile">
      <span class="soft">{label}</span>
      <span class="figure">
        {amount} <small>{of === '' ? unit : `${of}, ${unit}`}</small>
      </span>
      {values.length > 1 && <Spark values={values} label={`${label} over the last minutes`} />}
    </a>
  );
}

const relayedBy = ({ report }: ObservedNode): string[] =>
  Object.entries(report?.links ?? {}).flatMap(([node, kind]) => (kind === 'relay' ? node : []));

function Nodes(): JSX.Element {
  const { cluster, samples, short } = useDashboard();
  const hasRelays = cluster.nodes.some((node) => relayedBy(node).length > 0);
  const relays = {
    title: 'Uses the relay for',
    className: 'long',
    cell: (node: ObservedNode) => relayedBy(node).map(short).join(', '),
  };
  const busy = samples.at(-1)?.busy ?? {};
  const sum = (node: ObservedNode, of: 'processes' | 'heapUsedBytes'): number =>
    node.report?.threads.reduce((all, thread) => all + thread[of], 0) ?? 0;
  return (
    <Card title="Instances" note={`${cluster.nodes.length}`}>
      <Table
        rows={cluster.nodes}
        keyOf={({ node }) => node}
        columns={[
          { title: 'Instance', cell: ({ node }) => <NodeLink node={node} /> },
          {
            title: 'Status',
            cell: (node) => (
              <>
                <Role node={node} />
                {node.failure !== null && (
                  <div class="soft">
                    <AsOf atMs={node.reportedAtMs} />
                  </div>
                )}
              </>
            ),
          },
          { title: 'OS process', className: 'wide', cell: ({ report }) => describeOsProcess(report?.osProcess) },
          ...(hasRelays ? [relays] : []),
          {
            title: 'Uptime',
            className: 'wide',
            cell: ({ report }) => (report === null ? '' : duration(report.nowAtMs - report.startedAtMs)),
          },
          {
            title: 'Utilization',
            className: 'right',
            cell: ({ node }) => (busy[node] === undefined ? '–' : `${Math.round(busy[node] * 100)} %`),
          },
          {
            title: 'Heap',
            className: 'right',
            cell: (node) => (node.report === null ? '–' : bytes(sum(node, 'heapUsedBytes'))),
          },
          {
            title: 'Processes',
            className: 'right wide',
            cell: (node) => (node.report === null ? '–' : count(sum(node, 'processes'))),
          },
          { title: 'Node.js', className: 'wide soft', cell: ({ report }) => report?.nodeVersion ?? '' },
        ]}
      />
    </Card>
  );
}

export function Role({ node }: { readonly node: ObservedNode }): JSX.Element {
  const { cluster } = useDashboard();
  const [role, health] = roleOf(cluster, node);
  if (node.failure === 'no_reporter') return <span class="soft">sends no dashboard data</span>;
  return health === 'none' ? <span class="soft">{role}</span> : <Pill health={health}>{role}</Pill>;
}
