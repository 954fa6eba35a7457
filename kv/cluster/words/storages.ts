/** Nodes that keep a bucket in different ways: who has a disk would count on more than is kept. */
import { memberNamed } from '../config.ts';
import { connectedHellos } from '../evidence.ts';
import { list } from '../list-names.ts';
import { isGuest, saidOf, type BucketHello } from '../messages/hello.ts';
import { newestOf } from '../record/record.ts';
import type { ClusterState } from '../state.ts';

/** Of this node and others, unless both are clients. */
export function explainStorages(state: ClusterState): string[] {
  const { name: me, system } = state.record;
  const own = newestOf(system);
  if (own === null || isGuest(state.settings)) return [];
  const isMember = (name: string): boolean => memberNamed(own, name) !== undefined;
  const others = connectedHellos(state).filter((hello) => !isGuest(hello) && (isMember(me) || isMember(hello.name)));
  return [...state.running].flatMap(([bucket, { isKept }]) => {
    const differs = (said?: BucketHello): boolean => said?.running === true && (said.onDisk === true) !== isKept;
    const names = others.flatMap((hello) => (differs(saidOf(hello, bucket)) ? hello.name : [])).sort();
    if (names.length === 0) return [];
    const [onDisk, inMemory] = isKept ? [[me], names] : [names, [me]];
    const when = inMemory.some(isMember) ? '' : ' once a seat has gone there';
    return (
      `bucket ${bucket} is on disk at ${list(onDisk)} and in memory at ${list(inMemory)}, so a stop of all nodes may lose values${when}: ` +
      `keep it on disk at ${list(inMemory)} too${when === '' ? ', one node at a time' : ''}`
    );
  });
}
