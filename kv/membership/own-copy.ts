/** Keeps the nodes of a local store apart from the nodes that run on a copy of its directory (PROTOCOL.md, 8.7). */
import { tuple, type Self } from '../../runtime/index.ts';
import { nameAtom } from '../../runtime/internal.ts';
import { GenServer } from '../../supervisors/index.ts';

/** Resolves when this node refuses all nodes that run `cluster` in a directory other than `place`. */
export async function keepToOwnCopy(self: Self, cluster: string, place: string): Promise<void> {
  const request = tuple(nameAtom('declare_store'), cluster, place);
  await GenServer.call(nameAtom('net_kernel'), request, { self, timeoutMs: Infinity });
}
