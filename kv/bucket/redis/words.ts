/** How the servers of a bucket stand, in words for a person. */
import type { Config } from '../../paxos/messages.ts';
import type { Standing } from './client.ts';
import { isOfOthers, isReplaced, type Seen, type Step } from './plan.ts';

const OF_OTHERS =
  'it has another bucket of this name, and is left alone: name the right server; empty this one only if nobody needs what it has';
const REPLACED =
  'it was replaced while it ran, and has no vote: name its successor, or empty it to give it the place back';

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
  return `it ${one.id === '' ? 'is empty' : 'was restarted'}, and has yet to get a vote${until}`;
}

/** Why nothing is asked of it, and what would change that; null when it is used. */
export function explainLeftAlone(one: Seen, config: Config | null): string | null {
  return isOfOthers(one, config) ? OF_OTHERS : isReplaced(one, config) ? REPLACED : null;
}

/** What is amiss with a bucket that answers, for which this node names so many servers; null: nothing. */
export function explainGoingOn(troubles: readonly string[], named: number, config: Config | null): string | null {
  const without = troubles.length === 0 ? null : `goes on without ${troubles.join('; ')}`;
  if (config === null || config.members.length === named) return without;
  const misnamed = `was founded with ${config.members.length} servers, and this node names ${named}`;
  return `${misnamed}: name just those ${config.members.length}, or one that restarts gets no vote again; it ${without ?? 'goes on so far'}`;
}
