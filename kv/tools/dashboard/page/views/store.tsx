/** The store view: the buckets, the keys of one bucket, and the value, lifetimes and replicas of the selected key. */
import type { JSX } from 'preact';
import type { KeyResponse, KeysResponse, StoreStatus } from '../../api-types.ts';
import { bytes, count, duration } from '../format.ts';
import { Card, TruncationNote, Empty, Filter, NodeLink, Table } from '../components.tsx';
import { usePolled } from '../poll.ts';
import { linkTo } from '../route.ts';
import { useDashboard } from '../context.ts';

const DEFAULT_BUCKET = 'PaxosKV';
/** This bucket is hidden, because locks, singletons, actors and schedules have their own views. */
const LOCK_BUCKET = 'Paxtor';
const NAMED_MAX = 7;
const KEYS_MS = 3000;
const KEY_MS = 2000;

export function StoreView(): JSX.Element {
  const { cluster, chosen } = useDashboard();
  const bucket = chosen['bucket'] ?? DEFAULT_BUCKET;
  const keys = usePolled<KeysResponse>(`keys?${new URLSearchParams({ bucket, find: chosen['find'] ?? '' })}`, KEYS_MS);
  return (
    <>
      <Buckets status={cluster.status} chosen={bucket} />
      <Keys keys={keys.value} problem={keys.problem} bucket={bucket} />
      <OneKey bucket={bucket} id={chosen['key']} />
    </>
  );
}

function Buckets({ status, chosen }: { readonly status: StoreStatus | null; readonly chosen: string }): JSX.Element {
  const { cluster } = useDashboard();
  const rows = (status?.buckets ?? []).filter(({ bucket }) => bucket !== LOCK_BUCKET);
  const report = (bucket: string): readonly { readonly keys: number; readonly tombstones: number }[] =>
    cluster.nodes.flatMap(({ report: own }) => own?.buckets.filter((one) => one.bucket === bucket) ?? []);
  const most = (bucket: string, of: 'keys' | 'tombstones'): string =>
    status?.backend == null ? count(Math.max(0, ...report(bucket).map((one) => one[of]))) : '–';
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
            { title: 'Runs on', cell: ({ nodes }) => status?.backend ?? <Nodes nodes={nodes} /> },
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

interface KeysProps {
  readonly keys: KeysResponse | null;
  readonly problem: string | null;
  readonly bucket: string;
}

function Keys({ keys, problem, bucket }: KeysProps): JSX.Element {
  const { chosen } = useDashboard();
  const shown = keys?.bucket === bucket ? keys : null;
  const why = problem ?? shown?.problem ?? null;
  return (
    <Card
      title="Keys"
      note={shown === null ? '' : `${count(shown.total)} in ${bucket}`}
      wide={5}
      tools={<Filter view="store" what="Filter by key" />}
    >
      {why !== null && <p class="bad">{why}</p>}
      {shown?.total === 0 && why === null && (
        <Empty>
          {chosen['find'] === undefined ? (
            <>
              This bucket is empty. <code>kv.set('apple', 1)</code> writes a key.
            </>
          ) : (
            `No key matches “${chosen['find']}”.`
          )}
        </Empty>
      )}
      <ul class="keys">
        {shown?.shown.map(({ id, name }) => (
          <li key={id}>
            <a
              href={linkTo('store', { ...chosen, key: id })}
              aria-current={id === chosen['key'] ? 'true' : undefined}
              title={name}
            >
              {name}
            </a>
          </li>
        ))}
      </ul>
      {shown !== null && <TruncationNote total={shown.total} shown={shown.shown.length} />}
    </Card>
  );
}

function OneKey({ bucket, id }: { readonly bucket: string; readonly id: string | undefined }): JSX.Element {
  const polled = usePolled<KeyResponse>(id === undefined ? null : `key?${new URLSearchParams({ bucket, id })}`, KEY_MS);
  const key = polled.value;
  if (id === undefined || key === null || key.id !== id)
    return (
      <Card title="Key details" wide={7}>
        <Empty>{id === undefined ? 'Select a key to see its value and lifetime.' : 'Loading …'}</Empty>
      </Card>
    );
  const problem = polled.problem ?? key.problem;
  return (
    <Card title={key.name} note={key.value === null ? '' : key.isOnce ? 'write-once' : 'mutable'} wide={7}>
      {problem !== null && <p class="bad">{problem}</p>}
      {key.value === null && problem === null && <Empty>The key does not exist.</Empty>}
      {key.value !== null && (
        <>
          <pre class="value">{key.value}</pre>
          <h3>Lifetime</h3>
          <Lifetimes until={key.until} />
        </>
      )}
      {key.members.length > 0 && <h3>Replicas</h3>}
      <ul class="held">
        {key.members.map(({ node, state }) => (
          <li key={node}>
            <NodeLink node={node} />
            <span class={REPLICA_STATES[state][0]}>{REPLICA_STATES[state][1]}</span>
          </li>
        ))}
      </ul>
      {key.value !== null && <p class="soft">{bytes(key.value.length)} as text</p>}
    </Card>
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
        <li key={`${kind} ${what}`}>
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
