/** How the servers of a bucket stand, in words for a person. */
import { list } from '../../server/list-names.ts';
import type { Config } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import type { RedisServer, Standing } from './client.ts';
import { isOfOthers, isReplaced, type Seen, type Step } from './plan.ts';

const OF_OTHERS =
  'it has another bucket of this name, and is left alone: name the right server; empty this one only if nobody needs what it has';
const REPLACED =
  'it was replaced while it ran, and has no vote: see that all nodes have the same address, database and keyPrefix for it; ' +
  'else name its successor, or empty it to give it the place back';

/** What a bucket without a quorum waits for while this step is due, in words. */
export function waitsOf(step: Step): string | null {
  switch (step.kind) {
    case 'rest':
      return step.waits;
    case 'found':
    case 'activate':
    case 'clear':
      return 'its servers to be set up, which is under way';
    case 'trust':
      return 'servers that were restarted to go on with their files, which is under way';
    case 'adopt':
    case 'merge':
    case 'decide':
      return 'a server to get its vote back, which is under way';
  }
}

/** Why a server that answers has no vote; null when it has one, or it is the bucket that is not in order. */
export function explainVoteless(one: Standing | null, all: readonly Seen[], config: Config | null): string | null {
  const isFounded = (config?.epoch ?? 0) > 1 || all.some(({ standing }) => standing?.isActive === true);
  if (one === null || !isFounded || config?.members.length !== all.length) return null;
  if (one.isAwake) return one.isActive ? null : 'it votes only when it has taken over what the others hold';
  const until = all.some(({ standing }) => standing === null) ? ', which may take until all servers are there' : '';
  return `it ${one.id === '' ? 'is empty' : 'was restarted or given other data'}, and has yet to get a vote${until}`;
}

/** Why nothing is asked of it, and what would change that; null when it is used. */
export function explainLeftAlone(one: Seen, config: Config | null): string | null {
  return isOfOthers(one, config) ? OF_OTHERS : isReplaced(one, config) ? REPLACED : null;
}

/** Where no quorum has the bucket that is taken for this node's, that is a guess: the other may be the right one. */
function explainDoubt(servers: readonly Seen[], config: Config | null): string | null {
  const taken = servers.flatMap((one, i) => (one.standing?.config && !isOfOthers(one, config) ? String(i + 1) : []));
  if (taken.length === 0 || taken.length >= quorumSize(servers.length)) return null;
  return `it has another bucket of this name than server ${list(taken)}, and either may be the right one: see to the addresses`;
}

/** A line for each server that is not of full use. */
export function troublesOf(servers: readonly RedisServer[], config: Config | null): string[] {
  const doubt = explainDoubt(servers, config);
  return servers.flatMap((one, i) => {
    if (doubt !== null && isOfOthers(one, config)) return `server ${i + 1}: ${doubt}`;
    const refuses = one.refusesVotes ? `it has lately refused votes: ${one.nonsense}` : null;
    const why =
      explainLeftAlone(one, config) ?? one.trouble ?? explainVoteless(one.standing, servers, config) ?? refuses;
    return why === null ? [] : [`server ${i + 1}: ${why}`];
  });
}

/** What is amiss with a bucket that seems to have a quorum; null: nothing. */
export function explainGoingOn(servers: readonly RedisServer[], config: Config | null): string | null {
  const [troubles, named, founded] = [troublesOf(servers, config), servers.length, config?.members.length];
  const how =
    named - troubles.length < quorumSize(founded ?? named) ? 'has too few servers of full use;' : 'goes on without';
  const without = troubles.length === 0 ? null : `${how} ${troubles.join('; ')}`;
  if ((founded ?? named) === named) return without;
  const remedy = `name just the ${founded} that it was founded with, or the loss of one may stop it here`;
  return `was founded with ${founded} servers, and this node names ${named}: ${remedy}; it ${without ?? 'goes on so far'}`;
}
