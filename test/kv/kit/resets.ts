/** Helpers that force-reset a simulated cluster. */
import { Cluster } from '../../../kv/index.ts';
import type { TestCluster, TestNode } from '../../../kv/tools/testing/index.ts';

export function forceReset(node: TestNode, members: readonly TestNode[]): Promise<void> {
  const names = members.map(({ quorate }) => quorate.node.name);
  return node.run(async () => Cluster.forceReset({ cluster: (await Cluster.status()).cluster ?? '', members: names }));
}

/** Makes a memory cluster of n1 to n3 continue with the data of one member: the other two restart empty. */
export async function revertTo(cluster: TestCluster, name: string): Promise<void> {
  const survivor = cluster.node(name);
  const members = cluster.nodes.slice(0, 3);
  const others = members.filter((node) => node !== survivor);
  for (const node of others) cluster.crash(node);
  cluster.heal();
  const restarted = Promise.all(others.map((node) => cluster.restart(node)));
  await cluster.until(() => survivor.quorate.status?.conditions.some(({ code }) => code === 'state_lost') === true);
  await forceReset(survivor, members);
  await restarted;
}
