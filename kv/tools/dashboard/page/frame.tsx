/** The header and the navigation. */
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { Pill } from './components.tsx';
import { useDashboard, type DashboardState } from './context.ts';
import { clock, count } from './format.ts';
import { currentReports, hasFailures, hasVoters, isScheduleRun, sizeOf, verdictsOf } from './health.ts';
import { linkTo, VIEWS, type View } from './route.ts';
import { Search } from './search.tsx';

interface HeadProps {
  /** Without it, the header would stay green while nothing is known. */
  readonly isStale: boolean;
  readonly atMs: number;
  readonly onFrom: (node: string) => void;
}

export function Head({ isStale, atMs, onFrom }: HeadProps): JSX.Element {
  const { cluster, work, short } = useDashboard();
  const { nodes, seenFrom } = cluster;
  const choices = nodes.filter(({ node, failure }) => failure === null || node === seenFrom);
  return (
    <header class="top">
      <h1>
        <a href={linkTo('cluster')}>quorate</a>
      </h1>
      {isStale ? (
        <Pill health="none">unknown</Pill>
      ) : (
        verdictsOf(cluster).map(([text, health]) => (
          <Pill key={text} health={health}>
            {text}
          </Pill>
        ))
      )}
      {!isStale && cluster.status?.hasQuorum === true && work.value !== undefined && work.problem !== undefined && (
        <Pill health="warning">stale data</Pill>
      )}
      <span class="soft sub">
        {sizeOf(cluster)}, as of {clock(atMs)}
      </span>
      <span class="grow" />
      <Search />
      <label class="from">
        <span class="soft">view from</span>
        <select aria-label="View from" value={seenFrom} onChange={({ currentTarget }) => onFrom(currentTarget.value)}>
          {choices.map(({ node }) => (
            <option key={node} value={node} title={node}>
              {short(node)}
            </option>
          ))}
        </select>
      </label>
    </header>
  );
}

export function Nav({ current }: { readonly current: View }): JSX.Element {
  const dashboard = useDashboard();
  const here = useRef<HTMLAnchorElement>(null);
  useEffect(() => here.current?.scrollIntoView({ block: 'nearest', inline: 'center' }), [current]);
  return (
    <nav aria-label="Views">
      {VIEWS.map(([view, title], i) => {
        const isHere = view === current;
        const [amount, failing] = amountOf(view, dashboard);
        return (
          <a
            key={view}
            ref={isHere ? here : null}
            href={linkTo(
              view,
              view === 'actors' ? { type: dashboard.actorTypes.value?.find(hasFailures)?.type ?? '' } : {},
            )}
            aria-current={isHere ? 'page' : undefined}
            title={`Shortcut: ${i + 1}`}
          >
            {title} {failing > 0 && <b class="bad">{failing === amount ? failing : `${failing} failing`}</b>}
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
function amountOf(
  view: View,
  { cluster, work: polled, actorTypes }: DashboardState,
): readonly [amount: number | null, broken: number] {
  const work = polled.problem === undefined ? polled.value : undefined;
  const report = currentReports(cluster);
  switch (view) {
    case 'cluster':
    case 'metrics':
      return [null, 0];
    case 'actors': {
      const types = actorTypes.problem === undefined ? (actorTypes.value ?? []) : [];
      return [null, types.reduce((sum, { failing, parked }) => sum + failing.count + parked.count, 0)];
    }
    case 'store': {
      if (!hasVoters(cluster)) return [null, 0];
      const buckets = new Map<string, number>();
      for (const { bucket, keys } of report.flatMap(({ buckets: own }) => own))
        if (bucket !== 'Paxtor') buckets.set(bucket, Math.max(keys, buckets.get(bucket) ?? 0));
      return [[...buckets.values()].reduce((sum, keys) => sum + keys, 0), 0];
    }
    case 'locks':
    case 'singletons':
      return [work?.[view].total ?? null, 0];
    case 'schedules': {
      const failing = work?.schedules.shown.filter(
        ({ name, past }) => !isScheduleRun(cluster, name) || FAILURES.includes(past.at(-1)?.outcome ?? ''),
      );
      return [work?.schedules.total ?? null, failing?.length ?? 0];
    }
    case 'supervision': {
      const since = cluster.nowAtMs - CRASHED_MS;
      const crashes = cluster.nodes
        .flatMap(({ report: last }) => last?.events ?? [])
        .filter(({ kind, atMs }) => kind === 'crash' && atMs > since);
      // A process that crashes repeatedly counts once.
      const failing = new Set(crashes.map(({ subject }) => subject)).size;
      return [failing === 0 ? null : failing, failing];
    }
    case 'processes':
      return [report.flatMap(({ threads }) => threads).reduce((sum, { processes }) => sum + processes, 0), 0];
  }
}
