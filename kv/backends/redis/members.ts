/**
 * The members of a bucket that are Redis or Valkey servers, as its proposer has them: it says what to ask whom, and
 * hears what they answer. Beside that they are looked at now and then, and at once after anything unexpected; what is
 * due then (plan.ts) is done here.
 */
import { QuorateError, type Env, type TimerHandle } from '../../../runtime/index.ts';
import { plainText, sleep } from '../../../runtime/internal.ts';
import { withFirstRound } from '../../membership/config.ts';
import type { BucketView } from '../../membership/view.ts';
import { ZERO } from '../../paxos/ballot.ts';
import type { Config, Key, MemberId, RegisterRequest } from '../../paxos/messages.ts';
import { createPut, createRead, type Operation } from '../../paxos/operation.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import { SHARDS } from '../../storage/keys/shards.ts';
import { SWEEP_TIMES, type LocalProposer, type SweepTimes } from '../../bucket/context.ts';
import { writePart } from '../../bucket/listing.ts';
import type { Selector } from '../../server/selector.ts';
import { besideOf, RedisServer, type RedisClient } from './client.ts';
import { LastingTrouble } from './lasting-trouble.ts';
import { agreedOn, namesAfter, type Holders } from './listing.ts';
import { Lives } from './lives.ts';
import { mergeInto, readHeld, type Source } from './merging.ts';
import { isOutdated, newestSeen, planStep, type Step } from './plan.ts';
import type { Reply } from './replies.ts';
import { OWN } from './scripts.ts';
import { StepQueue, type Listener } from './step-queue.ts';
import { ballotText, configText, countText, epochText, idsOf, nextConfig, readConfigText } from './texts.ts';
import { outcomeOf, RedisUpkeep, type Swept } from './upkeep.ts';
import { explainGoingOn, explainLeftAlone, troublesOf, waitsOf } from './words.ts';

/** How often the servers are looked at while all is well, and after something was not. */
const LOOK_MS = 1000;
const SOON_MS = 50;
const DECIDE_MS = 5000;
/** A sweep reads all keys of a server: it comes that much less often than a member looks through its own. */
const SWEEPS = 4;
/** Whoever merges is left alone by the others for so long after its last page. */
const MERGER_MS = 10_000;

const ANEW = 'begins anew, empty: all its Redis servers have lost what they had';

export interface Names {
  readonly keys: readonly Key[];
  /** Null: these were the last. */
  readonly next: string | null;
}

/** The log of the node. */
export interface ForeignLog {
  say(level: 'info' | 'error', text: string): void;
  /** For what may come at each answer: the same line once a minute. */
  sparingly(trouble: string): void;
}

type OnView = (view: BucketView) => void;

export class RedisMembers {
  readonly #bucket: string;
  readonly #env: Env;
  readonly #servers: readonly RedisServer[];
  readonly #queues: readonly StepQueue[];
  readonly #name: string;
  readonly #sweepMs: number;
  #proposer: LocalProposer | null = null;
  /** The proposer as callers have it. */
  #lives: Lives | null = null;
  #onView: OnView = () => undefined;
  #log: ForeignLog | null = null;
  #lasting: LastingTrouble | null = null;
  #config: Config | null = null;
  /** The founding in which servers were last seen to vote. */
  #served: string | null = null;
  waits: string | null = 'its servers to answer';
  #timer: TimerHandle | null = null;
  #upkeep: RedisUpkeep | null = null;
  #isLooking = false;
  #isAside = false;
  /** The put by which this client wants to get the next configuration decided. */
  #deciding: { readonly put: Operation; readonly ids: readonly string[] } | null = null;
  /** What the last look has led to, as a text. */
  #lastStep = '';
  #isLate = false;
  #isClosed = false;

  constructor(bucket: string, clients: readonly RedisClient[], env: Env, sweepTimes: SweepTimes = SWEEP_TIMES) {
    this.#bucket = bucket;
    this.#env = env;
    this.#servers = clients.map((client) => new RedisServer(client, bucket, env));
    this.#queues = this.#servers.map((server) => new StepQueue(server, env, this.#listenerOf(server)));
    this.#sweepMs = SWEEPS * sweepTimes.settleAfterMs;
    this.#name = Buffer.from(env.randomBytes(8)).toString('hex');
  }

  async open(proposer: LocalProposer, onView: OnView, log: ForeignLog): Promise<LocalProposer | QuorateError> {
    this.#log = log;
    this.#lasting = new LastingTrouble(this.#bucket, log, this.#env.now());
    this.#proposer = proposer;
    this.#onView = onView;
    await this.#lookAtAll();
    const refusals = this.#servers.flatMap(({ refusal }, i) =>
      refusal === null ? [] : [`server ${i + 1}: ${refusal.message}`],
    );
    if (refusals.length > 0)
      return new QuorateError('redis_settings', `bucket ${this.#bucket} cannot start: ${refusals.join('; ')}`);
    await this.#look();
    const upkeep = new RedisUpkeep(proposer, this.#env, this.#sweepMs, (forMs) => this.#takeSweep(forMs));
    this.#upkeep = upkeep;
    return (this.#lives = new Lives(proposer, this.#env, (key) => upkeep.collectLater(key)));
  }

  async #lookAtAll(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.look()));
    for (const [i, server] of this.#servers.entries()) {
      const first = this.#servers.findIndex(
        ({ standing }) => standing !== null && standing.run === server.standing?.run,
      );
      if (first >= 0 && first < i)
        server.refuse(new QuorateError('redis_settings', `it is the same server as ${first + 1}, and has one vote`));
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#upkeep?.close();
  }

  async held(member: MemberId, key: Key): Promise<Uint8Array | null> {
    const server = this.#holderOf(member);
    if (server === undefined) return null;
    try {
      const [kind, , , , held] = await server.ask('some', member, epochText(this.#config?.epoch ?? 0), `k${key}`);
      return kind === 'page' ? writePart({ next: SHARDS, entries: readHeld(held as readonly string[]) }, null) : null;
    } catch {
      return null;
    }
  }

  names(selector: Selector | null, after: string): Promise<Names | null> {
    return this.#list((config, holders) => namesAfter(config, holders, selector, after));
  }

  agreedOn(keys: readonly Key[], isAgain: boolean): Promise<Uint8Array | null> {
    return this.#list((config, holders) => agreedOn(config, holders, keys, isAgain, this.#hasEnded));
  }

  /** Servers that have gone on to another configuration answer when this client has followed them. */
  async #list<T>(ask: (config: Config, holders: Holders) => Promise<T | null>): Promise<T | null> {
    for (const untilMs = this.#env.now() + DECIDE_MS; this.#config !== null;) {
      const found = await ask(
        this.#config,
        idsOf(this.#config).map((id) => this.#holderOf(id)),
      );
      if (found !== null || this.#isClosed || this.#env.now() > untilMs || this.#proposer?.hasQuorum() !== true)
        return found;
      this.#lookSoon();
      await sleep(this.#env, 2 * SOON_MS);
    }
    return null;
  }

  /** Who reads a key ends it, if its time has come. */
  readonly #hasEnded = async (key: Key, until: number): Promise<boolean> => {
    if (this.#lives === null || until > this.#env.systemTime()) return false;
    const read = await outcomeOf(this.#lives, createRead(key, { deadlineMs: this.#env.now() + DECIDE_MS }));
    return read.kind === 'ok' && read.cell?.live !== true;
  };

  /** Whoever sweeps has the turn for all clients. */
  async #takeSweep(forMs: number): Promise<Swept | null> {
    const config = this.#config as Config;
    const sources = this.#sources(config);
    const turn = [besideOf(this.#bucket, 'sweeper'), this.#name, 'NX', 'PX', String(forMs)];
    return (await sources[0]?.server.command('SET', ...turn)) ? { sources, epoch: config.epoch } : null;
  }

  #sources({ members }: Config): Source[] {
    return members.flatMap(({ id }) => {
      const server = this.#holderOf(id);
      return server === undefined ? [] : [{ server, id }];
    });
  }

  send(places: number, message: RegisterRequest): void {
    const { members, epoch } = this.#config as Config;
    if (epoch !== message.epoch) return;
    for (const [place, { id }] of members.entries()) {
      const at = (places & (1 << place)) === 0 ? -1 : this.#servers.findIndex((server) => isHolder(server, id));
      this.#queues[at]?.push({ id, place, epoch }, message);
    }
  }

  #listenerOf(server: RedisServer): Listener {
    return {
      hear: (reply) => {
        if (!this.#isClosed) this.#proposer?.heard(reply);
      },
      isAwaited: ({ round }) => this.#proposer?.core.running.has(round) === true,
      doubt: () => this.#lookSoon(),
      lose: (why) => {
        server.lose(why);
        this.#waitFor('a quorum of its servers'); // shown only if the quorum is gone, until the next look
        this.#lookSoon();
      },
    };
  }

  #holderOf(id: string): RedisServer | undefined {
    return this.#servers.find((server) => isHolder(server, id));
  }

  /** Many ask for it while there is trouble. The first sets the time: put off by each of them, it would never come. */
  #lookSoon(): void {
    if (this.#isLate) return;
    this.#isLate = true;
    if (!this.#isLooking) this.#lookIn(SOON_MS);
  }

  #lookIn(ms: number): void {
    this.#timer?.cancel();
    if (!this.#isClosed) this.#timer = this.#env.setTimer(ms, () => void this.#look(), true);
  }

  /** Looks, and does what is due, until nothing is. */
  async #look(): Promise<void> {
    this.#isLooking = true;
    this.#isLate = false;
    let [isBusy, isNew] = [false, false];
    try {
      await this.#lookAtAll();
      const config = newestSeen(this.#servers, this.#config);
      if (config !== null) this.#moveTo(config);
      const step = planStep(this.#servers, config);
      const leftAlone = this.#servers.map((server) => explainLeftAlone(server, config));
      const text = JSON.stringify([step, config?.cluster, config?.epoch, leftAlone]);
      isNew = text !== this.#lastStep;
      this.#lastStep = text;
      this.#waitFor(waitsOf(step));
      // nobody loses his place before a second look
      const mayBeMore = (isNew && step.kind === 'decide') || (await this.#carryOut(step));
      // what has changed nothing is not hurried again
      isBusy = mayBeMore && isNew;
    } catch (error) {
      this.waits = plainText((error as Error).message);
      this.#show();
    }
    // some answers may be older than others: nobody is blamed before a second look
    if (!isNew) this.#tell();
    this.#isLooking = false;
    this.#lookIn(isBusy || this.#isLate ? SOON_MS : LOOK_MS);
  }

  /** Also of one server alone: the next loss stops the bucket. */
  #tell(): void {
    if (this.#isClosed) return;
    for (const [i, why] of this.#servers.map((server) => server.takeUntold()).entries())
      if (why !== null) this.#log?.sparingly(`bucket ${this.#bucket}: server ${i + 1}: ${why}`);
    const stands = this.waits !== null && this.#proposer?.hasQuorum() !== true;
    const words = stands ? `waits for ${this.waits}` : explainGoingOn(this.#servers, this.#config);
    if (words === null) this.#lasting?.onWell(this.#env.now());
    else this.#lasting?.onTrouble(words, this.#env.now());
  }

  #waitFor(what: string | null): void {
    this.waits = what === null ? null : [what, ...troublesOf(this.#servers, this.#config)].join('; ');
    this.#show();
  }

  #moveTo(config: Config): void {
    const isOther = this.#config === null || configText(this.#config) !== configText(config);
    this.#config = config;
    if (this.#deciding !== null && (isOther || isOutdated(this.#deciding.ids, this.#servers, config)))
      this.#proposer?.cancel(this.#deciding.put);
  }

  #show(): void {
    const config = this.#config;
    if (this.#isClosed) return;
    // one that is an epoch behind is told of this one before anything else is asked of it
    const voting = config?.members.filter(({ id }) => this.#holderOf(id)?.standing?.isActive === true) ?? [];
    // fewer may be all of a smaller bucket of others, named by mistake, while the right servers are silent
    const present = voting.length >= quorumSize(this.#servers.length) ? voting : [];
    if (config !== null && present.length > 0) {
      if ((this.#served ?? config.cluster) !== config.cluster)
        this.#log?.say('error', `bucket ${this.#bucket} ${ANEW}`);
      this.#served = config.cluster;
    }
    this.#onView({
      bucket: this.#bucket,
      me: null,
      // The servers may have been emptied, so each client continues the versions from its own system time (7.11).
      config: config && withFirstRound(config, this.#env.systemTime()),
      present,
      revision: 0,
      isSettled: true,
      waits: this.waits === null ? null : `it waits for ${this.waits}`,
    });
  }

  /** True when there may be more to do. */
  async #carryOut(step: Step): Promise<boolean> {
    const epoch = epochText(this.#config?.epoch ?? 1);
    const places = 'servers' in step ? step.servers : [...this.#servers.keys()];
    // as they stood for the plan
    const asked = places.map((i) => this.#servers[i] as RedisServer).map((server) => ({ server, ...server.standing }));
    switch (step.kind) {
      case 'rest':
        return false;
      case 'found':
        await Promise.all(asked.map(({ server }) => server.ask('found', epochText(1), configText(step.config))));
        return true;
      case 'adopt':
        await Promise.all(asked.map(({ server }) => adopt(server, this.#config as Config)));
        return true;
      case 'trust':
        await Promise.all(asked.map(({ server, id = '', run = '' }) => server.ask('trust', id, run)));
        return true;
      case 'activate':
      case 'clear':
        for (const { server, id = '' } of asked) {
          const [answer] = await server.ask(step.kind, id, epoch, countText(0), ballotText(ZERO));
          if (answer !== 'heard' && !(answer === 'active' && step.kind === 'activate')) break;
        }
        return true;
      case 'merge':
        this.#doAside((config) => this.#merge(this.#servers[step.server] as RedisServer, config));
        return false;
      case 'decide':
        this.#doAside((config) => this.#decide(config, step.ids));
        return false;
    }
  }

  /** It may take long. The servers are looked at meanwhile, as other clients may get them to go on without this one. */
  #doAside(work: (config: Config) => Promise<boolean>): void {
    if (this.#isAside) return;
    this.#isAside = true;
    void work(this.#config as Config)
      .then((isDone) => isDone && this.#lookSoon())
      .catch(() => undefined) // one of them was lost: it is tried again
      .then(() => (this.#isAside = false));
  }

  /** Of many clients one does it. */
  async #merge(to: RedisServer, config: Config): Promise<boolean> {
    const merger = besideOf(this.#bucket, 'merger');
    if (!(await to.command('SET', merger, this.#name, 'NX', 'PX', String(MERGER_MS)))) return false;
    const keep = (): Promise<unknown> =>
      this.#isClosed
        ? Promise.reject(new Error('the bucket has stopped'))
        : to.command('SET', merger, this.#name, 'PX', String(MERGER_MS));
    try {
      const sources = this.#sources(config).filter(({ server }) => server !== to);
      // where too many vote only since this epoch, others can merge from them in the next one
      return (
        (await mergeInto({ server: to, id: to.lastId }, sources, config, keep)) ||
        (await this.#decide(config, idsOf(config)))
      );
    } finally {
      await to.command('DEL', merger);
    }
  }

  /**
   * What follows a configuration is what a put of a key of its own gets chosen, under that configuration: when all
   * servers lose everything meanwhile, and begin anew, it has no say in what is there then.
   */
  async #decide(config: Config, ids: readonly string[]): Promise<boolean> {
    const present = configText(config);
    const settings = { deadlineMs: this.#env.now() + DECIDE_MS };
    const put = createPut(`${OWN}${present}`.slice(1), configText(nextConfig(config, ids)), null, settings);
    this.#deciding = { put, ids };
    const settled = await outcomeOf(this.#proposer as LocalProposer, put);
    this.#deciding = null;
    const cell = settled.kind === 'ok' && configText(this.#config as Config) === present ? settled.cell : null;
    if (cell?.created.epoch !== config.epoch) return false;
    const next = readConfigText(cell.value as string);
    const there = this.#servers.filter(({ standing }) => standing !== null);
    await Promise.all(there.map((server) => adopt(server, next)));
    return true;
  }
}

function isHolder({ standing }: RedisServer, id: string): boolean {
  return standing?.isAwake === true && standing.id === id;
}

/** Whoever has lost its memory since it was looked at does not take it. */
function adopt(server: RedisServer, config: Config): Promise<Reply> {
  return server.ask('adopt', server.standing?.id ?? '', epochText(config.epoch), configText(config));
}
