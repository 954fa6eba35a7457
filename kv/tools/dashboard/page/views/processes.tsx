/**
 * The processes view: the processes with the longest mailboxes or the most memory, and the details of the selected one.
 */
import type { JSX } from 'preact';
import type { ObservedProcess, ProcessResponse, ProcessesResponse } from '../../api-types.ts';
import { bytes, count } from '../format.ts';
import { ActionButton } from '../actions.tsx';
import { pathOf } from '../client.ts';
import { Card, Filter, NodeLink, Panel, Table } from '../components.tsx';
import { Empty, Loaded, NoMatch, Truncated } from '../states.tsx';
import { usePolled } from '../poll.ts';
import { useDashboard } from '../context.ts';

const PROCESSES_MS = 2500;
const PROCESS_MS = 1500;

export function ProcessesView(): JSX.Element {
  const { chosen, linkHere } = useDashboard();
  const { find, node = '', process: id } = chosen;
  const by = chosen['by'] === 'memory' ? 'memory' : 'mailbox';
  const polled = usePolled<ProcessesResponse>(pathOf('processes', { by, find }), PROCESSES_MS);
  const order = (
    <span class="choice" role="group" aria-label="Sort order">
      {(['mailbox', 'memory'] as const).map((one) => (
        <a key={one} href={linkHere({ by: one })} aria-current={one === by ? 'true' : undefined}>
          by {one}
        </a>
      ))}
    </span>
  );
  return (
    <>
      {id !== undefined && <OneProcess key={`${node} ${id}`} node={node} id={id} />}
      <Card
        title="Processes"
        note={polled.value && count(polled.value.total)}
        tools={
          <>
            {order}
            <Filter what="Filter by name" />
          </>
        }
      >
        <Loaded polled={polled}>{(value) => <Processes processes={value} />}</Loaded>
      </Card>
    </>
  );
}

function Processes({
  processes: { total, shown, unresponsive },
}: {
  readonly processes: ProcessesResponse;
}): JSX.Element {
  const { chosen, linkHere, short } = useDashboard();
  const name = (one: ObservedProcess): JSX.Element => (
    <>
      <a href={linkHere(one.groupSize > 1 ? { find: one.runs } : { node: one.node, process: one.id })}>
        {one.name ?? one.runs}
      </a>
      {one.groupSize > 1 && <span class="soft"> {count(one.groupSize)} similar</span>}
    </>
  );
  const listed = shown.reduce((sum, { groupSize }) => sum + groupSize, 0);
  return (
    <>
      {unresponsive.length > 0 && <p class="failed">No response from {unresponsive.map(short).join(', ')}.</p>}
      {shown.length === 0 ? (
        <NoMatch what="process">No process has messages or state.</NoMatch>
      ) : (
        <Table
          rows={shown}
          keyOf={({ node, id }) => `${node} ${id}`}
          chosen={`${chosen['node']} ${chosen['process']}`}
          columns={[
            { title: 'Process', className: 'name', cell: name },
            { title: 'Code', className: 'wide soft', cell: (one) => (one.name === null ? '' : one.runs) },
            { title: 'Node', cell: ({ node }) => <NodeLink node={node} /> },
            { title: 'Thread', className: 'right wide', cell: ({ thread }) => thread },
            { title: 'Mailbox', className: 'right', cell: ({ mailbox }) => <Amount value={mailbox} show={count} /> },
            { title: 'Memory', className: 'right', cell: ({ bytes: held }) => <Amount value={held} show={bytes} /> },
            { title: 'Status', className: 'wide soft', cell: ({ isWaiting }) => (isWaiting ? 'waiting' : 'running') },
          ]}
        />
      )}
      {listed < total && (
        <Truncated>
          Showing the largest {count(listed)} of {count(total)}. Use the filter to find the others.
        </Truncated>
      )}
    </>
  );
}

function Amount({ value, show }: { readonly value: number; readonly show: (value: number) => string }): JSX.Element {
  return value === 0 ? <span class="soft">–</span> : <>{show(value)}</>;
}

function OneProcess({ node, id }: { readonly node: string; readonly id: string }): JSX.Element {
  const polled = usePolled<ProcessResponse | null>(pathOf('process', { node, id }), PROCESS_MS);
  const one = polled.value;
  const title = one?.name ?? one?.runs ?? 'Process';
  const stop = one?.isInternal === false && (
    <ActionButton
      action={{ kind: 'stop', node, id }}
      label="Stop"
      question={`Send ${title} ${one.pid} a shutdown signal? A supervisor may restart it.`}
    />
  );
  return (
    <Panel title={title} note={<code>{one?.pid}</code>} tools={stop} closes={['node', 'process']}>
      <Loaded polled={polled}>
        {(value) => (value === null ? <Empty>The process has exited.</Empty> : <Details one={value} />)}
      </Loaded>
    </Panel>
  );
}

function Details({ one }: { readonly one: ProcessResponse }): JSX.Element {
  return (
    <>
      <dl class="facts">
        <Fact name="Code">{`${one.runs}, a ${one.kind}${one.trapsExits ? ' that traps exits' : ''}`}</Fact>
        <Fact name="Node">
          <NodeLink node={one.node} />, thread {one.thread}
        </Fact>
        <Fact name="Status">{one.isWaiting ? 'waiting for a message' : 'running'}</Fact>
        <Fact name="Memory">{`about ${bytes(one.bytes)}`}</Fact>
        <Fact name="Mailbox">{count(one.mailbox)}</Fact>
      </dl>
      {one.state !== null && <Texts title="State" texts={[one.state]} />}
      <Texts title="Oldest messages" texts={one.messages} />
      <Texts title="Links" texts={one.links} />
      <Texts title="Monitors" texts={one.monitors} />
      <Texts title="Monitored by" texts={one.monitoredBy} />
    </>
  );
}

function Fact({
  name,
  children,
}: {
  readonly name: string;
  readonly children: JSX.Element | readonly (JSX.Element | string | number)[] | string;
}): JSX.Element {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children as JSX.Element}</dd>
    </div>
  );
}

function Texts({ title, texts }: { readonly title: string; readonly texts: readonly string[] }): JSX.Element | null {
  if (texts.length === 0) return null;
  return (
    <>
      <h3>{title}</h3>
      <pre class="value" tabIndex={0}>
        {texts.join('\n')}
      </pre>
    </>
  );
}
