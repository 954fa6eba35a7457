/**
 * What is to be done so that all servers of a bucket vote: a pure function of how they stand. Each client does it,
 * when it sees that it is due; steps that several take at the same time do no harm.
 *
 * A server whose memory is not the one that it had (flushed, restarted, failed over, brought back from a backup) is
 * replaced by itself under a new id, in a new epoch (PROTOCOL.md, 7): it merges from the others before it votes. The
 * next configuration is the value of a write-once register of the present one. Where too few have their memory, and
 * all are there, those that were restarted go on with what their files brought back.
 */
import type { Config } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import type { Standing } from './client.ts';
import { configText, readConfigText } from './texts.ts';

export interface Seen {
  /** Null: away. */
  readonly standing: Standing | null;
  readonly lastId: string;
}

/** `servers` are places in the list of the servers. */
export type Step =
  /** Nothing to do; `waits` says what is missing, in words. */
  | { readonly kind: 'rest'; readonly waits: string | null }
  /** All of them take this first configuration, and vote. */
  | { readonly kind: 'found'; readonly config: string }
  /** Tell them of the present configuration. */
  | { readonly kind: 'adopt'; readonly servers: readonly number[] }
  /** They vote at once: in the first epoch there is nothing to merge. */
  | { readonly kind: 'activate'; readonly servers: readonly number[] }
  | { readonly kind: 'merge'; readonly server: number }
  /** Get a successor of the present configuration decided; one with these members is proposed. */
  | { readonly kind: 'decide'; readonly ids: readonly string[] }
  | { readonly kind: 'trust'; readonly servers: readonly number[] }
  /** They forget that they were to be members. */
  | { readonly kind: 'clear'; readonly servers: readonly number[] };

/**
 * The newest configuration that a server knows. Not what the client knew: when all of them have lost everything, they
 * begin anew. A server with another bucket of this name, or a backup of one, knows one that the others are not in.
 */
export function newestSeen(seen: readonly Seen[], bucket: string): Config | null {
  const all = seen.flatMap(({ standing }) => standing ?? []);
  const texts = all.flatMap(({ config }) => config || []);
  const ours = texts.filter((text) => all.filter((one) => isIn(text, one)).length >= quorumSize(seen.length));
  const configs = (ours.length > 0 ? ours : texts).map((text) => readConfigText(text, bucket));
  return configs.reduce<Config | null>((a, b) => (a !== null && a.epoch >= b.epoch ? a : b), null);
}

/** It runs as another member than any of these, and is left alone. */
export function isOutsider({ standing }: Seen, config: Config | null): boolean {
  return standing?.isAwake === true && config?.members.every(({ id }) => id !== standing.id) === true;
}

function isIn(config: string, { id, claim }: Standing): boolean {
  return config.split(' ').some((one) => one === id || one === claim);
}

export function planStep(seen: readonly Seen[], config: Config | null): Step {
  const away = seen.filter(({ standing }) => standing === null).length;
  if (config === null) {
    if (away > 0) return rest(`all ${seen.length} servers for its first start, and ${away} are away`);
    const claims = seen.map(({ standing }) => standing?.claim ?? '');
    return { kind: 'found', config: configText(1, claims.toSorted()) };
  }
  if (config.members.length !== seen.length) {
    return rest(`it was founded with ${config.members.length} servers, and this node names ${seen.length}`);
  }
  const ids = config.members.map(({ id }) => id);
  const find = (is: (standing: Standing, isMember: boolean) => boolean): number[] =>
    seen.flatMap(({ standing }, i) => (standing !== null && is(standing, ids.includes(standing.id)) ? [i] : []));
  const late = find((s, isMember) => (s.isAwake ? isMember && s.epoch < config.epoch : ids.includes(s.claim)));
  if (late.length > 0 && config.epoch > 1) return { kind: 'adopt', servers: late };
  const voting = find((s, isMember) => s.isAwake && isMember && s.isActive);
  const joining = find((s, isMember) => s.isAwake && isMember && !s.isActive);
  // of two with the same files nobody knows which has voted
  const isOnly = (s: Standing): boolean => find(({ id }) => id === s.id).length === 1;
  const slept = find((s, isMember) => !s.isAwake && isMember && isOnly(s));
  const q = quorumSize(config.seats);
  // left lying, it would be decided at the next loss, and might drop a second one then
  const offered = seen.flatMap(
    ({ standing }) => (standing?.config === configText(config.epoch, ids) && standing.next) || [],
  );
  const lost = find((s, isMember) => !s.isAwake && (!isMember || voting.length >= q));
  const retreat = config.epoch === 1 && away === 0 ? giveUpFounding(find, configText(1, ids)) : null;
  if (retreat !== null) return retreat;
  if (config.epoch === 1 && joining.length > 0) {
    if (voting.length > 0) return { kind: 'activate', servers: joining };
    if (away === 0 && slept.length === 0) return { kind: 'found', config: configText(1, ids) };
  }
  if (voting.length >= q) {
    if (joining[0] !== undefined) return { kind: 'merge', server: joining[0] };
    const next = replaced(seen, ids, lost);
    return next !== null || offered.length > 0 ? { kind: 'decide', ids: next ?? ids } : rest(null);
  }
  if (away === 0 && slept.length > 0 && voting.length + joining.length + slept.length >= q) {
    const staying = slept.filter((i) => offered.every((text) => text.split(' ').includes(seen[i]?.lastId ?? '')));
    const isEnough = staying.length > 0 && voting.length + joining.length + staying.length >= q;
    return { kind: 'trust', servers: isEnough ? staying : slept };
  }
  // one that was to get back what the others had, and have lost meanwhile, is as empty as they are: all begin anew
  const blank = find(({ id }) => id === '');
  if (config.epoch > 1 && joining.length > 0 && joining.length + blank.length === seen.length)
    return { kind: 'clear', servers: joining };
  if (away > 0) return rest(`a quorum of its servers: ${away} of ${seen.length} are away`);
  return rest('a quorum of its servers: too many have lost their data, and what was decided with it');
}

/** One that not all can take any more, as a server was restarted or flushed, and in which nobody has voted. */
function giveUpFounding(find: (is: (standing: Standing) => boolean) => number[], first: string): Step | null {
  const isOut = (s: Standing): boolean => (s.config === '' ? !isIn(first, s) : s.config !== first);
  if (find(isOut).length === 0 || find(({ isActive }) => isActive).length > 0) return null;
  const slept = find(({ id, isAwake }) => id !== '' && !isAwake);
  return slept.length > 0 ? { kind: 'trust', servers: slept } : { kind: 'clear', servers: find(({ id }) => id !== '') };
}

function rest(waits: string | null): Step {
  return { kind: 'rest', waits };
}

/** The members with the first of the lost ones under its new id, in its own place; null when that is not known. */
function replaced(seen: readonly Seen[], ids: readonly string[], lost: readonly number[]): readonly string[] | null {
  const isAllThere = seen.every(({ standing }) => standing !== null);
  const held = seen.map(({ standing }) => (standing?.isAwake === true ? standing.id : ''));
  for (const one of lost) {
    const { standing, lastId } = seen[one] as Seen;
    // it may have the files of another one
    const own = held.includes(lastId) ? -1 : ids.indexOf(lastId);
    const vacant = own >= 0 ? own : ids.findIndex((id) => !held.includes(id));
    if (standing === null || vacant < 0 || (own < 0 && !isAllThere)) continue;
    return ids.with(vacant, standing.claim);
  }
  return null;
}
