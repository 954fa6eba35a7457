/**
 * What is to be done so that all servers of a bucket vote: a pure function of how they stand. Each client does it,
 * when it sees that it is due; steps that several take at the same time do no harm, nor do those that arrive late.
 *
 * A server whose memory is not the one that it had (flushed, restarted, failed over, brought back from a backup) is
 * replaced by itself under a new id, in a new epoch (PROTOCOL.md, 7): it merges from the others before it votes. The
 * next configuration is the value of a write-once register of the present one. Where too few have their memory, and
 * all are there, those that were restarted go on with what their files brought back.
 */
import type { Config } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import { counted } from '../../server/list-names.ts';
import type { Standing } from './client.ts';
import { configText, firstConfig, idsOf, readConfigText } from './texts.ts';

export interface Seen {
  /** Null: away. */
  readonly standing: Standing | null;
  /** The id with which this client last saw it awake: where it belongs when it has lost that. Files may be copies. */
  readonly lastId: string;
}

/** `servers` are places in the list of the servers. */
export type Step =
  /** Nothing to do; `waits` says what is missing, in words. */
  | { readonly kind: 'rest'; readonly waits: string | null }
  /** Each takes one first configuration only: when all have the same, no other can come about. */
  | { readonly kind: 'found'; readonly config: Config }
  /** They are told of the present configuration; they go on with their files. */
  | { readonly kind: 'adopt' | 'trust'; readonly servers: readonly number[] }
  /**
   * They vote at once, as there is nothing to merge in the first epoch; they forget that they were to be members. One
   * after the other, by their ids, and only while each does: of a client that completes a founding and one that gives
   * it up, the first server that is left says who goes on.
   */
  | { readonly kind: 'activate' | 'clear'; readonly servers: readonly number[] }
  | { readonly kind: 'merge'; readonly server: number }
  /** Get a successor of the present configuration decided; one with these members is proposed. */
  | { readonly kind: 'decide'; readonly ids: readonly string[] };

const TOO_MANY_LOST =
  'too many have lost their data, and what was decided with it, or this node has the wrong address, database or keyPrefix for them. ' +
  'See to those first. If they are right, empty all servers: that gives up what is left, and the bucket begins anew';

/** Places of the servers of which it is true, by their ids. */
type Find = (is: (standing: Standing) => boolean) => number[];

/**
 * The newest configuration of the founding that most servers are of. What the client knew only decides a tie: when
 * all of them have lost everything, they begin anew.
 */
export function newestSeen(seen: readonly Seen[], known: Config | null): Config | null {
  const configs = seen.flatMap(({ standing }) => (standing?.config ? [readConfigText(standing.config)] : []));
  // no step changes the size: one that was cut between two ids must not speak for the others
  const isLike = (a: Config, b: Config): boolean => isKin(a, b) && a.size === b.size;
  const weight = (one: Config): number =>
    configs.filter((other) => isLike(one, other)).length + (known !== null && isLike(one, known) ? 0.5 : 0);
  const [most] = configs.toSorted((a, b) => weight(b) - weight(a));
  return most ? (configs.filter((one) => isLike(one, most)).toSorted((a, b) => b.epoch - a.epoch)[0] ?? null) : null;
}

/** Of one founding. The first builds did not name it: there only a member in common tells. */
function isKin(a: Config, b: Config): boolean {
  return a.cluster === b.cluster && (a.cluster !== '' || idsOf(a).some((id) => idsOf(b).includes(id)));
}

/** It has values of another bucket of this name: another installation's, or an earlier one's. It is left alone. */
export function isOfOthers({ standing }: Seen, config: Config | null): boolean {
  if (config === null || standing === null || !(standing.isActive || standing.epoch > 1)) return false;
  return !isKin(readConfigText(standing.config), config);
}

/** It runs, and another one has got its place: it is left alone as well, or they would take it from each other. */
export function isReplaced({ standing }: Seen, config: Config | null): boolean {
  if (config === null || standing?.isAwake !== true || standing.epoch >= config.epoch) return false;
  return idsOf(config).every((id) => id !== standing.id && id !== standing.claim);
}

/** Has whom these members would let in restarted again? */
export function isOutdated(ids: readonly string[], seen: readonly Seen[], config: Config): boolean {
  return ids.some((id) => !idsOf(config).includes(id) && seen.every(({ standing }) => standing?.claim !== id));
}

export function planStep(all: readonly Seen[], config: Config | null): Step {
  // the member in whose place it is named is not there
  const seen = all.map((one) =>
    isOfOthers(one, config) || isReplaced(one, config) ? { standing: null, lastId: '' } : one,
  );
  const away = seen.filter(({ standing }) => standing === null).length;
  const missing = `${away} of ${seen.length} cannot be used`;
  if (away === seen.length) return rest(`its servers: ${missing}`);
  if (config === null) {
    if (away > 0) return rest(`all its servers, as it is new to those that answer, or they have lost it: ${missing}`);
    return { kind: 'found', config: firstConfig(seen.map(({ standing }) => standing?.claim ?? '')) };
  }
  if (config.members.length !== seen.length) {
    return rest(
      `its servers to be named, and no others: it was founded with ${config.members.length}, and this node names ${seen.length}`,
    );
  }
  const idAt = (i: number): string => seen[i]?.standing?.id ?? '';
  const find: Find = (is) =>
    seen
      .flatMap(({ standing }, i) => (standing !== null && is(standing) ? [i] : []))
      .toSorted((a, b) => (idAt(a) < idAt(b) ? -1 : 1));
  const notAll = away > 0 ? rest(`all its servers for its first start: ${missing}`) : null;
  const step = (config.epoch === 1 ? planFounding(find, config, notAll) : null) ?? planRepair(seen, find, config, away);
  if (step !== null) return step;
  if (away === 0) return rest(`a quorum of its servers: ${TOO_MANY_LOST}`);
  const voteless = find(({ isAwake, isActive }) => !isAwake || !isActive).length;
  if (seen.length - voteless < quorumSize(config.size))
    return rest(`all its servers, as ${counted(voteless, 'was', 'were')} restarted or emptied: ${missing}`);
  const also = voteless === 0 ? '' : `, and ${voteless} more cannot vote since a restart or a loss of data`;
  return rest(`a quorum of its servers: ${missing}${also}`);
}

/** `notAll`: what to do while a server is away. */
function planFounding(find: Find, config: Config, notAll: Step | null): Step | null {
  const [text, ids] = [configText(config), idsOf(config)];
  const joining = find((s) => s.isAwake && s.config === text && !s.isActive);
  if (find(({ isActive }) => isActive).length > 0)
    return joining.length > 0 ? { kind: 'activate', servers: joining } : null;
  if (notAll !== null) return notAll;
  const slept = find(({ id, isAwake }) => id !== '' && !isAwake);
  if (slept.length > 0) return { kind: 'trust', servers: slept };
  if (joining.length === ids.length) return { kind: 'activate', servers: joining };
  // a server that was restarted or flushed cannot take it any more, and nobody has voted in it
  const isOut = (s: Standing): boolean => (s.config === '' ? !ids.includes(s.claim) : s.config !== text);
  return find(isOut).length > 0 ? { kind: 'clear', servers: find(({ id }) => id !== '') } : { kind: 'found', config };
}

/** Null: too few vote, and nothing can be done about it. */
function planRepair(seen: readonly Seen[], find: Find, config: Config, away: number): Step | null {
  const ids = idsOf(config);
  const isMember = ({ id }: Standing): boolean => ids.includes(id);
  // by its claim also one that was trusted while others had it replaced
  const late = find((s) => ids.includes(s.claim) || (s.isAwake && isMember(s) && s.epoch < config.epoch));
  if (late.length > 0 && config.epoch > 1) return { kind: 'adopt', servers: late };
  const voting = find((s) => s.isAwake && isMember(s) && s.isActive);
  const joining = find((s) => s.isAwake && isMember(s) && !s.isActive);
  const q = quorumSize(config.size);
  // left lying, it would be decided at the next loss, and might drop a second one then
  const offered = seen.flatMap(({ standing }) =>
    standing?.config === configText(config) && standing.next !== '' ? [idsOf(readConfigText(standing.next))] : [],
  );
  if (voting.length >= q) {
    if (joining[0] !== undefined) return { kind: 'merge', server: joining[0] };
    const next = replaced(
      seen,
      ids,
      find((s) => !s.isAwake),
    );
    return next !== null || offered.length > 0 ? { kind: 'decide', ids: next ?? ids } : rest(null);
  }
  // of two with the same files nobody knows which has voted
  const slept = find((s) => !s.isAwake && isMember(s) && find(({ id }) => id === s.id).length === 1);
  const isEnough = ({ length }: readonly number[]): boolean =>
    length > 0 && voting.length + joining.length + length >= q;
  if (away === 0 && isEnough(slept)) {
    const staying = slept.filter((i) => offered.every((next) => next.includes(seen[i]?.standing?.id ?? '')));
    return { kind: 'trust', servers: isEnough(staying) ? staying : slept };
  }
  // one that was to get back what the others had, and have lost meanwhile, is as empty as they are: all begin anew
  const blank = find(({ id }) => id === '');
  return joining.length > 0 && joining.length + blank.length === seen.length
    ? { kind: 'clear', servers: joining }
    : null;
}

function rest(waits: string | null): Step {
  return { kind: 'rest', waits };
}

/**
 * The members with the first of the lost ones under its new id, in its own place; null when that is not known. Another
 * one's it must not be: that one may be away, or just being trusted, and would never get it back.
 */
function replaced(seen: readonly Seen[], ids: readonly string[], lost: readonly number[]): readonly string[] | null {
  const isAllThere = seen.every(({ standing }) => standing !== null);
  for (const one of lost) {
    const { standing, lastId } = seen[one] as Seen & { readonly standing: Standing };
    const isFree = (id: string): boolean =>
      ids.includes(id) && seen.every((other, i) => i === one || other.standing?.id !== id);
    const own = [lastId, ...(isAllThere ? [standing.id, ...ids] : [])].find(isFree);
    if (own !== undefined) return ids.with(ids.indexOf(own), standing.claim);
  }
  return null;
}
