/** The actors view: durable actors with their node, state and timers, and the details of the selected actor. */
import type { JSX } from 'preact';
import type { ActorsResponse, ObservedActor } from '../../api-types.ts';
import { bytes, count, duration } from '../format.ts';
import { Card, TruncationNote, Empty, Filter, NodeLink, Table } from '../components.tsx';
import { usePolled } from '../poll.ts';
import { linkTo } from '../route.ts';
import { useDashboard } from '../context.ts';

const ACTORS_MS = 3000;
const ACTOR_MS = 2000;

export function ActorsView(): JSX.Element {
  const { chosen } = useDashboard();
  const { find = '', type, key = '' } = chosen;
  const { value, problem } = usePolled<ActorsResponse>(`actors?${new URLSearchParams({ find })}`, ACTORS_MS);
  const isPartial = value !== null && value.partialTypes.length > 0;
  const open = (one: ObservedActor): string => linkTo('actors', { find, type: one.type, key: one.key });
  return (
    <>
      {type !== undefined && <OneActor key={JSON.stringify([type, key])} type={type} name={key} />}
      <Card
        title="Actors"
        note={value === null ? '' : `${count(value.total)}${isPartial ? ' or more' : ''}`}
        tools={<Filter view="actors" what="Filter by type or key" />}
      >
        {problem !== null && <p class="bad">{problem}</p>}
        {isPartial && (
          <p class="soft">
            Only the first actors of {value.partialTypes.join(', ')} are listed. Enter a complete key to find any other.
          </p>
        )}
        {value?.total === 0 && (
          <Empty>{find === '' ? 'No actor has been called yet.' : `No listed actor matches “${find}”.`}</Empty>
        )}
        {value !== null && value.total > 0 && (
          <Table
            rows={value.shown}
            keyOf={(one) => JSON.stringify([one.type, one.key])}
            chosen={JSON.stringify([type, key])}
            columns={[
              { title: 'Type', cell: (one) => one.type },
              { title: 'Key', className: 'name', cell: (one) => <a href={open(one)}>{one.key || '""'}</a> },
              { title: 'Node', cell: (one) => <Place actor={one} /> },
              { title: 'State', className: 'mono long wide', cell: (one) => <State actor={one} /> },
              { title: 'Timers', cell: (one) => <Timers actor={one} /> },
            ]}
          />
        )}
        {value !== null && <TruncationNote total={value.total} shown={value.shown.length} />}
      </Card>
    </>
  );
}

function OneActor({ type, name }: { readonly type: string; readonly name: string }): JSX.Element {
  const { chosen } = useDashboard();
  const path = `actor?${new URLSearchParams({ type, key: name })}`;
  const { value: actor, problem } = usePolled<ObservedActor | null>(path, ACTOR_MS);
  const close = (
    <a class="button" href={linkTo('actors', { find: chosen['find'] ?? '' })}>
      Close
    </a>
  );
  return (
    <Card title={`${type}(${JSON.stringify(name)})`} note={actor && <Place actor={actor} />} tools={close}>
      {problem !== null && <p class="bad">{problem}</p>}
      {actor === null && problem === null && <Empty>This actor is not active and has no stored state.</Empty>}
      {actor !== null && (
        <>
          <h3>State</h3>
          <pre class="value">
            <State actor={actor} />
          </pre>
          <h3>Timers</h3>
          <Timers actor={actor} />
        </>
      )}
    </Card>
  );
}

interface ActorProps {
  readonly actor: ObservedActor;
}

function Place({ actor: { node } }: ActorProps): JSX.Element {
  return node === null ? <span class="soft">inactive</span> : <NodeLink node={node} />;
}

function State({ actor: { state, stateBytes } }: ActorProps): JSX.Element {
  return state === null ? <span class="soft">{stateBytes === 0 ? 'initial' : bytes(stateBytes)}</span> : <>{state}</>;
}

function Timers({ actor: { timers } }: ActorProps): JSX.Element {
  const { nowAtMs } = useDashboard().cluster;
  if (timers.total === 0) return <span class="soft">none</span>;
  return (
    <>
      {timers.shown.map(({ name, method, dueAtMs, failures }) => (
        <div key={name}>
          {name}{' '}
          <span class="soft">
            {method}() {dueAtMs > nowAtMs ? `in ${duration(dueAtMs - nowAtMs)}` : 'is due'}
          </span>
          {failures > 0 && <span class="bad"> failed {failures === 1 ? 'once' : `${failures} times`}</span>}
        </div>
      ))}
      {timers.total > timers.shown.length && <div class="soft">and {timers.total - timers.shown.length} more</div>}
    </>
  );
}
