/**
 * The connections between nodes. A small cluster is drawn as a graph. A large cluster is drawn as a matrix with one
 * square per pair of nodes.
 */
import type { JSX } from 'preact';
import type { ClusterResponse, ObservedNode } from '../api-types.ts';
import { millis } from './format.ts';
import { linkTo } from './route.ts';
import { useDashboard } from './context.ts';
import { roleOf } from './health.ts';

const MEMBERS_DRAWN_MAX = 7;
const NON_VOTERS_DRAWN_MAX = 12;
const HEIGHT = 330;
/** The drawing is narrower on a phone, so that its labels are not scaled down too far. */
const widthNow = (): number => (innerWidth < 760 ? 380 : 640);

/** The round-trip time in ms. It is Infinity above one second, null without a connection, and undefined if unknown. */
type RoundTrip = number | null | undefined;

/** The mean of the round-trip times that the two nodes report for their connection. */
function roundTripOf(a: ObservedNode, b: ObservedNode): RoundTrip {
  const reported = [toward(a, b.node), toward(b, a.node)].filter((one) => one !== undefined);
  if (reported.length === 0) return a.failure === null && b.failure === null ? undefined : null;
  const times = reported.filter((one) => one !== null);
  return times.length === 0 ? null : times.reduce((sum, ms) => sum + ms, 0) / times.length;
}

function toward({ report, failure }: ObservedNode, node: string): RoundTrip {
  if (report === null || failure !== null) return undefined;
  const peer = report.peers.find((one) => one.node === node);
  return peer === undefined ? null : (peer.roundTripMs ?? Infinity);
}

const roundTripText = (roundTrip: RoundTrip): string =>
  roundTrip === null || roundTrip === undefined
    ? 'not connected'
    : roundTrip === Infinity
      ? 'over 1 s'
      : millis(roundTrip);

export function Topology(): JSX.Element {
  const { cluster } = useDashboard();
  const voters = new Set(cluster.status?.configuration?.members.map(({ name }) => name));
  const members = cluster.nodes.filter(({ node }) => voters.has(node) || cluster.status?.mode !== 'paxos');
  const nonVoters = cluster.nodes.filter((node) => !members.includes(node));
  const isSmall = members.length <= MEMBERS_DRAWN_MAX && nonVoters.length <= NON_VOTERS_DRAWN_MAX;
  return isSmall ? (
    <Graph members={members} nonVoters={nonVoters} />
  ) : (
    <Matrix members={members} nonVoters={nonVoters} />
  );
}

interface Nodes {
  readonly members: readonly ObservedNode[];
  readonly nonVoters: readonly ObservedNode[];
}

interface Point {
  readonly x: number;
  readonly y: number;
}

/** Positions the voters on an ellipse, starting at the top left. */
function around(count: number, nonVoters: number, width: number): Point[] {
  const centre = { x: width / 2, y: nonVoters > 0 ? 124 : HEIGHT / 2 - 8 };
  if (count === 1) return [centre];
  const [rx, ry] = count === 2 ? [0.27 * width, 0] : [0.3 * width, nonVoters > 0 ? 86 : 112];
  // This start angle puts the first two nodes at the same height.
  const first = count === 2 ? Math.PI : -Math.PI / 2 - Math.PI / count;
  return Array.from({ length: count }, (_, i) => {
    const angle = first + (2 * Math.PI * i) / count;
    return { x: centre.x + rx * Math.cos(angle), y: centre.y + ry * Math.sin(angle) };
  });
}

function Graph({ members, nonVoters }: Nodes): JSX.Element {
  const { cluster, short } = useDashboard();
  const width = widthNow();
  const places = around(members.length, nonVoters.length, width);
  const pairs = members.flatMap((a, i) => members.slice(i + 1).map((b, j) => [a, b, i, i + 1 + j] as const));
  return (
    <svg class="net" viewBox={`0 0 ${width} ${HEIGHT}`} role="group" aria-label="Connections between nodes">
      {pairs.map(([a, b, i, j]) => (
        <Edge
          key={`${a.node} ${b.node}`}
          from={places[i] as Point}
          to={places[j] as Point}
          roundTrip={roundTripOf(a, b)}
          hasLabel={members.length <= 5}
        />
      ))}
      {nonVoters.map((nonVoter, i) => {
        const x = (width * (i + 0.5)) / nonVoters.length;
        // Working connections would clutter the graph, unless there is only one voter, as in local mode.
        const drawn = members.filter(
          (member) =>
            nonVoter.failure === null &&
            member.failure === null &&
            (members.length === 1 || roundTripOf(nonVoter, member) === null),
        );
        return (
          <g key={nonVoter.node}>
            {drawn.map((member) => (
              <Edge
                key={member.node}
                from={{ x, y: 278 }}
                to={places[members.indexOf(member)] as Point}
                roundTrip={roundTripOf(nonVoter, member)}
                hasLabel={nonVoters.length <= 5}
              />
            ))}
            <Dot node={nonVoter} at={{ x, y: 287 }} radius={9} />
          </g>
        );
      })}
      {nonVoters.length > 0 && <path class="edge non-voter" d={`M24 262H${width - 24}`} />}
      {members.map((member, i) => (
        <Dot key={member.node} node={member} at={places[i] as Point} radius={27} />
      ))}
      {members.length === 0 && nonVoters.length === 0 && (
        <text x={width / 2} y={HEIGHT / 2} text-anchor="middle">
          {short(cluster.seenFrom)} has not discovered other nodes yet
        </text>
      )}
    </svg>
  );
}

const lineOf = (from: Point, to: Point): string =>
  `M${from.x.toFixed(1)} ${from.y.toFixed(1)}L${to.x.toFixed(1)} ${to.y.toFixed(1)}`;

interface EdgeProps {
  readonly from: Point;
  readonly to: Point;
  readonly roundTrip: RoundTrip;
  readonly hasLabel: boolean;
}

function Edge({ from, to, roundTrip, hasLabel }: EdgeProps): JSX.Element {
  const isLost = roundTrip === null || roundTrip === undefined;
  const middle = { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 };
  const className = isLost ? 'lost' : roundTrip > 100 ? 'warning' : 'ok';
  return (
    <g>
      <path class={`edge ${className}`} d={lineOf(from, to)} />
      {hasLabel && !isLost && (
        <text class="rtt" x={middle.x} y={middle.y + 4} text-anchor="middle">
          {roundTripText(roundTrip)}
        </text>
      )}
    </g>
  );
}

function Dot({
  node,
  at,
  radius,
}: {
  readonly node: ObservedNode;
  readonly at: Point;
  readonly radius: number;
}): JSX.Element {
  const { cluster, short } = useDashboard();
  const [role, health] = roleOf(cluster, node);
  const name = short(node.node);
  const isInside = name.length <= 5 && radius > 20;
  return (
    <a href={linkTo('metrics', { node: node.node })} aria-label={`${node.node}: ${role}`} class={`dot ${health}`}>
      <circle cx={at.x} cy={at.y} r={radius} />
      <text
        class={isInside ? 'name' : 'name below'}
        x={at.x}
        y={isInside ? at.y + 5 : at.y + radius + 16}
        text-anchor="middle"
      >
        {name.length > 14 ? `${name.slice(0, 5)}…${name.slice(-8)}` : name}
      </text>
      {radius > 20 && (
        <text class="below" x={at.x} y={at.y + radius + (isInside ? 17 : 31)} text-anchor="middle">
          {role}
        </text>
      )}
      <title>{`${node.node}: ${role}`}</title>
    </a>
  );
}

/** Rows and columns have the same order, so a partitioned voter appears as a red cross. */
function Matrix({ members, nonVoters }: Nodes): JSX.Element {
  const { cluster, short } = useDashboard();
  const rows = [...members, ...nonVoters];
  const size = rows.length > 24 ? 11 : Math.min(22, Math.floor(360 / members.length));
  return (
    <div class="scroll grid-map">
      <table>
        <thead>
          <tr>
            <td />
            {members.map(({ node }) => (
              <th key={node} scope="col">
                <span>{short(node)}</span>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={row.node}>
              <th scope="row" class={members.includes(row) ? '' : 'soft'}>
                <a href={linkTo('metrics', { node: row.node })}>{short(row.node)}</a>
              </th>
              {members.map((column) => (
                <Cell key={column.node} row={row} column={column} cluster={cluster} size={size} />
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

interface CellProps {
  readonly row: ObservedNode;
  readonly column: ObservedNode;
  readonly cluster: ClusterResponse;
  readonly size: number;
}

function Cell({ row, column, cluster, size }: CellProps): JSX.Element {
  if (row === column) return <td class="self" />;
  const roundTrip = roundTripOf(row, column);
  const isDown = [row, column].some((one) => roleOf(cluster, one)[0] === 'down');
  const className =
    roundTrip === null || roundTrip === undefined ? (isDown ? 'down' : 'lost') : roundTrip > 100 ? 'warning' : 'ok';
  const text = `${row.node} and ${column.node}: ${roundTripText(roundTrip)}`;
  return (
    <td>
      <i
        class={`square ${className}`}
        style={{ width: `${size}px`, height: `${size}px` }}
        title={text}
        aria-label={text}
      />
    </td>
  );
}
