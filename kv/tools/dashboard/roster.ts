/**
 * Remembers the instances that have left, with their host and OS process, even while no dashboard is open. Connected
 * instances introduce themselves and announce their shutdown. The others are known by their leases.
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
import { isCount, isString, object, union, type Shape } from '../../servers/shape.ts';
import type { Departure, ObservedNode, OsProcess } from './api-types.ts';

export const REPORTER_NAME = 'Quorate.Reporter';

/** A `hello` is answered with a `welcome`, because the earlier of two nodes may have greeted the other too soon. */
export interface Greeting {
  readonly kind: 'hello' | 'welcome' | 'goodbye';
  readonly node: string;
  readonly osProcess: OsProcess;
}

const GREETING = { node: isString, osProcess: object({ host: isString, pid: isCount }) };
export const isGreeting: Shape = union({ hello: GREETING, welcome: GREETING, goodbye: GREETING });

const KEPT_MS = 15 * 60_000;
const DEPARTURES_MAX = 100;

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
      this.#departures.delete(node);
      this.#greet('hello', node);
    }
    if (backend !== undefined && added.length > 0) this.#readLeases().catch(ignoreStoreError);
  }

  onGreeting({ kind, node, osProcess }: Greeting): void {
    const how = kind === 'goodbye' ? 'stopped' : 'lost';
    if (kind !== 'goodbye' || this.#present.has(node)) Object.assign(this.#knownAs(node), { osProcess, how });
    if (kind === 'hello') this.#greet('welcome', node);
  }

  /** Called when this node has expired the lease of another, which a graceful shutdown would have released. */
  onLeaseExpired(node: string): void {
    const [known, departure] = [this.#present.get(node), this.#departures.get(node)];
    if (known?.how === 'left') known.how = 'lost';
    if (departure?.how === 'left') this.#departures.set(node, { ...departure, how: 'lost' });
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
    const greeting: Greeting = { kind, node: own.name, osProcess: ownOsProcess() };
    if (own.nodes().includes(node)) own.send(tuple2(nameAtom(REPORTER_NAME), nameAtom(node)), castTerm(greeting));
  }

  async #readLeases(): Promise<void> {
    for (const { record } of await listLeases(registersAt(this.#node.scheduler))) {
      const known = this.#present.get(record.server.node);
      if (known !== undefined) known.osProcess ??= osProcessIn(record.incarnation);
    }
  }

  #onGone(node: string, { osProcess, how }: Known): void {
    this.#present.delete(node);
    this.#departures.set(node, { node, osProcess, how, atMs: this.#node.scheduler.env.systemTime() });
    for (const oldest of [...this.#departures.keys()].slice(0, -DEPARTURES_MAX)) this.#departures.delete(oldest);
  }
}

/** One node may have missed a goodbye that another has received. */
const CERTAINTY: readonly Departure['how'][] = ['left', 'lost', 'stopped'];

/** Combines what all nodes know of each departure. An instance that answers has not left. */
export function mergeDepartures(nodes: readonly ObservedNode[]): Departure[] {
  const merged = new Map<string, Departure>();
  const answering = nodes.filter(({ failure }) => failure === null);
  for (const one of answering.flatMap(({ report }) => report?.departures ?? [])) {
    const known = merged.get(one.node) ?? one;
    const how = CERTAINTY.indexOf(one.how) > CERTAINTY.indexOf(known.how) ? one.how : known.how;
    merged.set(one.node, { ...known, how, osProcess: known.osProcess ?? one.osProcess });
  }
  for (const { node } of answering) merged.delete(node);
  return [...merged.values()].sort((a, b) => b.atMs - a.atMs);
}
