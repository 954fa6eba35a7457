/** What the log says when a node starts: which ends the values of its buckets survive. */
import { RedisStorage } from '../bucket/redis/storage.ts';
import { list } from '../cluster/list-names.ts';
import type { ClusterStatus } from '../cluster/status.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import { quorumSize } from '../paxos/quorum.ts';
import type { TreeOptions } from './cluster-tree.ts';
import type { NodeBucket } from './quorate-options.ts';

type Kept = Pick<TreeOptions, 'options' | 'buckets' | 'locks'>;

/** One line for all buckets; where they are kept in several ways, each with its names. */
export function survivalLine(
  { options, buckets, locks }: Kept,
  foreign: readonly NodeBucket[],
  status: Pick<ClusterStatus, 'clusterSize' | 'members' | 'node'>,
): string {
  const { clusterSize: seats, members } = status;
  const one = members.includes(status.node) ? 'this node' : list(members);
  const isAlone = seats === 1;
  const also = `also while ${isAlone ? `${one} is` : 'all members are'} stopped`;
  const places = {
    memory: isAlone ? `in memory until ${one} ends` : `in memory while ${quorumSize(seats)} of ${seats} members run`,
    disk: `on disk, ${also}`,
    redis: 'in Redis servers, also while all nodes are stopped',
  };
  const kept = [...buckets, ...foreign].filter(({ bucket }) => bucket !== LOCK_BUCKET || locks !== null);
  const parts = Object.entries(places).flatMap(([place, text]) => {
    const here = kept.filter(
      ({ storage = 'memory' }) => place === (storage instanceof RedisStorage ? 'redis' : storage),
    );
    if (here.length === 0 || here.length === kept.length) return here.length === 0 ? [] : [text];
    return [
      `${text} (${list(here.flatMap(({ bucket }) => (bucket === LOCK_BUCKET ? ['locks', 'schedules'] : bucket)))})`,
    ];
  });
  // without a folder for its state a node has no disk to keep them on
  const canKeep = parts[0] === places.memory && options.stateDir !== null;
  // the members keep them, and a client knows only its own options yet
  const lead = members.includes(status.node)
    ? 'values are kept'
    : "if the members have this node's storage, values are kept";
  return `${lead} ${parts.join('; ')}${canKeep ? `; storage: 'disk' keeps them ${also}` : ''}`;
}
