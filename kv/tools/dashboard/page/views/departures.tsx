/** The instances that have recently left, and what has become of their work. */
import type { JSX } from 'preact';
import type { CoordinationResponse, Departure, OsProcess } from '../../api-types.ts';
import { Card, Pill, Table } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { duration } from '../format.ts';
import { plural, type Verdict } from '../health.ts';

const HOW: Readonly<Record<Departure['how'], Verdict>> = {
  stopped: ['shut down', 'none'],
  lost: ['crashed or partitioned', 'error'],
  left: ['lease ended', 'none'],
};

export const describeOsProcess = (osProcess: OsProcess | null | undefined): string =>
  osProcess == null ? 'unknown' : `${osProcess.host}, pid ${osProcess.pid}`;

export function Departures(): JSX.Element | null {
  const { cluster, work, short } = useDashboard();
  if (cluster.departures.length === 0) return null;
  const known = work.problem === undefined ? work.value : undefined;
  return (
    <Card title="Instances that have left" note="in the last 15 minutes">
      <Table
        rows={cluster.departures}
        keyOf={({ node }) => node}
        columns={[
          { title: 'Instance', className: 'name', cell: ({ node }) => <span title={node}>{short(node)}</span> },
          { title: 'OS process', className: 'long', cell: ({ osProcess }) => describeOsProcess(osProcess) },
          { title: 'How', cell: ({ how }) => <Pill health={HOW[how][1]}>{HOW[how][0]}</Pill> },
          { title: 'Noticed', className: 'wide', cell: ({ atMs }) => `${duration(cluster.nowAtMs - atMs)} ago` },
          {
            title: 'Its work',
            className: 'long',
            cell: ({ node }) => (known === undefined ? 'unknown' : describeWork(known, node)),
          },
        ]}
      />
    </Card>
  );
}

function describeWork({ heldBy, schedules }: CoordinationResponse, node: string): string {
  const held = heldBy[node] ?? 0;
  const died = schedules.shown.filter(({ past }) => past.some((tick) => tick.outcome === 'died' && tick.node === node));
  const locks =
    held > 0
      ? `It keeps ${plural(held, 'lock')}, including those of singletons and actors, until its lease expires.`
      : 'Its locks, singletons and actors are free for other instances.';
  return died.length === 0 ? locks : `${locks} It has interrupted ${died.map(({ name }) => name).join(', ')}.`;
}
