/** Polls the servers, follows their configuration, and takes the steps that plan.ts asks for. */
import { hasCode, type TimerHandle } from '../../../runtime/index.ts';
import { sleep } from '../../../runtime/internal.ts';
import type { Config, Member } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import type { BackendHost } from '../backend.ts';
import { RedisAcceptor } from './acceptor.ts';
import { nextConfig } from './config.ts';
import { encodeEpoch } from './encoding.ts';
import { redisError } from './error-messages.ts';
import { newestConfig, planResize, planStep, votersOf, type Outage, type Resize, type Step } from './plan.ts';
import { SILENCE_MS } from './server.ts';
import type { ServerPool } from './server-pool.ts';
import { transferState } from './transfer.ts';

const POLL_MS = 1000;
const POLL_WITHOUT_QUORUM_MS = 250;
const POLL_SOON_MS = 25;
/** A poll continues without the servers that take longer. */
const SLOW_SERVER_MS = 250;
/** An outage of one server is logged only if it lasts longer than this. */
const WARN_AFTER_MS = 3000;

export interface MembershipListener {
  /** Called when the configuration or its voters may have changed. `acceptors` has all members, by member index. */
  onView(config: Config, voters: readonly Member[], acceptors: readonly RedisAcceptor[]): void;
  /** Proposes a successor of the current configuration. Resolves to the one that was chosen, or null. */
  decide(proposal: Config): Promise<Config | null>;
}

interface PendingResize extends Resize {
  finish(error?: unknown): void;
}

export class Membership {
  config: Config | null = null;
  voters: readonly RedisAcceptor[] = [];
  outage: string | null = redisError('redis_no_quorum', { detail: '' }).message;
  readonly #host: BackendHost;
  readonly #pool: ServerPool;
  readonly #listener: MembershipListener;
  /** The addresses from the options, and later those of the last configuration that had a quorum. */
  #seeds: readonly string[];
  /** The store that last had a quorum. */
  #cluster: string | null = null;
  #reason: Outage = 'redis_no_quorum';
  readonly #resizes: Set<PendingResize> = new Set();
  /** When each current problem was first seen, or Infinity once it was logged. */
  #problemsSinceMs: ReadonlyMap<string, number> = new Map();
  #previousStep = '';
  /** Null during a poll. */
  #timer: TimerHandle | null = null;
  #isPollWanted = false;
  #hasTask = false;
  #isStarted = false;
  #isClosed = false;

  constructor(host: BackendHost, pool: ServerPool, seeds: readonly string[], listener: MembershipListener) {
    this.#host = host;
    this.#pool = pool;
    this.#seeds = seeds;
    this.#listener = listener;
  }

  /** Rejects with `redis_settings`. */
  async start(): Promise<void> {
    await this.#pool.poll(this.#seeds, SILENCE_MS);
    const problems = this.#seeds.map((seed) => this.#pool.problemOf(seed, null));
    const refusal = problems.find((problem) => hasCode(problem, 'redis_settings'));
    if (refusal) throw refusal;
    await this.#poll();
    // A bootstrap takes a few polls, and is not an outage.
    const { env } = this.#host;
    const deadlineMs = env.now() + SILENCE_MS;
    while (this.outage !== null && this.#pool.statuses().size > 0 && env.now() < deadlineMs)
      await sleep(env, POLL_SOON_MS);
    this.#isStarted = true;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.voters = [];
    this.#pool.keepOnly([]);
    for (const resize of this.#resizes) this.#timeOut(resize);
  }

  #acceptorOf({ name, id }: Member): RedisAcceptor {
    return new RedisAcceptor(this.#pool.get(name), id, this.config?.epoch ?? 0);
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
    finish(redisError('redis_change_timeout', { address, detail: this.#problems().join(' ') }));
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
    }
    if (config !== null)
      this.#listener.onView(
        config,
        voters,
        config.members.map((member) => this.#acceptorOf(member)),
      );
    const outage = hasQuorum ? null : redisError(this.#reason, { detail: this.#problems().join(' ') }).message.trim();
    if (outage === this.outage) return;
    this.outage = outage;
    if (this.#isStarted) this.#host.onOutageChange();
  }

  #addresses(): string[] {
    const members = this.config?.members.map(({ name }) => name) ?? [];
    return [...new Set([...this.#seeds, ...members, ...[...this.#resizes].map(({ address }) => address)])];
  }

  #problems(): string[] {
    return this.#addresses().flatMap((address) => this.#pool.problemOf(address, this.config)?.message ?? []);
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
    const step = planStep(statuses, this.#seeds, config);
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

  #warnOfLastingProblems(): void {
    const nowMs = this.#host.env.now();
    const problems = (this.outage === null ? this.#problems() : []).map((problem) => {
      const sinceMs = this.#problemsSinceMs.get(problem) ?? nowMs;
      if (nowMs - sinceMs < WARN_AFTER_MS) return [problem, sinceMs] as const;
      this.#host.warn(problem);
      return [problem, Infinity] as const;
    });
    this.#problemsSinceMs = new Map(problems);
  }

  /**
   * Starts a step. Polls continue meanwhile, so that an unresponsive server is noticed. A failed step is planned again.
   */
  #take(step: Step): void {
    const isTask = step.kind === 'transfer' || step.kind === 'propose';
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
        return (await Promise.all(step.members.map((member) => this.#trust(member)))).some(Boolean);
      case 'complete':
      case 'clear':
        for (const acceptor of step.members.map((member) => this.#acceptorOf(member))) await acceptor.run(step.kind);
        return true;
      case 'transfer': {
        const sources = step.sources.map((member) => this.#acceptorOf(member));
        return transferState(this.#acceptorOf(step.target), sources);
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

  #trust({ name, id }: Member): Promise<unknown> {
    const server = this.#pool.get(name);
    return server.run('trust', [id, server.status?.run ?? '']);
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
