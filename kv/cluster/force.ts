/**
 * The operator's unsafe step: taken by this node alone, as there is nobody left to agree with; the others adopt it when
 * they hear of it.
 */
import type { Config, Incarnation, NodeName } from '../paxos/messages.ts';
import { FORCE_SALTS, nextConfig } from './config.ts';
import { helloOf, knownHolders } from './evidence.ts';
import { givenUp } from './record/hang.ts';
import { CLUSTER_CHAIN, newestOf } from './record/record.ts';
import { DONE, refusal } from './state.ts';
import type { ClusterEffect, ClusterState, Learn, Request, RequestAnswer, StepContext } from './state.ts';

export function force(
  state: ClusterState,
  { cluster, members }: Request & { kind: 'force' },
  context: StepContext,
  effects: ClusterEffect[],
  learn: Learn,
): RequestAnswer {
  const own = newestOf(state.record.system);
  if (own === null) return refusal('no_cluster', 'cannot reset by force: this node knows no cluster');
  if (state.unsaved !== null)
    return refusal('state_unusable', `cannot reset by force: ${givenUp(state.unsaved, 'try')}`);
  if (own.cluster !== cluster) {
    return refusal(
      'wrong_cluster',
      `cannot reset by force: this cluster is ${own.cluster}, not ${cluster}; say the right one`,
    );
  }
  const known = members.map((name) => connected(state, own, name));
  const missing = members.filter((_, i) => known[i] === null);
  if (missing.length > 0) {
    const names = missing.join(', ');
    return refusal(
      'not_connected',
      `cannot reset by force with ${names}: not connected to ${state.record.name}, or of another cluster`,
    );
  }
  const M = known.filter((m) => m !== null);
  if (M.length === 0 || new Set(members).size !== M.length || M.length > own.seats) {
    return refusal(
      'badarg',
      `cannot reset by force with [${members.join(', ')}]: ` +
        `name different nodes, at least one and no more than there are seats (${own.seats}); a resize afterwards adds more`,
    );
  }
  const waste = explainWaste(state, members);
  if (waste !== null) return refusal('badarg', `cannot reset by force with [${members.join(', ')}]: ${waste}`);
  const salt = Math.floor(context.random() * FORCE_SALTS);
  learn(state, CLUSTER_CHAIN, [nextConfig(own, { kind: 'force', members: M, salt })], effects);
  return DONE;
}

/** A reset that would empty a bucket whose values are within reach. That of the locks has what `once` remembers. */
function explainWaste(state: ClusterState, members: readonly NodeName[]): string | null {
  for (const bucket of Object.keys(state.record.buckets).sort()) {
    const holders = knownHolders(state, bucket);
    if (holders.length === 0 || holders.some((name) => members.includes(name))) continue;
    const ways =
      'name that among the members; or, if a change of members waits, see to what it waits for (quorate status); to lose them, stop it first';
    return `the values of bucket ${bucket} are on ${holders.join(', ')} only, and would be deleted: ${ways}`;
  }
  return null;
}

function connected(state: ClusterState, own: Config, name: NodeName): Incarnation | null {
  if (name === state.record.name) return { name, id: state.record.id, boot: 0 };
  const hello = helloOf(state, name);
  return hello?.cluster === own.cluster ? { name, id: hello.id, boot: 0 } : null;
}
