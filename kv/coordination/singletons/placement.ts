/** Chooses the node that starts a singleton. */
import { createHash } from 'node:crypto';
import { hasCode, isPid, type Pid, type Self } from '../../../runtime/index.ts';
import { describeValue, innerOf, messageOf, nameAtom, tuple2 } from '../../../runtime/internal.ts';
import { multiCallFrom } from '../../../supervisors/server/request.ts';
import type { StoreError } from '../../errors.ts';
import { runApart } from '../../server/processes.ts';
import { coordinationError } from '../error-messages.ts';
import {
  askOrNull,
  NAMES_SERVER,
  singletonKey,
  type OfferRequest,
  type RunnerRole,
  type SentStart,
  type StartRequest,
} from './messages.ts';
import type { SingletonJob } from './spec.ts';

/**
 * `local` is the node of the first caller. `hash` is the same node for a key as long as the same nodes can run it. A
 * function chooses among the names of those nodes. By default, two random nodes are asked, and the one with fewer
 * singletons is chosen. A node that does not answer within a second is left out.
 */
export type SingletonPlacement =
  'local' | 'hash' | ((nodes: readonly string[], key: unknown) => string | Promise<string>);

interface Offer {
  readonly node: string;
  readonly running: number;
}

const OFFER_MS = 1000;
const CHOICES = 2;

/** Rejects with what a placement function throws, and with `invalid_value` if it returns no candidate. */
export async function chooseNode(
  self: Self,
  { key, sent }: SingletonJob,
  placement: SingletonPlacement | undefined,
): Promise<string> {
  if (placement === 'local' || sent === null) return self.node;
  const all = [self.node, ...self.nodes()];
  if (placement === undefined) return (await leastLoaded(self, all, sent)) ?? self.node;
  const nodes = (await offersOf(self, all, sent)).map(({ node }) => node).sort();
  if (nodes.length === 0) return self.node;
  if (placement === 'hash') return byHash(nodes, key);
  const failed = (why: string, cause?: unknown): StoreError =>
    coordinationError('placement_failed', 'not-applied', { name: describeValue(key), nodes, why }, cause);
  const chosen = await runApart(self, () => placement(nodes, key)).catch((error: unknown) => {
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
  const { key, shutdown, idleMs, classId, sent } = job;
  const request = {
    kind: 'start',
    key,
    shutdown,
    idleMs,
    classId,
    role,
    ...(sent as SentStart),
  } satisfies StartRequest;
  const runner = await askOrNull(self, tuple2(NAMES_SERVER, nameAtom(node)), request, 5 * OFFER_MS);
  return isPid(runner) ? runner : null;
}

async function leastLoaded(self: Self, candidates: readonly string[], sent: SentStart): Promise<string | null> {
  const { env } = innerOf(self).scheduler;
  const shuffled = candidates.map((node) => ({ node, rank: env.random() })).sort((a, b) => a.rank - b.rank);
  while (shuffled.length > 0) {
    const nodes = shuffled.splice(0, CHOICES).map(({ node }) => node);
    const [best] = (await offersOf(self, nodes, sent)).sort((a, b) => a.running - b.running);
    if (best !== undefined) return best.node;
  }
  return null;
}

/** Rendezvous hashing: when a node joins or leaves, only its own keys move. */
function byHash(nodes: readonly string[], key: unknown): string {
  const encoded = singletonKey('placement', key);
  const ranked = nodes.map((node) => ({ node, rank: createHash('sha256').update(`${node} ${encoded}`).digest('hex') }));
  return ranked.reduce((best, one) => (one.rank > best.rank ? one : best)).node;
}

async function offersOf(self: Self, nodes: readonly string[], { module, exported }: SentStart): Promise<Offer[]> {
  const request: OfferRequest = { kind: 'offer', module, exported };
  const { replies } = await multiCallFrom(self, nodes.map(nameAtom), NAMES_SERVER, request, OFFER_MS);
  return replies.flatMap(([node, running]) => (typeof running === 'number' ? [{ node, running }] : []));
}
