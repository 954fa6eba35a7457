/**
 * The process behind one watch: it is fed by the learner of this node, or of a member when this node's acceptor does
 * not vote, and looks itself at what is there: at first, after every gap, and slowly all the time, since a hint that
 * something was chosen may be lost.
 *
 * Order matters: first it is fed, then it looks, so that nothing falls between the two. Where it hears the same twice
 * its tracks tell.
 */
import { refuseNextTurn } from '../../runtime/env.ts';
import { hasCode } from '../../runtime/errors.ts';
import { isDown } from '../../runtime/process/message.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { RemoteName, Self } from '../../runtime/process/self.ts';
import { nameAtom } from '../../runtime/term/atom.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import type { Ref } from '../../runtime/term/ref.ts';
import { isTuple, tuple2 } from '../../runtime/term/tuple.ts';
import { CallError } from '../../supervisors/index.ts';
import { isBucketHere } from '../bucket/client.ts';
import { collectCells, isUnchanged } from '../bucket/collect-keys.ts';
import { isLearnedTerm, readLearned, takenTerm } from '../bucket/learner/feed-terms.ts';
import type { Fed, GapReason } from '../bucket/learner/learner.ts';
import { LearnerServer, type Feeding } from '../bucket/learner/learner-server.ts';
import { partitionOf } from '../cluster/partitions.ts';
import { ProposerServer } from '../bucket/proposer/proposer-server.ts';
import { layoutOf } from '../bucket/routes.ts';
import type { Selector } from '../bucket/selector.ts';
import { learnerName, proposerName } from '../cluster/messages/view.ts';
import { aborted, noBucket, StoreError } from '../errors.ts';
import { guard } from '../server/gate.ts';
import { KeyMap } from '../key-map.ts';
import { decodeKey, decodeValue } from '../key.ts';
import { tokenOf } from '../paxos/ballot.ts';
import { newestChange } from '../paxos/change.ts';
import type { Ballot, Cell, Key } from '../paxos/messages.ts';
import { sameIncarnation } from '../paxos/quorum.ts';
import { plain } from '../operations/results.ts';
import { pause, runRequest } from '../operations/run-request.ts';
import type { EventQueue } from './event-queue.ts';
import { lookInTurn } from '../bucket/looks.ts';
import { Tracks, type Told } from './tracks.ts';

/** How late a change is told whose hint was lost, at most, while there is a quorum. */
const LOOK_MS = 5000;
/** Without a member to be fed by. */
const LOOK_ALONE_MS = 500;
/** Looking at all keys with a prefix may take its time, but not the machine's. */
const LOOK_PAUSES = 20;
const LOOK_GROWS_MS = 10;
/** How long the feed has to bring what a look has seen before it. */
const OVERTAKEN_MS = 250;
/** So many looks in a row are left out for a feed that has more to bring. */
const PUT_OFF_MAX = 3;
const TOGETHER_MS = 1000;
const AGAIN_MS = 20;
const CALL_MS = 1000;
const READS_AT_ONCE = 8;
/** Such a value is not read only to see that it is the same. */
const LARGE_BYTES = 16 * 1024;

export type WatchEvent<T = unknown> =
  /** The key has this value. `token` grows with every change of the key, also after it was gone. */
  | { readonly kind: 'value'; readonly key: unknown; readonly value: T; readonly token: string }
  /** A lifetime of the key ended, or it was deleted. */
  | { readonly kind: 'erased'; readonly key: unknown }
  /**
   * Something may have been missed, of this key, or of any (without `key`). What is there now and was not told follows.
   */
  | { readonly kind: 'gap'; readonly reason: GapReason; readonly key?: unknown };

export interface WatchPlan {
  readonly bucket: string;
  readonly selector: Selector;
  /** How many events, and how many entries of a feed, may wait. */
  readonly eventsMax: number;
}

interface Feeder {
  readonly id: number;
  readonly partition: number;
  readonly to: Pid | RemoteName;
  readonly monitor: Ref;
  readonly isEnd: (message: unknown) => boolean;
}

/** Of a look: the watch begins, something was missed, or it is just time for one. */
type Why = 'first' | 'gap' | 'calm';

const asCell = plain((outcome) => (outcome.kind === 'ok' ? outcome.cell : null));

const TIME: unique symbol = Symbol('time');

export class Watcher {
  readonly #at: Scheduler;
  readonly #self: Self;
  readonly #plan: WatchPlan;
  readonly #queue: EventQueue<WatchEvent>;
  readonly #tracks: Tracks = new Tracks();
  /** Other nodes, which were members then. */
  readonly #asked: Set<string> = new Set();
  /** Keys at which a look has overtaken the feed, which has said nothing of them since. */
  readonly #overtaken: Map<Key, true> = new KeyMap();
  #feeders: Feeder[] = [];
  #ids = 0;
  /** No member feeds it. */
  #isAlone = false;
  #lookMs = LOOK_MS;
  /** What a look is reckoned to take. */
  #tookMs = 0;
  /** The change that was told last, if its value is large. */
  #large: Ballot | null = null;

  constructor(at: Scheduler, self: Self, plan: WatchPlan, queue: EventQueue<WatchEvent>) {
    this.#at = at;
    this.#self = self;
    this.#plan = plan;
    this.#queue = queue;
    // fed by learners and answered by them, here and elsewhere
    guard(self, 'a watcher', {
      messages: (message, from) =>
        from !== null &&
        this.#asked.has(from) &&
        (isLearnedTerm(message) || (isTuple(message) && message.length === 2)),
    });
  }

  /** Resolves when the bucket was stopped on this node. Rejects with `no_bucket` when it does not run here. */
  async run(): Promise<void> {
    await this.#subscribe();
    try {
      await this.#look('first');
      for (;;) {
        await this.#follow();
        await this.#subscribe();
        await this.#gap('restarted');
      }
    } catch (error) {
      if (!hasCode(error, 'no_bucket') && !hasCode(error, 'stopped')) throw error;
    }
  }

  /** Takes what is fed, and looks now and then, until a feeder is lost. */
  async #follow(): Promise<void> {
    const { env } = this.#at;
    let lookAtMs = this.#nextLookMs();
    let againAtMs = 0;
    let putOff = 0;
    for (;;) {
      const isOvertaken = this.#overtaken.size > 0;
      const message: unknown = await this.#self.receive({
        timeoutMs: Math.max(0, (isOvertaken ? againAtMs : lookAtMs) - env.now()),
        otherwise: TIME,
      });
      if (isLearnedTerm(message)) await this.#take(message[1], message[2]);
      else if (message === TIME && isOvertaken) await this.#lookAt([...this.#overtaken.keys()], 'gap');
      else if (message === TIME) {
        const feeds = await this.#askFeeders();
        if (feeds === 'lost') return;
        putOff = feeds === 'busy' && putOff < PUT_OFF_MAX ? putOff + 1 : 0;
        if (putOff === 0 && !(await this.#isUnchanged())) await this.#look('calm');
        lookAtMs = this.#nextLookMs();
        againAtMs = env.now() + OVERTAKEN_MS;
      } else if (this.#feeders.some(({ isEnd }) => isEnd(message))) return;
    }
  }

  async #isUnchanged(): Promise<boolean> {
    const { bucket, selector } = this.#plan;
    const [feeder] = this.#feeders;
    if (this.#large === null || selector.kind !== 'key' || feeder === undefined || this.#isAlone) return false;
    return isUnchanged(this.#at, bucket, feeder.partition, selector.key, this.#large);
  }

  /** Watches of prefixes look at the same moments: members go through their table once for all who ask together. */
  #nextLookMs(): number {
    const atMs = this.#at.env.now() + this.#lookMs;
    return this.#plan.selector.kind === 'key' || this.#isAlone ? atMs : atMs - (atMs % TOGETHER_MS);
  }

  async #take(id: number, bytes: unknown): Promise<void> {
    const feeder = this.#feeders.find((one) => one.id === id);
    if (feeder === undefined) return;
    let gap: GapReason | null = null;
    const all = readOrGap(bytes);
    for (const fed of all) {
      if (fed.kind === 'gap') gap = fed.reason;
      else await this.#hear(fed.key, fed.cell);
    }
    this.#self.send(feeder.to, takenTerm(this.#self.pid, id, all.length));
    if (gap !== null) await this.#gap(gap);
  }

  async #hear(key: Key, cell: Cell | null): Promise<void> {
    // what was forgotten may be a life before the one that a read has found
    if (cell === null && this.#tracks.skips(key, null)) return this.#lookAt([key], 'gap');
    this.#overtaken.delete(key);
    await this.#tell(key, this.#tracks.take(key, cell));
    if (cell === null && this.#plan.selector.kind === 'prefix') this.#tracks.drop(key);
  }

  async #gap(reason: GapReason): Promise<void> {
    const { selector } = this.#plan;
    const key = selector.kind === 'key' ? { key: decodeKey(selector.key) } : {};
    await this.#queue.push({ kind: 'gap', reason, ...key });
    this.#tracks.open();
    await this.#look('gap');
    this.#tracks.close();
  }

  async #tell(key: Key, told: readonly Told[]): Promise<void> {
    for (const one of told) {
      const bytes = one.kind === 'value' ? String(one.cell.value).length : 0;
      this.#large = one.kind === 'value' && bytes >= LARGE_BYTES ? newestChange(one.cell) : null;
      switch (one.kind) {
        case 'value': {
          const token = tokenOf(newestChange(one.cell));
          await this.#queue.push(
            { kind: 'value', key: decodeKey(key), value: decodeValue(one.cell.value), token },
            bytes,
          );
          break;
        }
        case 'erased':
          await this.#queue.push({ kind: 'erased', key: decodeKey(key) });
          break;
        case 'gap':
          await this.#queue.push({ kind: 'gap', reason: one.reason, key: decodeKey(key) });
          break;
      }
    }
  }

  /** Tells what is there and was not told. */
  async #look(why: Why): Promise<void> {
    const { selector } = this.#plan;
    const { env } = this.#at;
    const startedMs = env.now();
    await this.#lookAt(selector.kind === 'key' ? [selector.key] : await this.#news(why === 'calm'), why);
    const least = this.#isAlone ? LOOK_ALONE_MS : LOOK_MS;
    // looks that were long all of a sudden have waited, for a quorum or for the reader
    this.#tookMs = Math.min(env.now() - startedMs, 2 * this.#tookMs + LOOK_GROWS_MS);
    this.#lookMs = Math.max(least * (0.8 + 0.4 * env.random()), LOOK_PAUSES * this.#tookMs);
  }

  async #lookAt(keys: readonly Key[], why: Why): Promise<void> {
    for (let i = 0; i < keys.length; i += READS_AT_ONCE) {
      const some = keys.slice(i, i + READS_AT_ONCE);
      const cells = await Promise.all(some.map((key) => this.#read(key)));
      for (const [j, key] of some.entries()) {
        const cell = cells[j] ?? null;
        this.#overtaken.delete(key);
        if (why === 'calm' && !this.#isAlone && this.#tracks.skips(key, cell)) this.#overtaken.set(key, true);
        else await this.#tell(key, this.#tracks[why === 'first' ? 'first' : 'read'](key, cell));
      }
    }
  }

  async #read(key: Key): Promise<Cell | null> {
    const { bucket } = this.#plan;
    const request = { kind: 'get', key, timeoutMs: Infinity } as const;
    const options = { noQuorum: 'retry', signal: this.#self.signal } as const;
    return runRequest(bucket, request, options, asCell);
  }

  /** The keys of the prefix at which something is to be seen. */
  async #news(isCalm: boolean): Promise<Key[]> {
    const { bucket, selector } = this.#plan;
    for (;;) {
      // a line before that for each part, so that other listings have only so many watches before them
      const cells = await lookInTurn(this.#at, `watches of ${bucket}`, () =>
        collectCells(this.#at, bucket, selector, { signal: this.#self.signal, stallsMsMax: Infinity }),
      );
      if (cells !== null) return this.#tracks.news(cells, isCalm);
      if (!isBucketHere(this.#at, bucket)) return refuseNextTurn(this.#at.env, noBucket(bucket));
      await this.#pause(10 * AGAIN_MS);
    }
  }

  /** Throws `aborted` when the watch has ended: what it asks through helpers would go on without it. */
  async #pause(ms: number): Promise<void> {
    const { signal } = this.#self;
    if (!signal.aborted) await pause(this.#at.env, ms, signal);
    if (signal.aborted) throw aborted('not-applied');
  }

  async #subscribe(): Promise<void> {
    for (let tries = 1; !(await this.#findFeeders()); tries++) await this.#pause(AGAIN_MS * Math.min(tries, 10));
  }

  /** One for every partition that may have a watched key. False: some are missing. */
  async #findFeeders(): Promise<boolean> {
    const { bucket, selector } = this.#plan;
    for (const { monitor } of this.#feeders) this.#self.demonitor(monitor, { flush: true });
    this.#feeders = [];
    if (!isBucketHere(this.#at, bucket)) return refuseNextTurn(this.#at.env, noBucket(bucket));
    const layout = await layoutOf(this.#at, bucket);
    if (layout === null) return false;
    const { partitions, isForeign = false } = layout;
    // nobody there says what was chosen
    this.#isAlone = isForeign;
    if (isForeign) return true;
    const all = selector.kind === 'key' ? [partitionOf(selector.key, partitions)] : [...Array(partitions).keys()];
    const found: (Feeder | null)[] = [];
    for (const partition of all) found.push(await this.#feederOf(partition));
    this.#feeders = found.filter((feeder) => feeder !== null);
    return this.#feeders.length === all.length;
  }

  /** This node's learner if its acceptor votes, else that of a member; this node's all the same when there is none. */
  async #feederOf(partition: number): Promise<Feeder | null> {
    const { bucket } = this.#plan;
    const name = nameAtom(learnerName(bucket, partition));
    const own = this.#self.whereis(name);
    if (own === undefined) return null;
    if (await this.#isActive(own)) return this.#watchAt(own, partition);
    const member = await this.#activeMember(partition);
    if (member === null) this.#isAlone = true;
    return this.#watchAt(member ?? own, partition);
  }

  async #activeMember(partition: number): Promise<RemoteName | null> {
    const name = nameAtom(learnerName(this.#plan.bucket, partition));
    for (const node of await this.#members(partition)) {
      this.#asked.add(node);
      const there = tuple2(name, nameAtom(node));
      if (await this.#isActive(there)) return there;
    }
    return null;
  }

  async #watchAt(to: Pid | RemoteName, partition: number): Promise<Feeder | null> {
    const { selector, eventsMax } = this.#plan;
    const id = ++this.#ids;
    const monitor = this.#self.monitor(to);
    const { pid } = this.#self;
    const request = { kind: 'watch', pid, id, selector, entriesMax: eventsMax } as const;
    const answer = await orNull(LearnerServer.call(to, request, { self: this.#self, timeoutMs: CALL_MS }));
    if (answer !== null) return { id, partition, to, monitor, isEnd: isDown(monitor) };
    this.#self.demonitor(monitor, { flush: true });
    return null;
  }

  #feedingOf(to: Pid | RemoteName): Promise<Feeding | null> {
    return orNull(LearnerServer.call(to, { kind: 'feeding' }, { self: this.#self, timeoutMs: CALL_MS }));
  }

  async #isActive(to: Pid | RemoteName): Promise<boolean> {
    return (await this.#feedingOf(to))?.isActive === true;
  }

  /** Do all feeders still hear of what is chosen? Alone it looks for one that does. `busy`: a look would overtake. */
  async #askFeeders(): Promise<'calm' | 'busy' | 'lost'> {
    let isBusy = false;
    for (const { to, partition } of this.#feeders) {
      const feeding = await this.#feedingOf(to);
      isBusy ||= feeding?.hasMore === true;
      if (feeding?.isActive === true) continue;
      // a member that is connected may not vote yet: asking it anew each time would tell a gap each time
      if (!this.#isAlone || (await this.#activeMember(partition)) !== null) return 'lost';
    }
    return isBusy ? 'busy' : 'calm';
  }

  /** The other members that are connected, in any order. */
  async #members(partition: number): Promise<string[]> {
    const proposer = nameAtom(proposerName(this.#plan.bucket, partition));
    const view = await orNull(ProposerServer.call(proposer, { kind: 'view' }, { self: this.#self }));
    const members = view?.configs.at(-1)?.members ?? [];
    const present = members.filter((m) => view?.present.some((p) => sameIncarnation(p, m)) === true);
    const names = present.map(({ name }) => name).filter((name) => name !== this.#self.node);
    const from = Math.floor(this.#at.env.random() * names.length);
    return [...names.slice(from), ...names.slice(0, from)];
  }
}

/** What cannot be read was lost. */
function readOrGap(bytes: unknown): Fed[] {
  try {
    return readLearned(bytes);
  } catch (error) {
    if (!hasCode(error, 'bad_frame')) throw error;
    return [{ kind: 'gap', reason: 'missed' }];
  }
}

async function orNull<T>(call: Promise<T>): Promise<T | null> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof CallError) return null;
    throw error;
  }
}

/** What ends a watch, as its reader gets it. */
export function endOfWatch(error: unknown): Error | null {
  if (error instanceof StoreError && error.code === 'aborted') return null;
  return error instanceof Error ? error : new StoreError('unknown', 'not-applied', String(error));
}
