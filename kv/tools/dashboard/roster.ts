/**
 * Remembers the instances that have left, with their host and OS process, even while no dashboard is open. Connected
 * instances introduce themselves, pass on what they remember, and announce their shutdown. The others are known by
 * their leases.
 */
import { hostname } from 'node:os';
import type { LocalNode } from '../../../runtime/index.ts';
import { nameAtom, tuple2 } from '../../../runtime/internal.ts';
import { listLeases } from '../../coordination/leases/lease.ts';
import { registersAt } from '../../coordination/registers.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import { membersIn, type ClusterStatus } from '../../membership/status.ts';
import { osProcessIn } from '../../node/incarnation.ts';
import { castTerm } from '../../servers/casts.ts';
import { isCount, isString, listOf, object, orNull, union, type Shape } from '../../servers/shape.ts';
import type { Departure, ObservedNode, OsProcess, StoreStatus } from './api-types.ts';
import { isCliNode } from './event-log.ts';

export const REPORTER_NAME = 'Quorate.Reporter';

/** A `hello` is answered with a `welcome`, because the earlier of two nodes may have greeted the other too soon. */
export interface Greeting {
  readonly kind: 'hello' | 'welcome' | 'goodbye';
  readonly node: string;
  readonly osProcess: OsProcess;
  readonly departures: readonly Departure[];
}

const KEPT_MS = 15 * 60_000;
const DEPARTURES_MAX = 100;
/** One node may have missed a goodbye that another has received. */
const CERTAINTY: readonly Departure['how'][] = ['left', 'lost', 'stopped'];

const isOsProcess = object({ host: isString, pid: isCount });
const isDeparture = object({
  node: isString,
  osProcess: orNull(isOsProcess),
  atMs: Number.isFinite,
  how: (how) => CERTAINTY.includes(how as Departure['how']),
});
const GREETING = { node: isString, osProcess: isOsProcess, departures: listOf(isDeparture, DEPARTURES_MAX) };
export const isGreeting: Shape = union({ hello: GREETING, welcome: GREETING, goodbye: GREETING });

export const ownOsProcess = (): OsProcess => ({ host: hostname(), pid: process.pid });

interface Known {
  osProcess: OsProcess | null;
  how: Departure['how'];
  /** Whether the status has listed it. A greeting may arrive before that. */
  isListed: boolean;
}

export class Roster {
  readonly #node: LocalNode;
  readonly #present = new Map<string, Known>();
  readonly #departures = new Map<string, Departure>();

  constructor(node: LocalNode) {
    this.#node = node;
  }

  get departures(): Departure[] {
    const sinceMs = this.#node.scheduler.env.systemTime() - KEPT_MS;
    return [...this.#departures.values()].filter(({ atMs }) => atMs > sinceMs);
  }

  onStatus({ backend, hasQuorum, configuration, nonVoters }: ClusterStatus): void {
    // Without the database, no instance is listed.
    if (backend !== undefined && !hasQuorum) return;
    const names = new Set([...membersIn(configuration, 'voting', 'catching_up', 'failed'), ...nonVoters]);
    names.delete(this.#node.name);
    for (const [node, known] of this.#present) if (known.isListed && !names.has(node)) this.#onGone(node, known);
    const added = [...names].filter((node) => this.#present.get(node)?.isListed !== true);
    for (const node of added) {
      this.#knownAs(node).isListed = true;
      this.#greet('hello', node);
    }
    if (backend !== undefined && added.length > 0) this.#readLeases().catch(ignoreStoreError);
  }

  /** Only a greeting or a lease ends a departure. A status may be outdated, as it is while the data changes hands. */
  onGreeting({ kind, node, osProcess, departures }: Greeting): void {
    if (kind !== 'goodbye') this.#departures.delete(node);
    for (const one of departures) if (one.node !== this.#node.name && !this.#present.has(one.node)) this.#remember(one);
    const how = kind === 'goodbye' ? 'stopped' : 'lost';
    if (kind !== 'goodbye' || this.#present.has(node)) Object.assign(this.#knownAs(node), { osProcess, how });
    if (kind === 'hello') this.#greet('welcome', node);
  }

  /** Called when this node has expired the lease of another, which a graceful shutdown would have released. */
  onLeaseExpired(node: string, osProcess: OsProcess | null): void {
    const known = this.#present.get(node);
    if (known?.how === 'left') known.how = 'lost';
    // The node may have crashed before this one has started.
    if (known === undefined && !isCliNode(node))
      this.#remember({ node, osProcess, how: 'lost', atMs: this.#node.scheduler.env.systemTime() });
  }

  sayGoodbye(): void {
    for (const node of this.#present.keys()) this.#greet('goodbye', node);
  }

  #knownAs(node: string): Known {
    const known = this.#present.get(node) ?? { osProcess: null, how: 'left', isListed: false };
    this.#present.set(node, known);
    return known;
  }

  /** A greeting never opens a connection. */
  #greet(kind: Greeting['kind'], node: string): void {
    const own = this.#node;
    const greeting: Greeting = { kind, node: own.name, osProcess: ownOsProcess(), departures: this.departures };
    if (own.nodes().includes(node)) own.send(tuple2(nameAtom(REPORTER_NAME), nameAtom(node)), castTerm(greeting));
  }

  async #readLeases(): Promise<void> {
    for (const { record } of await listLeases(registersAt(this.#node.scheduler))) {
      const known = this.#present.get(record.server.node);
      if (known === undefined) continue;
      known.osProcess ??= osProcessIn(record.incarnation);
      this.#departures.delete(record.server.node);
    }
  }

  #onGone(node: string, { osProcess, how }: Known): void {
    this.#present.delete(node);
    this.#remember({ node, osProcess, how, atMs: this.#node.scheduler.env.systemTime() });
  }

  #remember(departure: Departure): void {
    this.#departures.set(departure.node, combine(this.#departures.get(departure.node), departure));
    for (const oldest of [...this.#departures.keys()].slice(0, -DEPARTURES_MAX)) this.#departures.delete(oldest);
  }
}

/** Combines two accounts of one departure. */
function combine(known: Departure | undefined, other: Departure): Departure {
  if (known === undefined) return other;
  const how = CERTAINTY.indexOf(other.how) > CERTAINTY.indexOf(known.how) ? other.how : known.how;
  return { ...known, how, osProcess: known.osProcess ?? other.osProcess };
}

/**
 * Combines what the dashboard and all nodes know of each departure. An instance that answers has not left. One that is
 * disconnected has left if the store no longer lists it, even if no instance remains to say so.
 */
export function mergeDepartures(
  earlier: readonly Departure[],
  nodes: readonly ObservedNode[],
  status: StoreStatus | null,
  nowMs: number,
): Departure[] {
  const listed = [...(status?.configuration?.members.map(({ name }) => name) ?? []), ...(status?.nonVoters ?? [])];
  const answering = nodes.filter(({ failure }) => failure === null);
  const unlisted = nodes.flatMap(({ node, failure, report, reportedAtMs }): Departure[] =>
    failure === 'disconnected' && report !== null && status?.hasQuorum === true && !listed.includes(node)
      ? [{ node, osProcess: report.osProcess, how: 'left', atMs: reportedAtMs ?? nowMs }]
      : [],
  );
  const merged = new Map<string, Departure>();
  for (const one of [...earlier, ...answering.flatMap(({ report }) => report?.departures ?? []), ...unlisted])
    if (one.atMs > nowMs - KEPT_MS) merged.set(one.node, combine(merged.get(one.node), one));
  for (const { node } of answering) merged.delete(node);
  return [...merged.values()].sort((a, b) => b.atMs - a.atMs).slice(0, DEPARTURES_MAX);
}
