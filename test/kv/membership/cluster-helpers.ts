/** Requests and assertions for the nodes of an `InProcessCluster`. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { Cluster, type Condition, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { assertResult } from '../../kit/results.ts';
import { until } from '../../kit/wait.ts';
import { settled, type InProcessCluster } from '../kit/in-process-cluster.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';

const KEYS = Array.from({ length: 20 }, (_, i) => `key ${i}`);

export const nameOf = (number: number): string => `n${number}@127.0.0.1`;

export const namesOf = (...numbers: number[]): string[] => numbers.map(nameOf);

export const epochOf = ({ status }: Quorate): number | undefined => status?.configuration?.epoch;

/** Starts n1, n2 and n3, waits until all of them vote, and puts the keys that `assertKeys` expects. */
export async function startThree(
  cluster: InProcessCluster,
  options: Partial<QuorateOptions> = {},
): Promise<[Quorate, Quorate, Quorate]> {
  const [a, b, c] = (await cluster.startSettledWith(options, 1, 2, 3)) as [Quorate, Quorate, Quorate];
  await untilVoters([a, b, c], 1, 2, 3);
  await putKeys(a);
  return [a, b, c];
}

export async function startReady(
  cluster: InProcessCluster,
  number: number,
  options: Partial<QuorateOptions> = {},
): Promise<Quorate> {
  const node = await cluster.start(number, options);
  await node.ready({ timeoutMs: 120_000 });
  return node;
}

/** Waits until the nodes report no condition, and see exactly these members vote. */
export async function untilVoters(nodes: readonly Quorate[], ...numbers: number[]): Promise<void> {
  const votersOf = ({ status }: Quorate): string[] | undefined =>
    status?.configuration?.members.flatMap(({ name, state }) => (state === 'voting' ? name : [])).sort();
  await until(
    () => nodes.every((node) => isDeepStrictEqual(votersOf(node), namesOf(...numbers).sort())),
    () => `the voters ${numbers.join()}: ${JSON.stringify(nodes.map(({ status }) => status))}`,
  );
  await settled(...nodes);
}

/** Waits until the node reports a condition with these fields. */
export function untilCondition(node: Quorate, expected: Partial<Condition>): Promise<void> {
  return until(
    () => node.status?.conditions.some((one) => isDeepStrictEqual(one, { ...one, ...expected })) === true,
    () => `${JSON.stringify(expected)} in ${JSON.stringify(node.status?.conditions)}`,
  );
}

export function resize({ node }: Quorate, clusterSize: number): Promise<void> {
  return node.run(() => Cluster.resizeCluster(clusterSize));
}

export function replaceMember({ node }: Quorate, leaving: number, joining: number): Promise<void> {
  return node.run(() => Cluster.replaceMember(nameOf(leaving), nameOf(joining)));
}

export async function putKeys({ node }: Quorate, keys: readonly string[] = KEYS): Promise<void> {
  for (const key of keys) assertResult(await paxosKvOf({ node }).put(key, key), { ok: true, value: key });
}

export async function assertKeys({ node }: Quorate, keys: readonly string[] = KEYS): Promise<void> {
  for (const key of keys) assertResult(await paxosKvOf({ node }).get(key), { ok: true, value: key });
}

export async function assertEmpty({ node }: Quorate, bucket = 'PaxosKV'): Promise<void> {
  assert.deepEqual(await paxosKvOf({ node }).keys({ bucket }), []);
  assertResult(await paxosKvOf({ node }).put(KEYS[0], 'new', { bucket }), { ok: true, value: 'new' });
}

export async function assertNoQuorum({ node }: Quorate): Promise<void> {
  assertResult(await paxosKvOf({ node }).get(KEYS[0], { timeoutMs: 500 }), { ok: false, error: 'no_quorum' });
}
