/**
 * The entry point of the browser code, with the polls whose results all views share. Each view
 * polls its own further data. Nothing is polled while the tab is hidden.
 */
import { render, type JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { ClusterResponse, CoordinationResponse, ObservedActorType } from '../api-types.ts';
import { ActionProvider } from './actions.tsx';
import { pathOf } from './client.ts';
import { shortNames } from './format.ts';
import { Head, Nav } from './frame.tsx';
import { verdictsOf } from './health.ts';
import { History } from './history.ts';
import { usePolled } from './poll.ts';
import { linkTo, useRoute, VIEWS, type View } from './route.ts';
import { AsOf, Loaded } from './states.tsx';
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
const ACTORS_MS = 2000;
const COUNTS_MS = 5000;
const COORDINATION_VIEWS: readonly View[] = ['cluster', 'locks', 'singletons', 'schedules'];

function App(): JSX.Element {
  const { view, chosen } = useRoute();
  const [from, setFrom] = useState('');
  const history = useMemo(() => new History(), []);
  const polled = usePolled<ClusterResponse>(pathOf('cluster', { from }), CLUSTER_MS, (answer) => history.add(answer));
  const isCoordinationView = COORDINATION_VIEWS.includes(view);
  const work = usePolled<CoordinationResponse>(
    pathOf('work', isCoordinationView ? { find: chosen['find'], cursor: chosen['cursor'] } : {}),
    isCoordinationView ? COORDINATION_MS : COUNTS_MS,
    ({ waiting }) => void (history.waiting = waiting),
  );
  const actorTypes = usePolled<ObservedActorType[]>('actor-types', view === 'actors' ? ACTORS_MS : COUNTS_MS);
  useKeys();
  // The page stays while the view of another node is loading.
  const known = useRef(polled);
  const { value: cluster, atMs } = (known.current = polled.value === undefined ? known.current : polled);
  const verdict = cluster && polled.problem === undefined ? verdictsOf(cluster).at(-1)?.[0] : undefined;
  useEffect(() => void (document.title = verdict === undefined ? 'quorate' : `${verdict} · quorate`), [verdict]);
  if (cluster === undefined)
    return (
      <div class="starting">
        <Loaded polled={polled}>{() => null}</Loaded>
      </div>
    );
  const dashboard: DashboardState = {
    cluster,
    work,
    actorTypes,
    samples: history.samples,
    chosen,
    linkHere: (changes) => linkTo(view, { ...chosen, ...changes }),
    ...namesIn(cluster),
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
      <Head atMs={atMs ?? 0} isStale={polled.problem !== undefined} onFrom={setFrom} />
      {polled.problem !== undefined && (
        <p class="lost" role="alert">
          This page is stale. {polled.problem} <AsOf atMs={atMs} />
        </p>
      )}
      <ActionProvider>
        <div class="frame">
          <Nav current={view} />
          <main tabIndex={-1} key={view}>
            <View />
          </main>
        </div>
      </ActionProvider>
    </DashboardProvider>
  );
}

function namesIn({ nodes, departures }: ClusterResponse): Pick<DashboardState, 'short' | 'shortAll'> {
  // Events also mention nodes that have left the cluster.
  const downs = nodes.flatMap(({ report }) => report?.events.filter(({ kind }) => kind === 'down') ?? []);
  const all = [...[...nodes, ...departures].map(({ node }) => node), ...downs.map(({ subject }) => subject)];
  const names = shortNames([...new Set(all)]);
  return {
    short: (node) => names.get(node) ?? node.split('@')[0] ?? node,
    shortAll: (text) => text.replaceAll(/[\w.-]+@[\w.:-]*\w/g, (node) => names.get(node) ?? node),
  };
}

/** Keyboard shortcuts: 1 to 9 select a view, and / focuses the search field. */
function useKeys(): void {
  useEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      const isTyping = (event.target as Element).matches('input, select, dialog *');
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
