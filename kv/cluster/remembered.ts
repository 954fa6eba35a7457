/**
 * Most steps of a cluster change nothing that its plans, its status and the views of its buckets are made of. What was
 * worked out from the same facts is taken again.
 */
import type { ClusterState } from './state.ts';

/**
 * The same function, which works only when a fact has changed since its last call with that state. It may look at
 * everything but rounds, their plans and times, and when peers were tried.
 */
export function remembered<T>(work: (state: ClusterState) => T): (state: ClusterState) => T {
  const perBucket = rememberedByBucket(work);
  return (state) => perBucket(state, '');
}

/** The same for what is asked of each bucket. */
export function rememberedByBucket<T>(
  work: (state: ClusterState, bucket: string) => T,
): (state: ClusterState, bucket: string) => T {
  const known = new WeakMap<ClusterState, { readonly facts: readonly unknown[]; readonly results: Map<string, T> }>();
  return (state, bucket) => {
    const facts = factsOf(state);
    let last = known.get(state);
    if (last === undefined || !areSame(last.facts, facts)) known.set(state, (last = { facts, results: new Map() }));
    const { results } = last;
    if (!results.has(bucket)) results.set(bucket, work(state, bucket));
    return results.get(bucket) as T;
  };
}

/** Values that a step replaces when it changes them. */
function factsOf(state: ClusterState): readonly unknown[] {
  const { record, join, isStopping, unreachable, lookupFailure, unsaved } = state;
  const facts: unknown[] = [record, join, isStopping, unreachable, lookupFailure, unsaved, state.unannounced.size];
  facts.push(state.question, ...state.leaving);
  for (const here of state.running.values()) facts.push(here);
  for (const late of state.late.values()) facts.push(late);
  for (const { request, seats, wasSeated } of state.requests) facts.push(request, seats, wasSeated);
  for (const { name, hello, refusal, hasLeft } of state.peers.values()) facts.push(name, hello, refusal, hasLeft);
  return facts;
}

function areSame(before: readonly unknown[], now: readonly unknown[]): boolean {
  return before.length === now.length && now.every((fact, i) => fact === before[i]);
}
