/** Polls the servers, follows their configuration, and takes the steps that plan.ts asks for. */
import { hasCode, type QuorateError, type TimerHandle } from '../../../runtime/index.ts';
import { sleep } from '../../../runtime/internal.ts';
import type { Config, Member } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import type { BackendHost } from '../backend.ts';
import { externalError } from '../buckets/error-messages.ts';
import { RedisAcceptor } from './acceptor.ts';
import { nextConfig } from './config.ts';
import { encodeEpoch } from './encoding.ts';
import { redisError } from './error-messages.ts';
import { buildIndex, isIndexed } from './key-index.ts';
import {
  newestConfig,
  planResize,
  planStep,
  storedAddresses,
  votersOf,
  type Outage,
  type Resize,
  type Step,
} from './plan.ts';
import { SILENCE_MS } from './server.ts';
import type { ServerPool } from './server-pool.ts';
import type { Status } from './status.ts';
import { transferState } from './transfer.ts';

const POLL_MS = 1000;
const POLL_WITHOUT_QUORUM_MS = 250;
const POLL_SOON_MS = 25;
/** A poll continues without the servers that take longer. */
const SLOW_SERVER_MS = 250;
/** An outage of one server is logged only if it lasts longer than this. */
const WARN_AFTER_MS = 3000;
/** With the default lease, an instance of an earlier version writes at least every 3 s. */
const QUIET_MS = 4000;

export interface RedisHost extends BackendHost {
  /**
   * Called when the store has continued from the files of restarted servers, before any operation uses them. The files
   * may lack the latest writes even if nothing shows it. The servers have been running for `sinceMs`.
   */
  onRecovery(sinceMs: number): void;
  /** Called while the start waits for an index, whenever more of it has been built. */
  onStartProgress(): void;
}

export interface MembershipListener {
  /** Called when the configuration or its voters may have changed. `acceptors` has all members, by member index. */
  onView(config: Config, voters: readonly Member[], acceptors: readonly RedisAcceptor[]): void;
  /** Called before the first view after the servers have gone back in time. */
  onRollback(): void;
  /** Called before the first view after the servers have continued from their files. */
  onRecovery(config: Config): void;
  /** Proposes a successor of the current configuration. Resolves to the one that was chosen, or null. */
  decide(proposal: Config): Promise<Config | null>;
}

interface PendingResize extends Resize {
  finish(error?: unknown): void;
}

function isRefusal(problem: Error | null): problem is QuorateError {
  return hasCode(problem, 'redis_settings');
}

export class Membership {
  config: Config | null = null;
  voters: readonly RedisAcceptor[] = [];
  outage: string | null = redisError('redis_no_quorum', { detail: '' }).message;
  /** Set while a quorum votes, but fewer servers accept writes. */
  writeOutage: string | null = null;
  readonly #host: RedisHost;
  readonly #pool: ServerPool;
  readonly #listener: MembershipListener;
  /** The addresses from the options, and later those of the last configuration that had a quorum. */
  #seeds: readonly string[];
  /** The store that last had a quorum. */
  #cluster: string | null = null;
  /** The sessions of the voters that have continued from their files. */
  readonly #resumed: Map<string, string> = new Map();
  #reason: Outage = 'redis_no_quorum';
  readonly #resizes: Set<PendingResize> = new Set();
  /** When each current problem was first seen, or Infinity once it was logged. */
  #problemsSinceMs: ReadonlyMap<string, number> = new Map();
  /** The addresses of the servers whose index this instance is building. */
  readonly #indexing: Set<string> = new Set();
  #previousStep = '';
  /** Null during a poll. */
  #timer: TimerHandle | null = null;
  #isPollWanted = false;
  #hasTask = false;
  #isStarted = false;
  #isInUse = false;
  #isClosed = false;

  constructor(host: RedisHost, pool: ServerPool, seeds: readonly string[], listener: MembershipListener) {
    this.#host = host;
    this.#pool = pool;
    this.#seeds = seeds;
    this.#listener = listener;
  }

  /** Rejects with `redis_settings`, and with `no_quorum` while an earlier version is writing. */
  async start(): Promise<void> {
    await this.#pool.poll(this.#seeds, SILENCE_MS);
    const problems = this.#seeds.map((seed) => this.#pool.problemOf(seed, null));
    // A server that refuses the login is no danger, so a quorum of the others is enough.
    const unsafe = problems.filter(isRefusal).find(({ details }) => details['condition'] !== 'redis_refused');
    if (unsafe) throw unsafe;
    const statuses = [...this.#pool.statuses().values()];
    if (this.#host.mustExist === true && statuses.length > 0 && statuses.every(({ config }) => config === null))
      throw externalError('store_missing', { backend: 'redis', namespace: this.#host.namespace });
    if (this.#host.mustExist === true && statuses.length > 0 && statuses.every(({ needsUpgrade }) => needsUpgrade))
      throw externalError('store_outdated', { backend: 'redis', namespace: this.#host.namespace });
    await this.#assertFormerStopped();
    await this.#poll();
    // A bootstrap takes a few polls, and is not an outage.
    const { env } = this.#host;
    const deadlineMs = env.now() + SILENCE_MS;
    while (this.outage !== null && this.refusal === null && this.#pool.statuses().size > 0 && env.now() < deadlineMs)
      await sleep(env, POLL_SOON_MS);
    if (this.refusal !== null) throw this.refusal;
    await this.#untilIndexed();
    this.#isStarted = true;
  }

  /** The upgrade locks earlier versions out, so a single new instance would take down a running fleet. */
  async #assertFormerStopped(): Promise<void> {
    const { env } = this.#host;
    const before = this.#pool.statuses();
    const writesOf = ({ clock, progress }: Status): string => clock + progress;
    for (const endMs = env.now() + QUIET_MS; env.now() < endMs; await this.#pool.poll(this.#seeds, SLOW_SERVER_MS)) {
      const inUse = [...this.#pool.statuses()].filter(([, { isTrusted }]) => isTrusted);
      if (inUse.length === 0 || !inUse.every(([, { needsUpgrade }]) => needsUpgrade)) return;
      if (inUse.some(([address, status]) => writesOf(status) !== writesOf(before.get(address) ?? status)))
        throw redisError('redis_former_running', {});
      await sleep(env, POLL_WITHOUT_QUORUM_MS);
    }
  }

  /** Listings need the indexes of a quorum, and would time out while those of a large store are being built. */
  async #untilIndexed(): Promise<void> {
    for (let before = ''; !this.#isClosed && this.outage === null; await sleep(this.#host.env, POLL_SOON_MS)) {
      if (this.config === null || this.voters.filter(isIndexed).length >= quorumSize(this.config.size)) return;
      const states = this.voters.map(({ server }) => server.status?.index).join();
      if (states !== before) this.#host.onStartProgress();
      before = states;
    }
  }

  /** Call it before each operation. The host learns of recoveries from the first one on, when it has the backend. */
  use(): void {
    if (this.#isInUse) return;
    this.#isInUse = true;
    this.updateView();
  }

  /** The cause of the outage, if it cannot end without a server whose settings are wrong. */
  get refusal(): Error | null {
    const refusals = this.outage === null ? [] : this.#problems().filter(isRefusal);
    const needsAll = this.#reason !== 'redis_no_quorum';
    return needsAll || 2 * refusals.length >= (this.config?.size ?? this.#seeds.length) ? (refusals[0] ?? null) : null;
  }

  /** Reports that these servers continue from older data, and forgets what the instance knew of the newer data. */
  onRollback(addresses: readonly string[]): void {
    this.#pool.progress.forget();
    this.#listener.onRollback();
    // No operation may run until the next poll has found out which configuration the servers have now.
    if (this.config !== null) this.#listener.onView(this.config, [], this.#acceptorsOf(this.config));
    this.config = null;
    this.voters = [];
    this.pollSoon();
    this.#host.warn(redisError('redis_rolled_back', { address: addresses }).message);
    this.#host.onDataLost();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.voters = [];
    this.#pool.keepOnly([]);
    for (const resize of this.#resizes) this.#timeOut(resize);
  }

  #acceptorOf({ name, id }: Member): RedisAcceptor {
    return new RedisAcceptor(this.#pool.get(name), id, encodeEpoch(this.config?.epoch ?? 0));
  }

  #acceptorsOf({ members }: Config): RedisAcceptor[] {
    return members.map((member) => this.#acceptorOf(member));
  }

  resize(resize: Resize, timeoutMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#host.env.setTimer(timeoutMs, () => this.#timeOut(pending));
      const finish = (error?: unknown): void => {
        timer.cancel();
        this.#resizes.delete(pending);
        if (error === undefined) resolve();
        else reject(error);
      };
      const pending = { ...resize, finish };
      this.#resizes.add(pending);
      this.pollSoon();
    });
  }

  #timeOut({ address, finish }: PendingResize): void {
    finish(redisError('redis_change_timeout', { address, detail: this.#describeProblems() }));
  }

  /** Schedules a poll shortly. Later calls do not postpone it. */
  pollSoon(): void {
    if (this.#isPollWanted) return;
    this.#isPollWanted = true;
    if (this.#timer !== null) this.#schedule(POLL_SOON_MS);
  }

  /** Tells the listener and the host about the current statuses. */
  updateView(): void {
    const { config } = this;
    if (this.#isClosed) return;
    const voters = config === null ? [] : votersOf(this.#pool.statuses(), config);
    this.voters = voters.map((member) => this.#acceptorOf(member));
    const hasQuorum = config !== null && voters.length >= quorumSize(config.size);
    if (hasQuorum) {
      if (this.#cluster !== null && this.#cluster !== config.cluster) this.#host.onDataLost();
      this.#cluster = config.cluster;
      this.#seeds = config.members.map(({ name }) => name);
      if (this.#isInUse) this.#noticeRecovery(config, voters);
    }
    if (config !== null) this.#listener.onView(config, voters, this.#acceptorsOf(config));
    const outage = hasQuorum ? null : this.#describeOutage();
    const accepting = this.voters.filter(({ server }) => server.refusal === null);
    const isRefused = hasQuorum && accepting.length < quorumSize(config.size);
    const writeOutage = isRefused
      ? redisError('redis_writes_refused', { detail: this.#describeProblems() }).message
      : null;
    if (outage === this.outage && writeOutage === this.writeOutage) return;
    this.outage = outage;
    this.writeOutage = writeOutage;
    if (this.#isStarted) this.#host.onOutageChange();
  }

  #noticeRecovery(config: Config, voters: readonly Member[]): void {
    const resumed = voters.flatMap(({ name }) => {
      const { status } = this.#pool.get(name);
      return status === null || status.resumedAt === '' || this.#resumed.get(name) === status.session
        ? []
        : { name, ...status };
    });
    if (resumed.length === 0) return;
    for (const { name, session } of resumed) this.#resumed.set(name, session);
    this.#listener.onRecovery(config);
    this.#host.onRecovery(Math.min(...resumed.map(({ uptimeMs }) => uptimeMs)));
  }

  #describeOutage(): string {
    const known = [...new Set(storedAddresses(this.#pool.statuses(), this.#seeds))];
    const reason = this.#reason;
    if (reason === 'redis_moved') return redisError(reason, { known }).message;
    return redisError(reason, { detail: this.#describeProblems() }).message.trim();
  }

  #addresses(): string[] {
    const members = this.config?.members.map(({ name }) => name) ?? storedAddresses(this.#pool.statuses(), this.#seeds);
    return [...new Set([...this.#seeds, ...members, ...[...this.#resizes].map(({ address }) => address)])];
  }

  #problems(): Error[] {
    // A stored address may be another name for a seed, which is no problem.
    const addresses = this.config === null ? this.#seeds : this.#addresses();
    return addresses.flatMap((address) => this.#pool.problemOf(address, this.config) ?? []);
  }

  #describeProblems(): string {
    return this.#problems()
      .map(({ message }) => message)
      .join(' ');
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel();
    if (!this.#isClosed) this.#timer = this.#host.env.setTimer(delayMs, () => void this.#poll(), true);
  }

  async #poll(): Promise<void> {
    this.#timer = null;
    this.#isPollWanted = false;
    this.#pool.keepOnly(this.#addresses());
    await this.#pool.poll(this.#addresses(), SLOW_SERVER_MS);
    if (this.#isClosed) return;
    const step = this.#plan();
    this.#reason = step.kind === 'blocked' ? step.reason : 'redis_no_quorum';
    this.updateView();
    this.#warnOfLastingProblems();
    for (const voter of this.voters) if (!isIndexed(voter)) void this.#buildIndex(voter);
    const description = JSON.stringify([step, this.config?.epoch]);
    const isNew = description !== this.#previousStep;
    this.#previousStep = description;
    // Statuses are read at different moments, so a member is replaced only if two polls in a row ask for that.
    if (step.kind !== 'propose' || !isNew) this.#take(step);
    this.#isPollWanted ||= isNew;
    this.#schedule(this.#isPollWanted ? POLL_SOON_MS : this.outage === null ? POLL_MS : POLL_WITHOUT_QUORUM_MS);
  }

  #plan(): Step {
    const statuses = this.#pool.statuses();
    const config = newestConfig(statuses, this.#seeds, this.config);
    this.config = config ?? this.config;
    const step = planStep(statuses, this.#seeds, config, this.#pool.progress.staleIn(statuses));
    const [resize] = this.#resizes;
    if (step.kind !== 'idle' || config === null || resize === undefined) return step;
    try {
      const { status, failure } = this.#pool.get(resize.address);
      if (resize.kind === 'add' && status === null && hasCode(failure, 'redis_settings')) throw failure;
      const members = planResize(resize, statuses, config);
      if (members === 'done') resize.finish();
      else if (members !== 'wait') return { kind: 'propose', members };
    } catch (error) {
      resize.finish(error);
    }
    return step;
  }

  /** It runs beside the other steps, because a voter needs its index only for listings. The next poll resumes it. */
  async #buildIndex({ server, id }: RedisAcceptor): Promise<void> {
    const { address: name } = server;
    if (this.#indexing.has(name)) return;
    this.#indexing.add(name);
    if (await buildIndex(this.#inThisRun({ name, id })).catch(() => false)) this.pollSoon();
    this.#indexing.delete(name);
  }

  #warnOfLastingProblems(): void {
    const nowMs = this.#host.env.now();
    const problems = ((this.outage ?? this.writeOutage) === null ? this.#problems() : []).map(
      ({ message: problem }) => {
        const sinceMs = this.#problemsSinceMs.get(problem) ?? nowMs;
        if (nowMs - sinceMs < WARN_AFTER_MS) return [problem, sinceMs] as const;
        this.#host.warn(problem);
        return [problem, Infinity] as const;
      },
    );
    this.#problemsSinceMs = new Map(problems);
  }

  /**
   * Starts a step. Polls continue meanwhile, so that an unresponsive server is noticed. A failed step is planned again.
   */
  #take(step: Step): void {
    const isTask = step.kind === 'transfer' || step.kind === 'rollback' || step.kind === 'propose';
    if (isTask && this.#hasTask) return;
    this.#hasTask ||= isTask;
    void this.#execute(step)
      .catch(() => false)
      .then((hasChanged) => {
        if (isTask) this.#hasTask = false;
        if (hasChanged) this.pollSoon();
      });
  }

  /** Resolves to whether a server has changed. */
  async #execute(step: Step): Promise<boolean> {
    switch (step.kind) {
      case 'idle':
      case 'blocked':
        return false;
      case 'adopt':
        return (await Promise.all(step.members.map((member) => this.#adopt(member, step.config)))).some(Boolean);
      case 'trust':
        return this.#trust(step.members.map((member) => this.#inThisRun(member)));
      case 'upgrade':
        return (await Promise.all(step.members.map(({ name }) => this.#pool.get(name).run('upgrade', [])))).some(
          Boolean,
        );
      case 'rollback':
        return this.#rollBack(step.members, step.sources);
      case 'complete':
      case 'clear':
        for (const acceptor of step.members.map((member) => this.#acceptorOf(member))) await acceptor.run(step.kind);
        return true;
      case 'transfer': {
        const sources = step.sources.map((member) => this.#acceptorOf(member));
        const target = this.#acceptorOf(step.target);
        return (await transferState(target, sources)) && Boolean(await target.run('complete'));
      }
      case 'propose':
        return this.#propose(this.config as Config, step.members);
    }
  }

  #adopt({ name, id }: Member, config: Config): Promise<unknown> {
    const { epoch, syncEpoch, prev } = config;
    const thresholds = [prev?.syncEpoch ?? syncEpoch, syncEpoch].map(encodeEpoch);
    return this.#pool.get(name).run('adopt', [id, encodeEpoch(epoch), JSON.stringify(config), ...thresholds]);
  }

  /** The member until its next restart, after which it may have other data. */
  #inThisRun({ name, id }: Member): RedisAcceptor {
    const server = this.#pool.get(name);
    return new RedisAcceptor(server, id, server.status?.run ?? '');
  }

  async #trust(acceptors: readonly RedisAcceptor[]): Promise<boolean> {
    return (await Promise.all(acceptors.map((acceptor) => acceptor.tryRun('trust')))).some(Boolean);
  }

  /** Without the merge, a read would return an older or a newer value depending on which servers answer first. */
  async #rollBack(members: readonly Member[], from: readonly Member[]): Promise<boolean> {
    const targets = members.map((member) => this.#inThisRun(member));
    const sources = from.map((member) => this.#inThisRun(member));
    for (const target of targets) if (!(await transferState(target, sources))) return false;
    this.onRollback(members.map(({ name }) => name));
    return this.#trust(targets);
  }

  async #propose(config: Config, members: readonly Member[]): Promise<boolean> {
    const chosen = await this.#listener.decide(nextConfig(config, members));
    if (chosen === null || this.config !== config) return false;
    this.config = chosen;
    this.updateView();
    await this.#execute({ kind: 'adopt', config: chosen, members: chosen.members }).catch(() => false);
    return true;
  }
}
