/** The supervision view: the supervision trees of each node, and recent crashes. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Branch, NodeEvent, ObservedNode, TreesResponse } from '../../api-types.ts';
import { count, duration } from '../format.ts';
import { currentReports } from '../health.ts';
import { Card, NodeLink } from '../components.tsx';
import { Empty, Loaded, Truncated } from '../states.tsx';
import { usePolled } from '../poll.ts';
import { linkTo } from '../route.ts';
import { useDashboard } from '../context.ts';
import { identityOf, mergeEvents, type MergedEvent } from '../merge-events.ts';

const TREES_MS = 3000;
const DYNAMIC_CHILDREN_MAX = 3;
/** With more nodes than this, most trees start collapsed. */
const OPEN_MAX = 3;
/** Matches quorate's own supervisors, which are hidden by default. */
const SYSTEM_NAME = /^(?:Cluster|Bucket|Paxtor|Quorate|\$)/;

export function SupervisionView(): JSX.Element {
  const { cluster, chosen, short } = useDashboard();
  const polled = usePolled<TreesResponse>('trees', TREES_MS);
  const nodes = polled.value?.nodes.filter(({ node }) => chosen['node'] === undefined || node === chosen['node']) ?? [];
  const isAll = chosen['all'] !== undefined;
  const hasExits = (node: string): boolean => eventsOn(cluster.nodes, node).some(({ kind }) => kind === 'child');
  const { all: _all, ...others } = chosen;
  return (
    <>
      <Card
        title="Supervision trees"
        note={
          chosen['node'] === undefined ? (
            'all nodes'
          ) : (
            <>
              {short(chosen['node'])}, <a href={linkTo('supervision')}>show all</a>
            </>
          )
        }
        wide={7}
        tools={
          <a class="button" href={linkTo('supervision', isAll ? others : { ...chosen, all: 'yes' })}>
            {isAll ? 'Hide system trees' : 'Show system trees'}
          </a>
        }
      >
        <Loaded polled={polled}>
          {() =>
            nodes.map(({ node, trees }) => (
              <NodeTrees
                key={node}
                node={node}
                trees={trees}
                isAll={isAll}
                isOpen={nodes.length <= OPEN_MAX || node === cluster.seenFrom || hasExits(node)}
                events={eventsOn(cluster.nodes, node)}
              />
            ))
          }
        </Loaded>
      </Card>
      <Crashes nodes={cluster.nodes} />
    </>
  );
}

const eventsOn = (nodes: readonly ObservedNode[], name: string): readonly NodeEvent[] =>
  nodes.find(({ node }) => node === name)?.report?.events ?? [];

interface NodeTreesProps {
  readonly node: string;
  readonly trees: readonly Branch[] | null;
  readonly isAll: boolean;
  readonly isOpen: boolean;
  readonly events: readonly NodeEvent[];
}

function NodeTrees({ node, trees, isAll, isOpen, events }: NodeTreesProps): JSX.Element {
  // After the first render, only the user opens and closes the trees.
  const [startsOpen] = useState(isOpen);
  const shown = (trees ?? []).filter((tree) => isAll || !isSystemTree(tree));
  return (
    <details class="trees" open={startsOpen}>
      <summary>
        <NodeLink node={node} /> <span class="soft">{shown.map((tree) => tree.name ?? tree.runs).join(', ')}</span>
      </summary>
      {trees === null && <p class="soft">The node does not respond.</p>}
      {trees !== null && shown.length === 0 && <p class="soft">The application has no supervisors on this node.</p>}
      {shown.map((tree) => (
        <ul class="tree" key={tree.id}>
          <TreeRow branch={tree} events={events} supervisor={null} node={node} />
        </ul>
      ))}
    </details>
  );
}

function isSystemTree({ name, runs, children }: Branch): boolean {
  const names = [name, runs, ...children.flatMap((child) => [child.name, child.runs])];
  return names.some((one) => one !== null && (SYSTEM_NAME.test(one) || one.endsWith('.Acceptor')));
}

/**
 * Selects the children to display. A dynamic supervisor may have many similar children without ids, so only those with
 * the longest mailboxes are shown.
 */
function shownOf(children: readonly Branch[]): readonly Branch[] {
  if (children.some(({ child }) => child !== null)) return children;
  return [...children].sort((a, b) => b.mailbox - a.mailbox).slice(0, DYNAMIC_CHILDREN_MAX);
}

const childrenText = (total: number): string => (total === 1 ? '1 child' : `${count(total)} children`);

interface TreeRowProps {
  readonly branch: Branch;
  readonly events: readonly NodeEvent[];
  readonly supervisor: string | null;
  readonly node: string;
}

function TreeRow({ branch, events, supervisor, node }: TreeRowProps): JSX.Element {
  const { cluster } = useDashboard();
  const { id, pid, child, name, runs, kind, state, mailbox, children, more } = branch;
  const exits = events.filter((one) => one.kind === 'child' && one.supervisor === supervisor && one.child === child);
  const last = supervisor === null ? undefined : exits.at(-1);
  const times = exits.reduce((sum, one) => sum + one.times, 0);
  const label = child ?? name ?? runs;
  const shown = shownOf(children);
  const left = children.length - shown.length + more;
  return (
    <li>
      <span class="tree-row">
        {id === null ? <b>{label}</b> : <a href={linkTo('processes', { node, process: id })}>{label}</a>}
        {runs !== '' && runs !== label && <span class="soft"> {runs}</span>}
        {kind === 'supervisor' && <span class="soft"> ({childrenText(children.length + more)})</span>}
        {mailbox > 0 && <span class="soft"> mailbox {count(mailbox)}</span>}
        {state !== 'running' && <span class={state === 'stopped' ? 'soft' : 'bad'}> {state}</span>}
        {last !== undefined && (
          <span class="bad" title={last.text}>
            {' '}
            exited {times === 1 ? 'once' : `${times} times`}, {duration(cluster.nowAtMs - last.atMs)} ago
          </span>
        )}
      </span>
      {(children.length > 0 || more > 0) && (
        <ul>
          {shown.map((one, i) => (
            <TreeRow key={one.child ?? one.id ?? i} branch={one} events={events} supervisor={pid} node={node} />
          ))}
          {left > 0 && (
            <li>
              <span class="soft">and {count(left)} more</span>
            </li>
          )}
        </ul>
      )}
    </li>
  );
}

function Crashes({ nodes }: { readonly nodes: readonly ObservedNode[] }): JSX.Element {
  const { cluster } = useDashboard();
  // A crash that repeats keeps its place, because moving its element would end a selection in it.
  const [order] = useState(() => new Map<string, number>());
  const latest = mergeEvents(nodes, Infinity, 'crash');
  for (const identity of latest.map(identityOf).toReversed()) order.set(identity, order.get(identity) ?? order.size);
  const placeOf = (one: MergedEvent): number => order.get(identityOf(one)) ?? 0;
  const crashes = latest.toSorted((a, b) => placeOf(b) - placeOf(a));
  const listed = crashes.reduce((sum, { times }) => sum + times, 0);
  const counted = currentReports(cluster)
    .flatMap(({ threads }) => threads)
    .reduce((sum, { crashed }) => sum + crashed, 0);
  return (
    <Card title="Recent crashes" note={crashes.length === 0 ? '' : count(listed)} wide={5}>
      {crashes.length === 0 && <Empty>No recent crashes.</Empty>}
      <ol class="crashes">
        {crashes.map((one) => (
          <li key={identityOf(one)}>
            <details>
              <summary>
                <b class="bad">{one.subject}</b> <span class="mono">{one.text}</span>
                <span class="soft">
                  {' '}
                  {one.times > 1 && `${one.times} times, most recently `}on <NodeLink node={one.node} />,{' '}
                  {duration(cluster.nowAtMs - one.atMs)} ago
                </span>
              </summary>
              <Trace crash={one} />
            </details>
          </li>
        ))}
      </ol>
      {counted > listed && (
        <Truncated>The running nodes have had {count(counted)} crashes since they started.</Truncated>
      )}
    </Card>
  );
}

/** It keeps the first causes, because replacing the text would end a selection in it. */
function Trace({ crash: { stack, causes } }: { readonly crash: NodeEvent }): JSX.Element {
  const [lines] = useState([...stack, ...causes.map((cause) => `Caused by: ${cause}`)]);
  return (
    <pre class="stack" tabIndex={0}>
      {lines.join('\n') || 'No stack trace is available.'}
    </pre>
  );
}
