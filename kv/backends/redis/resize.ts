/** The rules for an operator's request to add or remove one server (PROTOCOL.md, 7.10). */
import type { Config, Member } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import { newMember, SERVERS_MAX } from './config.ts';
import { redisError } from './error-messages.ts';
import { roleOf, votersOf, type Statuses } from './plan.ts';

export interface Resize {
  readonly kind: 'add' | 'remove';
  readonly address: string;
}

/**
 * For a configuration in which no other step is due. Returns the next members, `done`, or `wait` while too few servers
 * are available. Throws if the request cannot be granted.
 */
export function planResize(resize: Resize, statuses: Statuses, config: Config): readonly Member[] | 'done' | 'wait' {
  const listed = config.members.find(({ name }) => name === resize.address);
  const voters = votersOf(statuses, config);
  if (resize.kind === 'remove') return listed === undefined ? 'done' : planRemoval(listed, voters, config);
  if (listed === undefined) return planAddition(resize.address, statuses, config);
  return voters.includes(listed) ? 'done' : 'wait';
}

function planAddition(address: string, statuses: Statuses, config: Config): readonly Member[] | 'wait' {
  if (config.size >= SERVERS_MAX) throw redisError('redis_too_many_servers', { address, limit: SERVERS_MAX });
  const status = statuses.get(address);
  if (status === undefined) return 'wait';
  const role = roleOf({ name: address, id: 'none' }, statuses, config);
  if (role !== 'stranger') throw redisError(role === 'foreign' ? 'redis_foreign_data' : 'redis_duplicate', { address });
  return [...config.members, newMember(address, status.claim, config.epoch + 1)];
}

function planRemoval(leaving: Member, voters: readonly Member[], config: Config): readonly Member[] | 'wait' {
  const members = config.members.filter((member) => member !== leaving);
  // Two servers tolerate no failure, but neither do three of which one is dead.
  if (members.length < (voters.includes(leaving) ? 3 : 2))
    throw redisError('redis_too_few_servers', { address: leaving.name });
  return voters.filter((voter) => voter !== leaving).length >= quorumSize(members.length) ? members : 'wait';
}
