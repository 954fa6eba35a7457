/** The actor types with their backlogs, failures and rates, and the shards of one type. */
import type { JSX } from 'preact';
import type { Count, ObservedActorType } from '../../api-types.ts';
import { ActionButton } from '../actions.tsx';
import { Spark, SPARK_MAX } from '../chart.tsx';
import { Card, NodeLink, Pill, Table } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { count, duration } from '../format.ts';
import { linkTo } from '../route.ts';
import { Empty, Loaded } from '../states.tsx';

const amount = ({ count: number, hasMore }: Count): string =>
  number === 0 ? '–' : count(number) + (hasMore ? '+' : '');
const failures = (found: Count): JSX.Element => <span class={found.count > 0 ? 'bad' : ''}>{amount(found)}</span>;

/** Only the hosts of a type know some figures, so those are unknown while one of them is silent. */
const fromHosts =
  (show: (type: ObservedActorType) => string) =>
  (type: ObservedActorType): string =>
    type.hosts.length === 0 || type.silentHosts.length > 0 ? 'unknown' : show(type);

export function Types({
  types,
  chosen,
}: {
  readonly types: readonly ObservedActorType[];
  readonly chosen: string | undefined;
}): JSX.Element {
  if (types.length === 0)
    return (
      <Empty>
        There are no actors. <code>actors('cart', Cart)</code> defines a type.
      </Empty>
    );
  return (
    <Table
      rows={types}
      keyOf={({ type }) => type}
      chosen={types.length > 1 ? chosen : undefined}
      columns={[
        { title: 'Type', className: 'name', cell: (type) => <Name type={type} /> },
        { title: 'Active', className: 'right wide', cell: fromHosts(({ activeActors }) => count(activeActors)) },
        { title: 'Backlog', className: 'right', cell: ({ waitingMessages }) => amount(waitingMessages) },
        {
          title: 'Oldest message',
          className: 'right wide',
          cell: fromHosts(({ oldestMessageMs }) => (oldestMessageMs === 0 ? '–' : duration(oldestMessageMs))),
        },
        { title: 'Tasks', className: 'right', cell: ({ tasks }) => (tasks === 0 ? '–' : count(tasks)) },
        { title: 'Failing', className: 'right', cell: ({ failing }) => failures(failing) },
        { title: 'Parked', className: 'right', cell: ({ parked }) => failures(parked) },
        { title: 'Runs per second', className: 'wide', cell: ({ type }) => <Rate type={type} /> },
      ]}
    />
  );
}

function Name({ type: { type, hosts, isPaused, throttledBy } }: { readonly type: ObservedActorType }): JSX.Element {
  const warnings = [
    ...(hosts.length === 0 ? ['no host'] : []),
    ...(isPaused ? ['paused'] : throttledBy.map((limit) => `throttled by ${limit}`)),
  ];
  return (
    <div class="pills">
      <a href={linkTo('actors', { type })}>{type}</a>
      {warnings.map((text) => (
        <Pill key={text} health="warning">
          {text}
        </Pill>
      ))}
    </div>
  );
}

export function Pause({ type: { type, isPaused } }: { readonly type: ObservedActorType }): JSX.Element {
  return isPaused ? (
    <ActionButton
      action={{ kind: 'resume', type }}
      label={`Resume ${type}`}
      question={`Start the messages, tasks and timers of ${type} again?`}
    />
  ) : (
    <ActionButton
      action={{ kind: 'pause', type }}
      label={`Pause ${type}`}
      question={`Start no further messages, tasks and timers of ${type}? Calls continue.`}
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

export function Shards({
  status: { type, hosts, shards, silentHosts },
}: {
  readonly status: ObservedActorType;
}): JSX.Element {
  return (
    <Card title="Shards" note={`of ${type}`} wide={5}>
      <Loaded polled={useDashboard().actorTypes}>
        {() =>
          hosts.length === 0 ? (
            <Empty>No instance hosts this type.</Empty>
          ) : (
            <Table
              rows={hosts}
              keyOf={(node) => node}
              columns={[
                {
                  title: 'Instance',
                  cell: (node) => (
                    <>
                      <NodeLink node={node} /> {silentHosts.includes(node) && <span class="bad">does not respond</span>}
                    </>
                  ),
                },
                { title: 'Shards', className: 'right', cell: (node) => shards[node] },
              ]}
            />
          )
        }
      </Loaded>
    </Card>
  );
}
