/**
 * Decides what to do next so that all servers vote, as a pure function of their statuses. Every instance plans for
 * itself. Steps are safe if several instances take them at once, or if they arrive late.
 *
 * A server that was restarted or emptied may have forgotten its promises, so it is replaced by itself under a new id
 * (PROTOCOL.md, 7.7). Only if that leaves no quorum do restarted servers continue with the data in their files, and
 * those with stale files (progress.ts) only if the others are no quorum either.
 */
import type { Config, Member } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import { isComplete, mayVote, selectSources } from '../../paxos/transfer.ts';
import { firstConfig, isClaimedBy, newMember, SERVERS_MAX } from './config.ts';
import { redisError } from './error-messages.ts';
import type { Status, Statuses } from './status.ts';

export type Outage =
  | 'redis_no_quorum'
  | 'redis_bootstrapping'
  | 'redis_recovering'
  | 'redis_urls_disagree'
  | 'redis_majority_lost'
  | 'redis_moved'
  | 'redis_upgrade_blocked';

export type Step =
  | { readonly kind: 'idle' }
  | { readonly kind: 'blocked'; readonly reason: Outage }
  | { readonly kind: 'adopt'; readonly config: Config; readonly members: readonly Member[] }
  | { readonly kind: 'trust' | 'upgrade'; readonly members: readonly Member[] }
  /** Acknowledged writes may be lost. The members get what the sources still have, and are then trusted. */
  | { readonly kind: 'rollback'; readonly members: readonly Member[]; readonly sources: readonly Member[] }
  /**
   * These go through the members in order and stop at the first refusal. If one instance completes a bootstrap while
   * another one abandons it, the first server therefore decides which of them continues.
   */
  | { readonly kind: 'complete' | 'clear'; readonly members: readonly Member[] }
  | { readonly kind: 'transfer'; readonly target: Member; readonly sources: readonly Member[] }
  | { readonly kind: 'propose'; readonly members: readonly Member[] };

/** The role of the server at a member's address, with respect to a configuration. */
export type Role =
  | 'unavailable'
  /** The server holds another store, or is the same OS process as another member. It is never written to. */
  | 'foreign'
  | 'duplicate'
  /** The server is not this member, and needs a new id. */
  | 'stranger'
  /** The member's id was made from the server's claim, but the server has not adopted the configuration yet. */
  | 'invited'
  /** The remaining roles have the member's id. */
  | 'restarted'
  | 'behind'
  | 'incomplete'
  | 'complete';

export function roleOf(member: Member, statuses: Statuses, config: Config): Role {
  const status = statuses.get(member.name);
  if (status === undefined) return 'unavailable';
  if (isSecondAddress(member, statuses, config)) return 'duplicate';
  const { id, claim, isTrusted, syncedEpoch } = status;
  if (isMember(status, member, config)) {
    if (!isTrusted) return 'restarted';
    if (status.config?.epoch !== config.epoch) return 'behind';
    return isComplete(config, status) ? 'complete' : 'incomplete';
  }
  if (syncedEpoch > 0 && status.config?.cluster !== config.cluster) return 'foreign';
  if (isClaimedBy(member, claim)) return 'invited';
  const isListed = config.members.some(
    (other) => other !== member && ((isTrusted && other.id === id) || isClaimedBy(other, claim)),
  );
  return isListed ? 'duplicate' : 'stranger';
}

export function votersOf(statuses: Statuses, config: Config): Member[] {
  return config.members.filter((member) => {
    const status = statuses.get(member.name);
    if (status?.isTrusted !== true || status.needsUpgrade || isSecondAddress(member, statuses, config)) return false;
    return isMember(status, member, config) && mayVote(config, status);
  });
}

/** One OS process counts for one member, whatever databases and host names lead to it. */
function isSecondAddress({ name }: Member, statuses: Statuses, config: Config): boolean {
  const run = statuses.get(name)?.run;
  const sharing = config.members.filter((member) => statuses.get(member.name)?.run === run);
  const first = sharing.find((member) => isMember(statuses.get(member.name) as Status, member, config)) ?? sharing[0];
  return first !== undefined && first.name !== name;
}

/** Two competing first configurations can list the same id. The server belongs to the one that it has taken. */
function isMember(status: Status, { id }: Member, { cluster }: Config): boolean {
  return status.id === id && status.config?.cluster === cluster;
}

/**
 * The newest configuration of the store that most servers belong to. A store other than the known one must account for
 * most of the seeds, or one wrong URL would lead to another application's store while the right servers are down.
 */
export function newestConfig(statuses: Statuses, seeds: readonly string[], known: Config | null): Config | null {
  const configs = [...statuses.values()].flatMap(({ config }) => config ?? []);
  const ofStore = (cluster: string): Config[] => configs.filter((config) => config.cluster === cluster);
  const hasSeed = ({ cluster, members }: Config, seed: string): boolean =>
    members.some(({ name }) => name === seed) ||
    (statuses.get(seed)?.config?.cluster === cluster && !mayBeCopy(seed, statuses));
  const isOurs = (config: Config): boolean =>
    config.cluster === known?.cluster || seeds.filter((seed) => hasSeed(config, seed)).length > seeds.length / 2;
  const [winner] = configs.filter(isOurs).toSorted((a, b) => ofStore(b.cluster).length - ofStore(a.cluster).length);
  if (winner === undefined) return null;
  // If all servers have restarted, they may have gone back to before the known configuration.
  const isKnownValid =
    known?.cluster === winner.cluster && known.members.some(({ name }) => statuses.get(name)?.isTrusted !== false);
  const candidates = [...(isKnownValid ? [known] : []), ...ofStore(winner.cluster)];
  return candidates.reduce((newest, config) => (config.epoch > newest.epoch ? config : newest));
}

/**
 * Whether the server may have started from the files of a member at another address. Such a copy must not lead an
 * instance, for example of a staging system, to the original servers.
 */
function mayBeCopy(address: string, statuses: Statuses): boolean {
  const { isTrusted, run, config } = statuses.get(address) as Status;
  return !isTrusted && config?.members.some(({ name }) => statuses.get(name)?.run === run) === false;
}

/** The addresses that most seeds have stored. Only their statuses can show that the seeds are not copies. */
export function storedAddresses(statuses: Statuses, seeds: readonly string[]): string[] {
  const configs = seeds.flatMap((seed) => statuses.get(seed)?.config ?? []);
  const isCommon = ({ cluster }: Config): boolean =>
    2 * configs.filter((config) => config.cluster === cluster).length > seeds.length;
  return configs.filter(isCommon).flatMap(({ members }) => members.map(({ name }) => name));
}

/** `stale` has the addresses of the servers that are known to have lost writes. */
export function planStep(
  statuses: Statuses,
  seeds: readonly string[],
  config: Config | null,
  stale: readonly string[],
): Step {
  if (config === null) return planBootstrap(statuses, seeds);
  const survey = new Survey(statuses, config);
  const old = survey.usable.filter((member) => survey.statusOf(member).needsUpgrade);
  // The operator needs the old version to move the data to separate servers, and the upgrade would lock it out.
  if (old.length > 0 && !survey.hasQuorum && survey.withRole('duplicate').length > 0)
    return blocked('redis_upgrade_blocked');
  if (old.length > 0) return { kind: 'upgrade', members: old };
  if (survey.isEveryServerPresent && !survey.hasData) return planEmptyStore(survey);
  const late = config.epoch > 1 ? survey.withRole('invited', 'behind') : [];
  if (late.length > 0) return { kind: 'adopt', config, members: late };
  return planTransfer(survey) ?? (survey.hasQuorum ? planReplacement(survey) : planRecovery(survey, stale));
}

/** The members of a configuration, together with the statuses of their servers. */
class Survey {
  readonly statuses: Statuses;
  readonly config: Config;

  constructor(statuses: Statuses, config: Config) {
    this.statuses = statuses;
    this.config = config;
  }

  withRole(...roles: readonly Role[]): Member[] {
    return this.config.members.filter((member) => roles.includes(roleOf(member, this.statuses, this.config)));
  }

  /** The member's server must be available. */
  statusOf({ name }: Member): Status {
    return this.statuses.get(name) as Status;
  }

  get isEveryServerPresent(): boolean {
    return this.withRole('unavailable', 'foreign', 'duplicate').length === 0;
  }

  get usable(): Member[] {
    return this.withRole('stranger', 'invited', 'restarted', 'behind', 'incomplete', 'complete');
  }

  get hasData(): boolean {
    return this.usable.some((member) => this.statusOf(member).syncedEpoch > 0);
  }

  get hasQuorum(): boolean {
    return votersOf(this.statuses, this.config).length >= quorumSize(this.config.size);
  }
}

function blocked(reason: Outage): Step {
  return { kind: 'blocked', reason };
}

function planBootstrap(statuses: Statuses, seeds: readonly string[]): Step {
  if (storedAddresses(statuses, seeds).length > 0) return blocked('redis_moved');
  if ([...statuses.values()].some(({ config }) => config !== null)) return blocked('redis_urls_disagree');
  const members = seeds.flatMap((seed) => {
    const status = statuses.get(seed);
    return status === undefined ? [] : newMember(seed, status.claim, 1);
  });
  if (members.length === 0) return blocked('redis_no_quorum');
  if (new Set(members.map(({ name }) => statuses.get(name)?.run)).size < seeds.length)
    return blocked('redis_bootstrapping');
  return { kind: 'adopt', config: firstConfig(members), members };
}

/** Plans for a store in which no server has usable data. The first configuration counts once all servers have it. */
function planEmptyStore(survey: Survey): Step {
  const { config } = survey;
  const [invited, joined] = [survey.withRole('invited'), survey.withRole('incomplete')];
  if (config.epoch === 1 && invited.length + joined.length === config.size)
    return invited.length > 0 ? { kind: 'adopt', config, members: invited } : { kind: 'complete', members: joined };
  const used = config.members.map((member) => ({ ...member, id: survey.statusOf(member).id })).filter(({ id }) => id);
  return used.length > 0 ? { kind: 'clear', members: used } : blocked('redis_majority_lost');
}

function planTransfer(survey: Survey): Step | null {
  const incomplete = survey.withRole('incomplete');
  const [target] = incomplete;
  if (target === undefined) return null;
  // A member of the first epoch has nothing to copy. It has only missed some requests.
  if (survey.config.epoch === 1) return survey.hasData ? { kind: 'complete', members: incomplete } : null;
  const candidates = [...survey.withRole('complete'), ...incomplete];
  const progress = candidates.map((member) => ({ ...member, syncedEpoch: survey.statusOf(member).syncedEpoch }));
  const sources = selectSources(survey.config, progress);
  return sources && { kind: 'transfer', target, sources };
}

function planReplacement(survey: Survey): Step {
  const { members, epoch } = survey.config;
  const [lost] = survey.withRole('stranger', 'restarted');
  if (lost !== undefined) {
    const successor = newMember(lost.name, survey.statusOf(lost).claim, epoch + 1);
    return { kind: 'propose', members: members.with(members.indexOf(lost), successor) };
  }
  // An abandoned proposal would otherwise win at the next failure, and could then remove a second server.
  const isProposed = survey.withRole('complete').some((member) => survey.statusOf(member).hasProposal);
  return isProposed ? { kind: 'propose', members } : { kind: 'idle' };
}

/**
 * Plans the recovery from restarted servers. It waits for all servers, because an unavailable server may have newer
 * data than the files of the others.
 */
function planRecovery(survey: Survey, stale: readonly string[]): Step {
  const restarted = survey.withRole('restarted');
  if (!survey.isEveryServerPresent) return blocked(restarted.length > 0 ? 'redis_recovering' : 'redis_no_quorum');
  if (restarted.length === 0) return blocked('redis_majority_lost');
  const intact = restarted.filter(({ name }) => !stale.includes(name));
  if (intact.length > 0) return { kind: 'trust', members: intact };
  const sources = survey.withRole('restarted', 'behind', 'incomplete', 'complete');
  return { kind: 'rollback', members: restarted, sources };
}

/** An operator's request to add or remove one server (PROTOCOL.md, 7.10). */
export interface Resize {
  readonly kind: 'add' | 'remove';
  readonly address: string;
}

/**
 * Plans a resize, once no other step is due. Returns the next members, `done`, or `wait` while too few servers are
 * available. Throws if the request cannot be granted.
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
