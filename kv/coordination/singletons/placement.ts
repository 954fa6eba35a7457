/** Chooses the node that starts a singleton. */
import { hasCode, isPid, type Pid, type Self } from '../../../runtime/index.ts';
import { describeValue, innerOf, messageOf, nameAtom, tuple2, type Scheduler } from '../../../runtime/internal.ts';
import { multiCallFrom } from '../../../supervisors/server/request.ts';
import type { StoreError } from '../../errors.ts';
import { runInHelper } from '../../servers/processes.ts';
import { coordinationError } from '../error-messages.ts';
import { chooseByHash } from '../placement/choice.ts';
import {
  askOrNull,
  NAMES_SERVER,
  singletonKey,
  type Offer,
  type OfferRequest,
  type RunnerRole,
  type SentStart,
  type StartRequest,
} from './messages.ts';
import type { SingletonJob } from './spec.ts';

/**
 * Chooses the node that starts a singleton.
 *
 * - `local` chooses the node of the first caller.
 * - `hash` chooses the same node for a key, as long as the same nodes can run the singleton.
 * - `balanced` starts like the default, and restarts singletons on a node that joins later. They lose their state.
 * - A function gets the names of those nodes, and returns one of them.
 *
 * By default, two random nodes are asked, and the node with fewer singletons is chosen. A node that does not answer
 * within a second is left out.
 */
export type SingletonPlacement =
  'local' | 'hash' | 'balanced' | ((nodes: readonly string[], key: unknown) => string | Promise<string>);

type NodeOffer = Offer & { readonly node: string };

const OFFER_MS = 1000;
const CHOICES = 2;

/**
 * How often a thread has chosen each node within the last `OFFER_MS`. Offers do not count singletons that are about to
 * start, so without this a burst of starts would go to a single node.
 */
const recentChoicesAt: WeakMap<Scheduler, Map<string, number>> = new WeakMap();

/** Rejects with what a placement function throws, and with `invalid_value` if it returns no candidate. */
export async function chooseNode(
  self: Self,
  { key, sent }: SingletonJob,
  placement: SingletonPlacement | undefined,
): Promise<string> {
  if (placement === 'local' || sent === null) return self.node;
  innerOf(self).scheduler.outside.connectAll();
  const all = [self.node, ...self.nodes()];
  if (placement === undefined || placement === 'balanced') return (await leastLoaded(self, all, sent)) ?? self.node;
  const nodes = (await offersOf(self, all, sent)).map(({ node }) => node).sort();
  if (nodes.length === 0) return self.node;
  if (placement === 'hash') return chooseByHash(singletonKey('placement', key), nodes, (node) => node) as string;
  const failed = (why: string, cause?: unknown): StoreError =>
    coordinationError('placement_failed', 'not-applied', { name: describeValue(key), nodes, why }, cause);
  const chosen = await runInHelper(self, () => placement(nodes, key)).catch((error: unknown) => {
    throw hasCode(error, 'exited') ? failed(messageOf(error), error) : error;
  });
  if (nodes.includes(chosen)) return chosen;
  throw failed(`it returned ${describeValue(chosen)}`);
}

/** Resolves to null if no other node can run the singleton. */
export async function chooseOtherNode(self: Self, { sent }: SingletonJob): Promise<string | null> {
  return sent === null ? null : leastLoaded(self, self.nodes(), sent);
}

/** Starts a runner on another node. Resolves to null if that node refuses or does not answer. */
export async function startRunnerOn(
  self: Self,
  node: string,
  job: SingletonJob,
  role: RunnerRole,
): Promise<Pid | null> {
  const { key, shutdown, idleMs, isPinned, classId, sent } = job;
  const request = {
    kind: 'start',
    key,
    shutdown,
    idleMs,
    isPinned,
    classId,
    role,
    ...(sent as SentStart),
  } satisfies StartRequest;
  const runner = await askOrNull(self, tuple2(NAMES_SERVER, nameAtom(node)), request, 5 * OFFER_MS);
  return isPid(runner) ? runner : null;
}

async function leastLoaded(self: Self, candidates: readonly string[], sent: SentStart): Promise<string | null> {
  const at = innerOf(self).scheduler;
  const recent = recentChoicesAt.get(at) ?? new Map<string, number>();
  recentChoicesAt.set(at, recent);
  const loadOf = ({ node, running }: NodeOffer): number => running + (recent.get(node) ?? 0);
  const shuffled = candidates.map((node) => ({ node, rank: at.env.random() })).sort((a, b) => a.rank - b.rank);
  while (shuffled.length > 0) {
    const nodes = shuffled.splice(0, CHOICES).map(({ node }) => node);
    const [best] = (await offersOf(self, nodes, sent)).sort((a, b) => loadOf(a) - loadOf(b));
    if (best === undefined) continue;
    addTo(recent, best.node, 1);
    at.env.setTimer(OFFER_MS, () => addTo(recent, best.node, -1), true);
    return best.node;
  }
  return null;
}

function addTo(counts: Map<string, number>, node: string, change: number): void {
  const count = (counts.get(node) ?? 0) + change;
  if (count === 0) counts.delete(node);
  else counts.set(node, count);
}

/** The offers of those nodes that can run the class and answer in time. */
export async function offersOf(
  self: Self,
  nodes: readonly string[],
  { module, exported }: SentStart,
): Promise<NodeOffer[]> {
  const request: OfferRequest = { kind: 'offer', module, exported };
  const { replies } = await multiCallFrom(self, nodes.map(nameAtom), NAMES_SERVER, request, OFFER_MS);
  return replies.flatMap(([node, offer]) =>
    typeof (offer as Offer | null)?.running === 'number' ? [{ ...(offer as Offer), node }] : [],
  );
}
