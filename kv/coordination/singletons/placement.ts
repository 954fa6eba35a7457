/** On which node a singleton is started: one that can run it, and has little to do, unless the program says which. */
import { hasCode, type Atom, type Self } from '../../../runtime/index.ts';
import { describeValue, innerOf, messageOf, nameAtom } from '../../../runtime/internal.ts';
import { multiCallFrom } from '../../../supervisors/server/request.ts';
import { StoreError } from '../../errors.ts';
import { accepted, encodeKey } from '../../key.ts';
import { hashText } from '../../paxos/hash.ts';
import { NAMES_SERVER, type OfferRequest, type SentStart } from './messages.ts';
import type { Job } from './spec.ts';
import { runApart } from '../../server/processes.ts';

/**
 * `local`: where it is first used. `hash`: the same node for a key as long as the same nodes can run it. A function
 * chooses among the names of these nodes. Default: of two nodes drawn at random the one that runs fewer singletons.
 * A node that does not answer within a second is left out.
 */
export type SingletonPlacement =
  'local' | 'hash' | ((nodes: readonly string[], key: unknown) => string | Promise<string>);

interface Offer {
  readonly node: string;
  readonly running: number;
}

/** How long a node may take to say whether it can run it. */
const OFFER_MS = 1000;
const DRAWN = 2;

/** Rejects with what `choose` throws, and `invalid_value` when it names no node that can run it. */
export async function placeFor(
  self: Self,
  key: unknown,
  sent: SentStart,
  placement: SingletonPlacement | undefined,
): Promise<Atom> {
  if (placement === 'local') return self.nodeAtom;
  const nodes = [self.node, ...self.nodes()];
  if (placement === undefined) return (await leastLoaded(self, nodes, sent)) ?? self.nodeAtom;
  const offers = await offersOf(self, nodes, sent);
  const names = offers.map(({ node }) => node).sort();
  if (names.length === 0) return self.nodeAtom;
  const chosen = placement === 'hash' ? byHash(names, key) : await askApart(self, () => placement(names, key));
  if (names.includes(chosen)) return nameAtom(chosen);
  const text = `the placement of ${describeValue(key)} gave ${describeValue(chosen)}; it must be one of ${names.join(', ')}`;
  throw new StoreError('invalid_value', 'not-applied', text);
}

function askApart(self: Self, choose: () => string | Promise<string>): Promise<string> {
  return runApart(self, choose).catch((cause: unknown) => {
    if (!hasCode(cause, 'exited') || self.signal.aborted) throw cause;
    throw new StoreError('invalid_value', 'not-applied', `the placement gave no node: ${messageOf(cause)}`, { cause });
  });
}

/** Where one that runs here can be moved to; null: nowhere. */
export async function otherNodeFor(self: Self, { sent }: Job): Promise<Atom | null> {
  return sent === null ? null : leastLoaded(self, self.nodes(), sent);
}

/** Of two that can run it, drawn at random, the one that does less. */
async function leastLoaded(self: Self, among: readonly string[], sent: SentStart): Promise<Atom | null> {
  const nodes = shuffled(among, () => innerOf(self).scheduler.env.random());
  for (let i = 0; i < nodes.length; i += DRAWN) {
    const [best] = (await offersOf(self, nodes.slice(i, i + DRAWN), sent)).sort((a, b) => a.running - b.running);
    if (best !== undefined) return nameAtom(best.node);
  }
  return null;
}

/** Each key has an order of the nodes of its own: a node that comes or goes moves only what is its. */
function byHash(names: readonly string[], key: unknown): string {
  const encoded = accepted('placement', encodeKey(key));
  const ranked = names.map((name) => [hashText(`${name} ${encoded}`), name] as const);
  return ranked.reduce((best, one) => (one[0] > best[0] ? one : best))[1];
}

async function offersOf(self: Self, nodes: readonly string[], { module, exported }: SentStart): Promise<Offer[]> {
  const request: OfferRequest = { kind: 'offer', module, exported };
  const { replies } = await multiCallFrom(self, nodes.map(nameAtom), NAMES_SERVER, request, OFFER_MS);
  return replies.flatMap(([node, running]) => (typeof running === 'number' ? [{ node, running }] : []));
}

function shuffled<T>(all: readonly T[], random: () => number): T[] {
  return all
    .map((one) => [random(), one] as const)
    .sort(([a], [b]) => a - b)
    .map(([, one]) => one);
}
