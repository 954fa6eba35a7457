/**
 * The processes view: the processes with the longest mailboxes or the most memory, and the details of the selected one.
 */
import type { JSX } from 'preact';
import type { ObservedProcess, ProcessResponse, ProcessesResponse } from '../../api-types.ts';
import { bytes, count } from '../format.ts';
import { Card, TruncationNote, ActionButton, Empty, Filter, NodeLink, Table } from '../components.tsx';
import { usePolled } from '../poll.ts';
import { linkTo } from '../route.ts';
import { useDashboard } from '../context.ts';

const PROCESSES_MS = 2500;
const PROCESS_MS = 1500;

export function ProcessesView(): JSX.Element {
  const { chosen, short } = useDashboard();
  const by = chosen['by'] === 'memory' ? 'memory' : 'mailbox';
  const { value, problem } = usePolled<ProcessesResponse>(
    `processes?${new URLSearchParams({ by, find: chosen['find'] ?? '' })}`,
    PROCESSES_MS,
  );
  const order = (
    <span class="choice" role="group" aria-label="Sort order">
      {(['mailbox', 'memory'] as const).map((one) => (
        <a key={one} href={linkTo('processes', { ...chosen, by: one })} aria-current={one === by ? 'true' : undefined}>
          by {one}
        </a>
      ))}
    </span>
  );
  const open = (one: ObservedProcess): string =>
    one.groupSize > 1
      ? linkTo('processes', { by, find: one.runs })
      : linkTo('processes', { ...chosen, node: one.node, process: one.id });
  return (
    <>
      {chosen['process'] !== undefined && <OneProcess node={chosen['node'] ?? ''} id={chosen['process']} />}
      <Card
        title="Processes"
        note={value === null ? '' : count(value.total)}
        tools={
          <>
            {order}
            <Filter view="processes" what="Filter by name" />
          </>
        }
      >
        {problem !== null && <p class="bad">{problem}</p>}
        {value !== null && value.unresponsive.length > 0 && (
          <p class="soft">No response from {value.unresponsive.map(short).join(', ')}.</p>
        )}
        {value?.shown.length === 0 && <Empty>No process matches “{chosen['find']}”.</Empty>}
        {value !== null && value.shown.length > 0 && (
          <Table
            rows={value.shown}
            keyOf={({ node, id }) => `${node} ${id}`}
            chosen={`${chosen['node']} ${chosen['process']}`}
            columns={[
              {
                title: 'Process',
                className: 'name',
                cell: (one) => (
                  <>
                    <a href={open(one)}>{one.name ?? one.runs}</a>
                    {one.groupSize > 1 && <span class="soft"> {count(one.groupSize)} similar</span>}
                  </>
                ),
              },
              { title: 'Code', className: 'wide soft', cell: ({ name, runs }) => (name === null ? '' : runs) },
              { title: 'Node', cell: ({ node }) => <NodeLink node={node} /> },
              { title: 'Thread', className: 'right wide', cell: ({ thread }) => thread },
              { title: 'Mailbox', className: 'right', cell: ({ mailbox }) => <Amount value={mailbox} show={count} /> },
              { title: 'Memory', className: 'right', cell: ({ bytes: held }) => <Amount value={held} show={bytes} /> },
              { title: 'Status', className: 'wide soft', cell: ({ isWaiting }) => (isWaiting ? 'waiting' : 'running') },
            ]}
          />
        )}
        {value !== null && <TruncationNote total={value.total} shown={value.shown.length} />}
      </Card>
    </>
  );
}

function Amount({ value, show }: { readonly value: number; readonly show: (value: number) => string }): JSX.Element {
  return value === 0 ? <span class="soft">–</span> : <>{show(value)}</>;
}

function OneProcess({ node, id }: { readonly node: string; readonly id: string }): JSX.Element {
  const { chosen } = useDashboard();
  const polled = usePolled<ProcessResponse | null>(`process?${new URLSearchParams({ node, id })}`, PROCESS_MS);
  const one = polled.value;
  const { process: _process, node: _node, ...others } = chosen;
  const close = (
    <a class="button" href={linkTo('processes', others)}>
      Close
    </a>
  );
  if (one === null || one.id !== id)
    return (
      <Card title="Process details" tools={close}>
        <Empty>The process has exited, or its node does not respond.</Empty>
      </Card>
    );
  const tools = (
    <>
      {!one.isInternal && (
        <ActionButton
          action={{ kind: 'stop', node, id }}
          label="Stop"
          warning="This sends a shutdown signal. A supervisor may restart the process."
        />
      )}
      {close}
    </>
  );
  return (
    <Card title={one.name ?? one.runs} note={<code>{one.pid}</code>} tools={tools}>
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
    </Card>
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
      <pre class="value">{texts.join('\n')}</pre>
    </>
  );
}
