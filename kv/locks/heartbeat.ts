/**
 * Tells the members that this node is there as long as it has tickets, and knows from their answers how long its
 * holders may go on (PROTOCOL.md, 10.5 to 10.8). It says so in time whatever happens to the network: by its own clock
 * alone.
 */
import type { Atom, Pid, Self, TimerHandle } from '../../runtime/index.ts';
import { nameAtom, pidThread, tuple2 } from '../../runtime/internal.ts';
import { beatTerm, type Beaten } from '../bucket/beats.ts';
import type { Needs } from '../bucket/context.ts';
import { createTicket, sealOf, type FarMember } from '../bucket/wire.ts';
import type { BucketView } from '../membership/view.ts';
import { sameBallot } from '../paxos/ballot.ts';
import type { Ballot, Config, Member } from '../paxos/messages.ts';
import { sameMember } from '../paxos/quorum.ts';
import { acceptorName } from '../server/bucket-names.ts';
import { castTo, CLUSTER } from '../server/cast.ts';
import { ALL, holdTerm, LOCK_SERVER } from './messages.ts';
import { Pulse, type Beating } from './pulse.ts';
import { doubtAfterMs, isLittleLeft, leastLeftMs, type LockTimes } from './times.ts';

/** The two clocks differ by more only after the machine was asleep, or its time was set. */
const SLEPT_MS_MIN = 50;
const INTERRUPTED_MS = 5;

/** What hangs on the beats. */
export interface Beaters {
  /** How many there are. Without any nobody needs to hear this node. */
  readonly size: number;
  /** A member has given these tickets up. */
  onDoubted(lives: readonly Ballot[], doubt: (one: Beating) => void): void;
  /** It may be over soon: `leftMs` says. Comes with every beat as long as a member has given it up. */
  onDoubtful(one: Beating): void;
  /** Some may be over: `leftMs` says which. Answers how long the next one has, Infinity when there is none. */
  onOverdue(): number;
}

interface Voter extends FarMember {
  readonly incarnation: Member;
  isPresent: boolean;
  /** How many observations it has told, and the last of them. */
  known: number;
  last: Ballot | null;
  /** The newest beat when that changed: what answers earlier ones begins elsewhere. */
  toldAt: number;
}

interface Client {
  readonly pid: Pid;
  /** On another thread. */
  readonly isFar: boolean;
  /** What it was told last; null: that all is well. */
  untilMs: number | null;
}

type Shared = Needs<'bucket' | 'env' | 'acceptor'>;

export class Heartbeat {
  readonly #shared: Shared;
  readonly #self: Self;
  readonly #times: LockTimes;
  readonly #beaters: Beaters;
  readonly #pulse: Pulse = new Pulse();
  #members: (Voter | null)[] = [];
  #view: BucketView | null = null;
  #beat: TimerHandle | null = null;
  #fence: TimerHandle | null = null;
  #fenceMs = Infinity;
  readonly #doubted: Set<Beating> = new Set();
  /** Until the next beat no thread is told of a later end. */
  #promisedUntilMs = Infinity;
  /** The clients of threads that have had a lock. */
  readonly #clients: Map<string, Client> = new Map();
  /** The members may know nothing of tickets from before it (10.11). */
  #firstEpoch = 0;
  /** How long the machine was asleep: timers and the monotonic clock stood still, the rest of the world did not. */
  #sleptMs = 0;
  #wokeMs = -Infinity;
  #offsetMs: number;

  constructor(shared: Shared, self: Self, times: LockTimes, beaters: Beaters) {
    this.#shared = shared;
    this.#self = self;
    this.#times = times;
    this.#beaters = beaters;
    this.#offsetMs = shared.env.systemTime() - shared.env.now();
  }

  /** Of the members whose answers count. */
  get epoch(): number {
    return this.#pulse.config?.epoch ?? 0;
  }

  now(): number {
    return this.#shared.env.now() + this.#sleptMs;
  }

  /** The others may have taken the time of a sleep for silence. */
  noticeSleep(): void {
    const { env } = this.#shared;
    const nowMs = env.now();
    const offsetMs = env.systemTime() - nowMs;
    // the thread was interrupted between the two clocks
    if (env.now() - nowMs > INTERRUPTED_MS) return;
    const sleptMs = offsetMs - this.#offsetMs;
    this.#offsetMs = offsetMs;
    if (sleptMs <= SLEPT_MS_MIN) return;
    this.#sleptMs += sleptMs;
    this.#wokeMs = nowMs;
    // the timer stood still, too
    const leftMs = this.#fenceMs - this.now();
    this.#fenceMs = Infinity;
    this.#arm(leftMs);
    if (sleptMs < leastLeftMs(this.#times)) return;
    const text = `this machine slept for ${Math.round(sleptMs)} ms, or its clock was set ahead: that can cost its locks`;
    castTo(this.#self, CLUSTER, { kind: 'said', code: 'lock_info', text });
  }

  /** What seemed a sleep may have been a clock that was set: so long holders count on what they were told before. */
  promisedMs(): number {
    return Math.max(0, this.#wokeMs + this.#times.fenceMs - this.#shared.env.now());
  }

  /** How long it may still be believed in. */
  leftMs(one: Beating): number {
    if ((one.ticket?.life.epoch ?? Infinity) < this.#firstEpoch) return 0;
    const nowMs = this.now();
    return this.#pulse.baseOf(one, nowMs) + this.#times.fenceMs - nowMs;
  }

  /** What timers would tell soon is told now. */
  check(): void {
    this.noticeSleep();
    if (this.#shortestLeftMs() <= 0) this.#beaters.onOverdue();
    this.#look();
  }

  onView(view: BucketView): void {
    this.#view = view;
    const { config } = view;
    if (config === null) return;
    const known = this.#pulse.config;
    if (config.cluster === known?.cluster ? config.epoch > known.epoch : config.epoch !== known?.epoch) {
      this.#move(config);
      if (known !== null && config.resetEpoch > known.epoch) this.#onReset(config.resetEpoch);
    }
    for (const member of this.#members) if (member !== null) member.isPresent = this.#isPresent(member.incarnation);
  }

  #move(config: Config): void {
    this.#pulse.setConfig(config, this.#doubted, this.now());
    this.#members = config.members.map((one) => (one.name === this.#self.node ? null : this.#memberOf(config, one)));
    if (this.#beat === null) return;
    this.#arm(this.#shortestLeftMs()); // its own member counts as now no more
    this.#beat.cancel();
    this.#beat = this.#shared.env.setTimer(0, this.#onTime, true);
  }

  #isPresent(member: Member): boolean {
    return this.#view?.present.some((one) => sameMember(one, member)) === true;
  }

  #onReset(epoch: number): void {
    this.#firstEpoch = epoch;
    this.#arm(this.#beaters.onOverdue());
  }

  /** To the lock server of that node; the members pass on what is for one that this node does not reach. */
  sendTo(node: Atom, term: unknown): void {
    const present = this.#members.filter((member) => member?.isPresent === true);
    const ways = this.#self.nodes().includes(node.name)
      ? [node]
      : present.map((member) => nameAtom((member as Voter).incarnation.name));
    for (const to of ways) this.#self.send(tuple2(LOCK_SERVER, to), term);
  }

  /** Beats as long as there is somebody to beat for. */
  start(): void {
    if (this.#beat === null) this.#onBeat();
  }

  /** From now on the thread of that client believes in something: `onOverdue` comes when that has to end. */
  fence(client: Pid, leftMs: number): void {
    const isNew = !this.#clients.has(client.key);
    if (isNew)
      this.#clients.set(client.key, {
        pid: client,
        isFar: pidThread(client) !== pidThread(this.#self.pid),
        untilMs: null,
      });
    this.#arm(leftMs);
    if (isNew || isLittleLeft(this.#times, leftMs) || this.#promisedUntilMs < Infinity) this.#tellSilence();
  }

  /** Of a holder for whom not all answers count, and who goes by what his thread is told of all its locks. */
  promiseAtMost(leftMs: number): void {
    this.#promisedUntilMs = Math.min(this.#promisedUntilMs, this.now() + leftMs);
  }

  /** That process has ended. */
  forgetClient({ key }: Pid): void {
    this.#clients.delete(key);
  }

  forget(one: Beating): void {
    this.#doubted.delete(one);
  }

  stop(): void {
    this.#beat?.cancel();
    this.#fence?.cancel();
  }

  onBeaten({ ticket, place, epoch, number, count, lives }: Beaten): void {
    const member = this.#members[place] ?? null;
    if (member === null || member.ticket !== ticket || epoch !== this.#pulse.config?.epoch) return;
    if (number <= member.toldAt) return;
    const hasNews = this.#takeNews(member, lives);
    if (hasNews) member.toldAt = this.#pulse.number;
    // what it has not told yet may be about any of them
    if (member.known !== count) return void (hasNews && this.#send(member, epoch, this.#pulse.beat(this.now())));
    this.#pulse.answered(place, number);
    this.#tellSilence();
  }

  /** `lives` begin with the last one that it has told, unless it has forgotten those. False: nothing has changed. */
  #takeNews(member: Voter, lives: readonly Ballot[]): boolean {
    const { last } = member;
    if (last !== null && (lives[0] === undefined || !sameBallot(lives[0], last))) {
      Object.assign(member, { known: 0, last: null });
      return true;
    }
    const news = last === null ? lives : lives.slice(1);
    if (news.length === 0) return false;
    this.#beaters.onDoubted(news, (one) => {
      this.#pulse.doubted(one, member.incarnation, this.now());
      this.#doubted.add(one);
      this.#arm(this.leftMs(one));
    });
    Object.assign(member, { known: member.known + news.length, last: news.at(-1) });
    return true;
  }

  #arm(leftMs: number): void {
    const atMs = this.now() + leftMs;
    if (leftMs === Infinity || atMs >= this.#fenceMs) return;
    this.#fence?.cancel();
    this.#fenceMs = atMs;
    this.#fence = this.#shared.env.setTimer(Math.max(0, leftMs), this.#onFence, true);
  }

  readonly #onFence = (): void => {
    this.#fence = null;
    this.#fenceMs = Infinity;
    this.noticeSleep();
    const leftMs = this.#shortestLeftMs();
    this.#arm(leftMs > 0 ? leftMs : this.#beaters.onOverdue());
  };

  /** Nobody has less. Nearly always a quorum has been heard lately, and nobody doubts. */
  #shortestLeftMs(): number {
    let leftMs = this.leftMs({ sinceMs: -Infinity, doubters: null });
    for (const one of this.#doubted) leftMs = Math.min(leftMs, this.leftMs(one));
    return leftMs;
  }

  readonly #onTime = (): void => {
    this.#beat = null;
    if (this.#beaters.size > 0) this.#onBeat();
  };

  #onBeat(): void {
    this.noticeSleep();
    this.#beat = this.#shared.env.setTimer(this.#times.beatMs, this.#onTime, true);
    const own = this.#view?.me ?? null;
    const acceptor = this.#shared.acceptor?.core ?? null;
    const config = this.#pulse.config;
    const isVouching = acceptor !== null && acceptor.active && acceptor.epoch === config?.epoch;
    this.#pulse.setOwnPlace(isVouching && own !== null ? acceptor.place : -1, this.now());
    if (config === null) return;
    const number = this.#pulse.beat(this.now());
    for (const member of this.#members) if (member?.isPresent === true) this.#send(member, config.epoch, number);
    this.#look();
  }

  #send({ to, seal, ticket, known }: Voter, epoch: number, number: number): void {
    this.#self.send(to, beatTerm({ from: this.#self.pid, seal, ticket, epoch, number, known: Math.max(0, known - 1) }));
  }

  #look(): void {
    this.#promisedUntilMs = Infinity;
    for (const one of this.#doubted) this.#beaters.onDoubtful(one);
    this.#tellSilence();
  }

  #tellSilence(): void {
    const nowMs = this.now();
    const { fenceMs } = this.#times;
    const baseMs = Math.min(this.#pulse.base(nowMs), this.#promisedUntilMs - fenceMs);
    const soonMs = nowMs + fenceMs - doubtAfterMs(this.#times);
    const silence = { nowMs, untilMs: Math.max(nowMs, baseMs + fenceMs), soonMs };
    for (const client of this.#clients.values()) {
      // a member that is a quorum by itself hears this node also when it stands still
      const isTold = silence.untilMs < soonMs || (client.isFar && baseMs < nowMs);
      const untilMs = isTold ? silence.untilMs : null;
      if (untilMs === client.untilMs && silence.untilMs >= soonMs) continue;
      client.untilMs = untilMs;
      this.#self.send(client.pid, holdTerm(ALL, { kind: 'silence', silence: isTold ? silence : null }));
    }
  }

  #memberOf({ cluster }: Config, incarnation: Member): Voter {
    const { bucket, env } = this.#shared;
    const to = tuple2(nameAtom(acceptorName(bucket)), nameAtom(incarnation.name));
    const seal = sealOf(cluster, bucket, incarnation);
    const isPresent = this.#isPresent(incarnation);
    return { to, incarnation, seal, ticket: createTicket(env), isPresent, known: 0, last: null, toldAt: 0 };
  }
}
