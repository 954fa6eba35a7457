/** The store view: the buckets, the keys of one bucket, and the value, lifetimes and replicas of the selected key. */
import type { JSX } from 'preact';
import type { KeyResponse, ListedKey, Paged, StoreStatus } from '../../api-types.ts';
import { pathOf } from '../client.ts';
import { Card, Filter, NodeLink, Panel, Table, Value } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { count, duration } from '../format.ts';
import { currentReports, hasVoters } from '../health.ts';
import { usePolled } from '../poll.ts';
import { linkTo } from '../route.ts';
import { LOCK_BUCKET } from '../search-all.ts';
import { Empty, Loaded, NoMatch, Pager } from '../states.tsx';

const DEFAULT_BUCKET = 'PaxosKV';
const NAMED_MAX = 7;
const KEYS_MS = 3000;
const KEY_MS = 2000;

export function StoreView(): JSX.Element {
  const { cluster, chosen } = useDashboard();
  const bucket = chosen['bucket'] ?? DEFAULT_BUCKET;
  const { key: id } = chosen;
  return (
    <>
      <Buckets status={cluster.status} chosen={bucket} />
      <Keys bucket={bucket} />
      {id !== undefined && <OneKey key={id} bucket={bucket} id={id} />}
    </>
  );
}

function Buckets({ status, chosen }: { readonly status: StoreStatus | null; readonly chosen: string }): JSX.Element {
  const { cluster } = useDashboard();
  // Locks, singletons, actors and schedules have their own views.
  const rows = (status?.buckets ?? []).filter(({ bucket }) => bucket !== LOCK_BUCKET);
  const report = (bucket: string): readonly { readonly keys: number; readonly tombstones: number }[] =>
    currentReports(cluster).flatMap(({ buckets }) => buckets.filter((one) => one.bucket === bucket));
  const most = (bucket: string, of: 'keys' | 'tombstones'): string =>
    hasVoters(cluster) ? count(Math.max(0, ...report(bucket).map((one) => one[of]))) : '–';
  return (
    <Card title="Buckets" note={`${rows.length}`}>
      {rows.length === 0 && <Empty>No bucket is running.</Empty>}
      {rows.length > 0 && (
        <Table
          rows={rows}
          keyOf={({ bucket }) => bucket}
          chosen={rows.length > 1 ? chosen : undefined}
          columns={[
            {
              title: 'Name',
              className: 'name',
              cell: ({ bucket }) => <a href={linkTo('store', { bucket })}>{bucket}</a>,
            },
            { title: 'Runs on', cell: ({ nodes }) => (hasVoters(cluster) ? <Nodes nodes={nodes} /> : status?.mode) },
            {
              title: 'Available',
              className: 'right',
              cell: ({ hasQuorum }) => (hasQuorum ? 'yes' : <b class="bad">no</b>),
            },
            { title: 'Keys', className: 'right', cell: ({ bucket }) => most(bucket, 'keys') },
            { title: 'Tombstones', className: 'right wide', cell: ({ bucket }) => most(bucket, 'tombstones') },
          ]}
        />
      )}
    </Card>
  );
}

function Nodes({ nodes }: { readonly nodes: readonly string[] }): JSX.Element {
  if (nodes.length === 0 || nodes.length > NAMED_MAX) return <span>{nodes.length} nodes</span>;
  return (
    <span class="members">
      {nodes.map((node) => (
        <span key={node} class="member">
          <NodeLink node={node} />
        </span>
      ))}
    </span>
  );
}

function Keys({ bucket }: { readonly bucket: string }): JSX.Element {
  const {
    chosen: { find, cursor, key },
    linkHere,
  } = useDashboard();
  const polled = usePolled<Paged<ListedKey>>(pathOf('keys', { bucket, find, cursor }), KEYS_MS);
  return (
    <Card title="Keys" note={`in ${bucket}`} wide={key === undefined ? 12 : 5} tools={<Filter what="Filter by key" />}>
      <Loaded polled={polled}>
        {(page) => (
          <>
            {page.shown.length === 0 && page.next === null && (
              <NoMatch what="key">
                This bucket is empty. <code>kv.set('apple', 1)</code> writes a key.
              </NoMatch>
            )}
            <ul class="keys">
              {page.shown.map(({ id, name }) => (
                <li key={id}>
                  <a href={linkHere({ key: id })} aria-current={id === key ? 'true' : undefined} title={name}>
                    {name}
                  </a>
                </li>
              ))}
            </ul>
            <Pager
              page={page}
              note={find === undefined ? 'More keys follow.' : 'Not all keys have been searched yet.'}
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function OneKey({ bucket, id }: { readonly bucket: string; readonly id: string }): JSX.Element {
  const polled = usePolled<KeyResponse>(pathOf('key', { bucket, id }), KEY_MS);
  const key = polled.value;
  return (
    <Panel
      title={key?.name ?? 'Key'}
      note={key?.value && (key.isOnce ? 'write-once' : 'mutable')}
      wide={7}
      closes={['key']}
    >
      <Loaded polled={polled}>{(value) => <KeyDetails details={value} />}</Loaded>
    </Panel>
  );
}

function KeyDetails({ details: { value, until, members } }: { readonly details: KeyResponse }): JSX.Element {
  if (value === null) return <Empty>The key does not exist.</Empty>;
  return (
    <>
      <Value value={value} />
      <h3>Lifetime</h3>
      <Lifetimes until={until} />
      {members.length > 0 && <h3>Replicas</h3>}
      <ul class="held">
        {members.map(({ node, state }) => (
          <li key={node}>
            <NodeLink node={node} />
            <span class={REPLICA_STATES[state][0]}>{REPLICA_STATES[state][1]}</span>
          </li>
        ))}
      </ul>
    </>
  );
}

const REPLICA_STATES: Readonly<Record<KeyResponse['members'][number]['state'], readonly [look: string, text: string]>> =
  {
    committed: ['', 'committed'],
    accepted: ['', 'accepted'],
    nil: ['soft', 'no value'],
    unknown: ['bad', 'no response'],
  };

function Lifetimes({ until }: { readonly until: KeyResponse['until'] }): JSX.Element {
  if (until.length === 0) return <p>Until the key is deleted</p>;
  return (
    <ul class="held">
      {until.map(({ kind, what }) => (
        <li key={kind}>
          {kind === 'node' && (
            <span>
              Until node <NodeLink node={what} /> goes down
            </span>
          )}
          {kind === 'process' && (
            <span>
              Until process <code>{what}</code> exits
            </span>
          )}
          {kind === 'key' && (
            <span>
              Until key <code>{what}</code> is deleted
            </span>
          )}
          {kind === 'time' && `Expires in ${duration(Number(what))}`}
        </li>
      ))}
    </ul>
  );
}
