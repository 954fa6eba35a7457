/** The actors view: the types with their backlogs and rates, and the parked messages and actors of one type. */
import type { JSX } from 'preact';
import type { ActorTypeReport, ListedActor, ObservedActorType, ObservedParked, Paged } from '../../api-types.ts';
import { ActionButton } from '../actions.tsx';
import { Spark, SPARK_MAX } from '../chart.tsx';
import { pathOf } from '../client.ts';
import { Card, Filter, Pill, Table } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { count, duration } from '../format.ts';
import { plural } from '../health.ts';
import { usePolled } from '../poll.ts';
import { linkTo } from '../route.ts';
import { Empty, Loaded, NoMatch, Pager } from '../states.tsx';
import { OneActor, Place } from './actor.tsx';

const ACTORS_MS = 3000;

export function ActorsView(): JSX.Element {
  const { chosen } = useDashboard();
  const types = usePolled<ObservedActorType[]>('actor-types', ACTORS_MS);
  const { type = types.value?.[0]?.type, actor } = chosen;
  return (
    <>
      {type !== undefined && actor !== undefined && <OneActor key={`${type} ${actor}`} type={type} id={actor} />}
      <Card title="Actor types">
        <Loaded polled={types}>{(all) => <Types types={all} chosen={type} />}</Loaded>
      </Card>
      {type !== undefined && <Parked type={type} />}
      {type !== undefined && <Actors type={type} />}
    </>
  );
}

function Types({
  types,
  chosen,
}: {
  readonly types: readonly ObservedActorType[];
  readonly chosen: string | undefined;
}): JSX.Element {
  const { cluster } = useDashboard();
  if (types.length === 0)
    return (
      <Empty>
        There are no actors. <code>actors('cart', Cart)</code> defines a type.
      </Empty>
    );
  const shares = cluster.nodes.flatMap(({ report, failure }) => (failure === null ? (report?.actorTypes ?? []) : []));
  /** Only the hosts of a type know these numbers. */
  const figure =
    (field: Exclude<keyof ActorTypeReport, 'type'>, show: (values: number[]) => string) =>
    ({ type }: ObservedActorType): string => {
      const values = shares.filter((one) => one.type === type).map((one) => one[field]);
      return values.length === 0 ? 'unknown' : values.some((value) => value > 0) ? show(values) : '–';
    };
  const sum = (values: number[]): number => values.reduce((a, b) => a + b);
  return (
    <Table
      rows={types}
      keyOf={({ type }) => type}
      chosen={types.length > 1 ? chosen : undefined}
      columns={[
        { title: 'Type', className: 'name', cell: ({ type }) => <a href={linkTo('actors', { type })}>{type}</a> },
        { title: 'Hosts', cell: ({ hosts }) => hosts.length || <Pill health="warning">no host</Pill> },
        { title: 'Active', className: 'right wide', cell: figure('activeActors', (all) => count(sum(all))) },
        { title: 'Backlog', className: 'right', cell: figure('waitingMessages', (all) => plural(sum(all), 'message')) },
        {
          title: 'Oldest message',
          className: 'right',
          cell: figure('oldestMessageMs', (all) => duration(Math.max(...all))),
        },
        {
          title: 'Parked',
          className: 'right',
          cell: figure('parkedActors', (all) => plural(Math.max(...all), 'actor')),
        },
        { title: 'Runs per second', cell: ({ type }) => <Rate type={type} /> },
      ]}
    />
  );
}

function Rate({ type }: { readonly type: string }): JSX.Element {
  const rates = useDashboard()
    .samples.slice(-SPARK_MAX)
    .map(({ actorRates }) => actorRates[type]);
  const last = rates.at(-1);
  return (
    <div class="rate">
      <Spark
        values={rates.map((one) => (one === undefined ? null : one.done + one.failed))}
        label={`Runs of ${type} over the last minutes`}
      />
      {last === undefined ? '–' : count(last.done + last.failed)}
      {last !== undefined && last.failed > 0 && <span class="bad">{count(last.failed)} failed</span>}
    </div>
  );
}

function Parked({ type }: { readonly type: string }): JSX.Element {
  const { chosen, cluster, linkHere } = useDashboard();
  const polled = usePolled<Paged<ObservedParked>>(pathOf('parked', { type, cursor: chosen['parked'] }), ACTORS_MS);
  const actions = ({ id, key, message, call }: ObservedParked): JSX.Element => (
    <div class="tools">
      <ActionButton
        action={{ kind: 'retry', type, id, message }}
        label="Retry"
        question={`Deliver ${call} to ${type} ${key} again?`}
      />
      <ActionButton
        action={{ kind: 'discard', type, id, message }}
        label="Discard"
        question={`Discard ${call} for ${type} ${key}? It will never run.`}
      />
    </div>
  );
  const parked = ({ parkedAtMs, attempts, isBlocking }: ObservedParked): JSX.Element => (
    <>
      {duration(cluster.nowAtMs - parkedAtMs)} ago, after {plural(attempts, 'attempt')}
      {isBlocking && <div class="bad">Later messages wait.</div>}
    </>
  );
  return (
    <Card title="Parked messages" note={`of ${type}`}>
      <Loaded polled={polled}>
        {(page) => (
          <>
            {page.shown.length === 0 ? (
              <Empty>No message is parked.</Empty>
            ) : (
              <Table
                rows={page.shown}
                keyOf={({ id, message }) => `${id} ${message}`}
                columns={[
                  {
                    title: 'Actor',
                    className: 'name',
                    cell: ({ id, key }) => <a href={linkHere({ type, actor: id, rows: '' })}>{key || '""'}</a>,
                  },
                  { title: 'Message', className: 'mono long', cell: ({ call }) => call },
                  { title: 'Error', className: 'long', cell: ({ error }) => <span class="bad mono">{error}</span> },
                  { title: 'Parked', className: 'wide', cell: parked },
                  { title: '', className: 'right', cell: actions },
                ]}
              />
            )}
            <Pager page={page} parameter="parked" note="More messages are parked." />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Actors({ type }: { readonly type: string }): JSX.Element {
  const {
    chosen: { find, cursor, actor },
    linkHere,
  } = useDashboard();
  const polled = usePolled<Paged<ListedActor>>(pathOf('actors', { type, find, cursor }), ACTORS_MS);
  return (
    <Card title="Actors" note={`of ${type}`} tools={<Filter what="Filter by key" />}>
      <Loaded polled={polled}>
        {(page) => (
          <>
            {page.shown.length === 0 && page.next === null && (
              <NoMatch what="actor">No actor of this type has stored anything.</NoMatch>
            )}
            {page.shown.length > 0 && (
              <Table
                rows={page.shown}
                keyOf={({ id }) => id}
                chosen={actor}
                columns={[
                  {
                    title: 'Key',
                    className: 'name',
                    cell: ({ id, key }) => <a href={linkHere({ type, actor: id, rows: '' })}>{key || '""'}</a>,
                  },
                  { title: 'Host', cell: ({ node }) => <Place node={node} /> },
                  {
                    title: 'State',
                    className: 'mono long wide',
                    cell: ({ state }) => state ?? <span class="soft">initial</span>,
                  },
                  { title: 'Timers', className: 'right', cell: ({ timers }) => timers || <span class="soft">–</span> },
                ]}
              />
            )}
            <Pager
              page={page}
              note={find === undefined ? 'More actors follow.' : 'Not all actors have been searched yet.'}
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}
