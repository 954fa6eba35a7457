/** Members and configurations as plain data, for the tests of the pure parts. Node 1 is `n1`, with the id `id1`. */
import { firstConfig } from '../../../kv/membership/config.ts';
import type { Member } from '../../../kv/paxos/messages.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';

export const member = (number: number): Member => ({ name: `n${number}`, id: `id${number}` });

/** The first configuration of a disk cluster. */
export function configOf(size: number, ...members: number[]): ClusterConfig {
  return firstConfig('cluster', size, members.map(member), 'disk');
}
