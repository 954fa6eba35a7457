/**
 * The entry point of the browser code: the header, the navigation, and the polls whose results all views share. Each
 * view polls its own further data. Nothing is polled while the tab is hidden.
 */
import { render, type JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { ClusterResponse, CoordinationResponse } from '../api-types.ts';
import { Search } from './search.tsx';
import { count, shortNames } from './format.ts';
import { History } from './history.ts';
import { Pill } from './components.tsx';
import { usePolled } from './poll.ts';
import { linkTo, useRoute, VIEWS, type Route, type View } from './route.ts';
import { DashboardProvider, type DashboardState } from './context.ts';
import { ActorsView } from './views/actors.tsx';
import { ClusterView } from './views/cluster.tsx';
import { LocksView } from './views/locks.tsx';
import { ProcessesView } from './views/processes.tsx';
import { SchedulesView } from './views/schedules.tsx';
import { SingletonsView } from './views/singletons.tsx';
import { StoreView } from './views/store.tsx';
import { SupervisionView } from './views/supervision.tsx';
import { MetricsView } from './views/metrics.tsx';

const COMPONENTS: Readonly<Record<View, () => JSX.Element>> = {
  cluster: ClusterView,
  store: StoreView,
  locks: LocksView,
  actors: ActorsView,
  singletons: SingletonsView,
  schedules: SchedulesView,
  supervision: SupervisionView,
  processes: ProcessesView,
  metrics: MetricsView,
};

const CLUSTER_MS = 2000;
/** Listing locks involves all voters, so views that need only the counts in the navigation poll less often. */
const COORDINATION_MS = 1500;
const COUNTS_MS = 5000;
const COORDINATION_VIEWS: readonly View[] = ['cluster', 'locks', 'singletons', 'schedules'];

const UNAVAILABLE_TEXT =
  'The store is unavailable. Until it is back, no lock is granted, and no singleton or job starts.';

function App(): JSX.Element {
  const route = useRoute();
  const { view, chosen } = route;
  const [from, setFrom] = useState('');
  const history = useMemo(() => new History(), []);
  const polled = usePolled<ClusterResponse>(`cluster?${new URLSearchParams({ from })}`, CLUSTER_MS, (answer) =>
    history.add(answer),
  );
  const isCoordinationView = COORDINATION_VIEWS.includes(view);
  const find = isCoordinationView ? (chosen['find'] ?? '') : '';
  const work = usePolled<CoordinationResponse>(
    `work?${new URLSearchParams({ find })}`,
    isCoordinationView ? COORDINATION_MS : COUNTS_MS,
    ({ waiting }) => void (history.waiting = waiting),
  );
  useKeys();
  const cluster = polled.value;
  const title = cluster === null ? 'quorate' : `${quorumText(cluster)} · quorate`;
  useEffect(() => void (document.title = title), [title]);
  if (cluster === null) return <p class="starting">{polled.problem ?? 'Loading …'}</p>;
  // Events also mention nodes that have left the cluster.
  const lost = cluster.nodes.flatMap(({ report }) => report?.events.filter(({ kind }) => kind === 'down') ?? []);
  const names = shortNames([
    ...new Set([...cluster.nodes.map(({ node }) => node), ...lost.map(({ subject }) => subject)]),
  ]);
  const short = (node: string): string => names.get(node) ?? node.split('@')[0] ?? node;
  const shortAll = (text: string): string => text.replaceAll(/[\w.-]+@[\w.:-]*\w/g, (node) => names.get(node) ?? node);
  const problem = work.value?.problem ?? null;
  const workProblem = problem !== null && cluster.status?.hasQuorum === false ? UNAVAILABLE_TEXT : problem;
  const known = workProblem === null ? work.value : null;
  const dashboard: DashboardState = {
    cluster,
    work: known,
    workProblem,
    samples: history.samples,
    chosen,
    short,
    shortAll,
  };
  const View = COMPONENTS[view];
  return (
    <DashboardProvider value={dashboard}>
      <a
        class="skip"
        href="#main"
        onClick={(event) => (event.preventDefault(), document.querySelector('main')?.focus())}
      >
        Skip to content
      </a>
      <Head cluster={cluster} short={short} onFrom={setFrom} />
      {polled.problem !== null && (
        <p class="lost" role="alert">
          The node that serves the dashboard does not respond, so this data is stale. Retrying …
        </p>
      )}
      <div class="frame">
        <Nav route={route} dashboard={dashboard} />
        <main tabIndex={-1} key={view}>
          <View />
        </main>
      </div>
    </DashboardProvider>
  );
}

function quorumText({ status }: ClusterResponse): string {
  if (status === null) return 'starting';
  if (status.backend !== null) return `${status.backend} ${status.hasQuorum ? 'connected' : 'unavailable'}`;
  return `${status.hasQuorum ? 'quorum' : 'no quorum'}, ${status.connected} of ${status.clusterSize}`;
}

interface HeadProps {
  readonly cluster: ClusterResponse;
  readonly short: (node: string) => string;
  readonly onFrom: (node: string) => void;
}

function Head({ cluster, short, onFrom }: HeadProps): JSX.Element {
  const { status, nodes, seenFrom } = cluster;
  const config = status?.configuration;
  const isComplete = status !== null && status.connected >= status.clusterSize;
  const health = status?.hasQuorum !== true ? 'error' : 'ok';
  const spare = config == null ? 0 : config.members.filter(({ state }) => state === 'voting').length - config.quorum;
  const [members, noun] = status?.backend == null ? [config?.members.length ?? 0, 'voter'] : [nodes.length, 'instance'];
  const answering = nodes.filter(({ failure }) => failure === null);
  return (
    <header class="top">
      <h1>
        <a href={linkTo('cluster')}>quorate</a>
      </h1>
      <Pill health={health}>{quorumText(cluster)}</Pill>
      {health === 'ok' && !isComplete && spare === 0 && <Pill health="warning">no fault tolerance</Pill>}
      <span class="soft sub">
        {members} {members === 1 ? noun : `${noun}s`}
        {nodes.length > members && `, ${nodes.length - members} non-voting`}
      </span>
      <span class="grow" />
      <Search />
      <label class="from">
        <span class="soft">view from</span>
        <select value={seenFrom} onChange={({ currentTarget }) => onFrom(currentTarget.value)}>
          {answering.map(({ node }) => (
            <option key={node} value={node} title={node}>
              {short(node)}
            </option>
          ))}
          {answering.length === 0 && <option value={seenFrom}>{short(seenFrom)}</option>}
        </select>
      </label>
    </header>
  );
}

function Nav({ route, dashboard }: { readonly route: Route; readonly dashboard: DashboardState }): JSX.Element {
  const here = useRef<HTMLAnchorElement>(null);
  useEffect(() => here.current?.scrollIntoView({ block: 'nearest', inline: 'center' }), [route.view]);
  return (
    <nav aria-label="Views">
      {VIEWS.map(([view, title], i) => {
        const isHere = view === route.view;
        const [amount, failing] = amountOf(view, dashboard);
        return (
          <a
            key={view}
            ref={isHere ? here : null}
            href={linkTo(view)}
            aria-current={isHere ? 'page' : undefined}
            title={`Shortcut: ${i + 1}`}
          >
            {title} {failing > 0 && <b class="bad">{failing === amount ? failing : `${failing} failed`}</b>}
            {failing === 0 && amount !== null && <b>{count(amount)}</b>}
          </a>
        );
      })}
    </nav>
  );
}

const CRASHED_MS = 600_000;
const FAILURES: readonly string[] = ['failed', 'died', 'missed'];

/** The numbers beside a view in the navigation: how many items it has, and how many of them are failing. */
function amountOf(view: View, { cluster, work }: DashboardState): readonly [amount: number | null, broken: number] {
  const report = cluster.nodes.flatMap(({ report: own }) => own ?? []);
  switch (view) {
    case 'cluster':
    case 'actors':
    case 'metrics':
      return [null, 0];
    case 'store': {
      // Only voters count keys, and Postgres and Redis mode have none.
      if (cluster.status?.backend != null) return [null, 0];
      const buckets = new Map<string, number>();
      for (const { bucket, keys } of report.flatMap(({ buckets: own }) => own))
        if (bucket !== 'Paxtor') buckets.set(bucket, Math.max(keys, buckets.get(bucket) ?? 0));
      return [[...buckets.values()].reduce((sum, keys) => sum + keys, 0), 0];
    }
    case 'locks':
    case 'singletons':
      return [work?.[view].total ?? null, 0];
    case 'schedules': {
      const failing = work?.schedules.shown.filter(({ past }) => FAILURES.includes(past.at(-1)?.outcome ?? ''));
      return [work?.schedules.total ?? null, failing?.length ?? 0];
    }
    case 'supervision': {
      const since = cluster.nowAtMs - CRASHED_MS;
      const crashes = report.flatMap(({ events }) =>
        events.filter(({ kind, atMs }) => kind === 'crash' && atMs > since),
      );
      // A process that crashes repeatedly counts once.
      const failing = new Set(crashes.map(({ subject }) => subject)).size;
      return [failing === 0 ? null : failing, failing];
    }
    case 'processes':
      return [report.flatMap(({ threads }) => threads).reduce((sum, { processes }) => sum + processes, 0), 0];
  }
}

/** Keyboard shortcuts: 1 to 9 select a view, and / focuses the search field. */
function useKeys(): void {
  useEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      const isTyping = (event.target as Element).matches('input, select, textarea');
      if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
      const view = /^[1-9]$/.test(event.key) ? VIEWS[Number(event.key) - 1] : undefined;
      if (view !== undefined) location.hash = linkTo(view[0]);
      if (event.key !== '/') return;
      event.preventDefault();
      document.querySelector<HTMLInputElement>('#find-all')?.focus();
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, []);
}

render(<App />, document.body);
