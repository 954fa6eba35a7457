/**
 * How a member hands its table to those that merge: as pages of one copy, which is kept while they are being asked for.
 * The first page says only what is to come; the others are bounded by entries and by bytes, so that votes do not wait
 * long behind one.
 */
import { nameAtom, TermWriter } from '../../../runtime/internal.ts';
import { isPid, isTuple, tuple, type Atom, type Env, type Pid, type TimerHandle } from '../../../runtime/index.ts';
import { PROTOCOL_VERSION } from '../../cluster/messages/system-messages.ts';
import { isId } from '../../cluster/messages/system-shape.ts';
import type { Acceptor, SealedState } from '../../paxos/acceptor.ts';
import type { Config, KeyedEntry, Snapshot } from '../../paxos/messages.ts';
import { serveSnapshot } from '../../paxos/transfer.ts';
import { assertVersion } from '../wire.ts';
import { isCount, readConfig, readFields, readIncarnation } from '../config-terms.ts';
import { readEntry } from '../entry-fields.ts';
import { shardAt, writeEntryAt, type Run } from '../memory/sealed-table.ts';
import { malformed, readAll, readBallot, roundMaxOf, writeBallot, type FieldReader } from '../fields.ts';

const SNAPSHOT_ASK: Atom = nameAtom('snapshotAsk');
const SNAPSHOT: Atom = nameAtom('snapshot');
const PAGE_ENTRIES = 500;
/** With one more entry it is mostly a single frame, which is not copied on its way. */
const PAGE_BYTES = 56 * 1024;
/** No version has begun an entry further into a page. */
const PAGE_BYTES_MAX = 1024 * 1024;
/** Between two pages, while others write: as fast as it goes, pages left them a fifth of their usual rate. */
const PAUSE_MS = 2;
const VOTING_MS = 10;
const WAITING_MAX = 256;
/** A joiner that lost its connection goes on where it was if it is back within this time. */
const KEPT_MS = 60_000;

/** A joiner wants a page of the state at the end of the epoch before `config`, which seals the receiver. */
export interface SnapshotAsk {
  readonly from: Pid;
  readonly config: Config;
  readonly page: number;
  /** A secret that this member alone is told: only a page that repeats it is taken for this member's. */
  readonly ticket: string;
}

export interface SnapshotPage extends Omit<Snapshot, 'entries'> {
  readonly runs: readonly Run[];
  /** Entries in these. */
  readonly count: number;
  /** Names the copy that the page is of: pages of different ones do not fit together. */
  readonly copy: number;
  /** Entries in all pages of the copy. */
  readonly size: number;
  readonly ticket: string;
}

interface Copy {
  readonly id: number;
  readonly state: SealedState;
  /** The entry with which each page begins, as far as they were asked for. */
  readonly starts: number[];
}

interface Served extends Copy {
  readonly to: Pid;
  usedAtMs: number;
}

/** The copies that this member serves. */
export class Snapshots {
  /** One for each member, by its name: they are large. */
  readonly #copies: Map<string, Served> = new Map();
  readonly #env: Env;
  readonly #acceptor: Acceptor;
  readonly #send: (to: Pid, page: unknown) => void;
  readonly #waiting: SnapshotAsk[] = [];
  #pause: TimerHandle | null = null;
  /** The acceptor's at the page before, and when it was last seen to have moved. */
  #clock: number;
  #movedAtMs = -Infinity;

  constructor(env: Env, acceptor: Acceptor, send: (to: Pid, page: unknown) => void) {
    this.#env = env;
    this.#acceptor = acceptor;
    this.#send = send;
    this.#clock = acceptor.clock;
  }

  /**
   * Sends the page in its turn; the first one of a new copy when the one that was asked about is gone; nothing when
   * this acceptor must not serve that configuration, or there is no such page.
   */
  onAsk(ask: SnapshotAsk): void {
    this.#waiting.push(ask);
    if (this.#pause === null || this.#waiting.length > WAITING_MAX) this.#serve();
  }

  close(): void {
    this.#pause?.cancel();
  }

  readonly #serve = (): void => {
    this.#pause?.cancel();
    this.#pause = null;
    for (let ask = this.#waiting.shift(); ask !== undefined; ask = this.#waiting.shift()) {
      const term = this.#answer(ask);
      if (term !== null) this.#send(ask.from, term);
      if (ask.page === 0 || !this.#isVoting()) continue;
      this.#pause = this.#env.setTimer(PAUSE_MS, this.#serve, true);
      return;
    }
  };

  #isVoting(): boolean {
    const nowMs = this.#env.now();
    if (this.#acceptor.clock !== this.#clock) [this.#clock, this.#movedAtMs] = [this.#acceptor.clock, nowMs];
    return nowMs - this.#movedAtMs < VOTING_MS;
  }

  #answer({ from, config, page, ticket }: SnapshotAsk): unknown {
    const acceptor = this.#acceptor;
    if (acceptor.epoch !== config.epoch || acceptor.config?.members.some(({ name }) => name === from.node) !== true)
      return null;
    const last = this.#copies.get(from.node);
    const known = last?.to.equals(from) === true && last.state.epoch === config.epoch ? last : undefined;
    const copy = known ?? this.#copy(config, from);
    if (copy === null) return null;
    this.#copies.set(from.node, copy);
    copy.usedAtMs = this.#env.now();
    return pageTerm(acceptor, copy, { page: known === undefined ? 0 : page, ticket });
  }

  dropOld(): void {
    const nowMs = this.#env.now();
    for (const [at, { usedAtMs }] of this.#copies) if (nowMs - usedAtMs > KEPT_MS) this.#copies.delete(at);
  }

  #copy(config: Config, to: Pid): Served | null {
    const state = serveSnapshot(this.#acceptor, config);
    if (state === null) return null;
    return { id: Math.floor(this.#env.random() * 2 ** 53), state, starts: [0, 0], to, usedAtMs: 0 };
  }
}

/** One that grew anew for each page would have the garbage collector go through the whole heap ten times a second. */
const pages: TermWriter = new TermWriter(256);

/** Null when there is no such page, or nobody has asked for the one before. */
export function pageTerm(
  { me }: Pick<Acceptor, 'me'>,
  { id, state, starts }: Copy,
  { page, ticket }: Pick<SnapshotAsk, 'page' | 'ticket'>,
  entriesMax: number = PAGE_ENTRIES,
): unknown {
  const start = starts[page];
  const size = state.entries.length;
  if (start === undefined || (page > 0 && start >= size)) return null;
  const { floor, epoch, clock } = state;
  let end = start;
  pages.position = 0;
  writeBallot(pages, floor);
  const last = page === 0 ? start : Math.min(size, start + entriesMax);
  // at least one, however large
  for (; end < last && pages.position < PAGE_BYTES; end++) writeEntryAt(pages, state.entries, end);
  starts[page + 1] ??= end;
  const head = { from: me, epoch, clock, page, last: end >= size, copy: id, size, count: end - start, ticket };
  return tuple(PROTOCOL_VERSION, SNAPSHOT, head, pages.copy());
}

export function snapshotAskTerm({ from, config, page, ticket }: SnapshotAsk): unknown {
  return tuple(PROTOCOL_VERSION, SNAPSHOT_ASK, from, { config, page, ticket });
}

/** Null for another message. Throws `bad_frame`. */
export function readSnapshotAsk(term: unknown): SnapshotAsk | null {
  if (!isTuple(term) || term.length !== 4 || term[1] !== SNAPSHOT_ASK) return null;
  assertVersion(term[0]);
  const from = term[2];
  const { config, page, ticket } = readFields(term[3], ['config', 'page', 'ticket'], 'what is asked for of a snapshot');
  if (!isPid(from)) throw malformed('who asks for a snapshot');
  if (!isCount(page)) throw malformed('the page of a snapshot');
  return { from, config: readConfig(config), page, ticket: readTicket(ticket) };
}

function readTicket(ticket: unknown): string {
  if (!isId(ticket)) throw malformed('the ticket of a snapshot');
  return ticket as string;
}

type Judge = (one: KeyedEntry) => void;

const SNAPSHOT_FIELDS = ['from', 'epoch', 'clock', 'page', 'last', 'copy', 'size', 'count', 'ticket'];

/** As above; `clock` is the receiver's. `judge` sees each entry, without its value. */
export function readSnapshot(term: unknown, clock: number, judge?: Judge): SnapshotPage | null {
  if (!isTuple(term) || term.length !== 4 || term[1] !== SNAPSHOT) return null;
  assertVersion(term[0]);
  const roundMax = roundMaxOf(clock);
  const head = readFields(term[2], SNAPSHOT_FIELDS, 'a snapshot');
  const { epoch, clock: theirs, page, last, copy, size } = head;
  if (!isCount(epoch) || !isCount(page) || !isCount(copy) || !isCount(size) || typeof last !== 'boolean')
    throw malformed('the head of a snapshot');
  if (!isCount(theirs) || theirs > roundMax) throw malformed('the clock of a snapshot');
  const { floor, runs, count } = readAll(term[3], (reader) => readPage(reader, judge), roundMax);
  if (count !== head['count']) throw malformed('the entries of a snapshot');
  const from = readIncarnation(head['from']);
  const ticket = readTicket(head['ticket']);
  return { kind: 'snapshot', from, epoch, floor, clock: theirs, runs, count, page, last, copy, size, ticket };
}

/** Its entries stay the bytes that they are. */
function readPage(reader: FieldReader, judge?: Judge): Pick<SnapshotPage, 'floor' | 'runs' | 'count'> {
  const floor = readBallot(reader);
  const starts: (readonly [shard: number, start: number])[] = [];
  let count = 0;
  for (reader.skimsValues = true; !reader.isAtEnd; count++) {
    if (count === PAGE_ENTRIES || reader.position >= PAGE_BYTES_MAX) throw malformed('a page of too many entries');
    const start = reader.position;
    const one = readEntry(reader);
    judge?.(one);
    const shard = shardAt(one[0]);
    if (shard !== starts.at(-1)?.[0]) starts.push([shard, start]);
  }
  const runs = starts.map(([shard, start], i) => ({ shard, bytes: reader.bytes.subarray(start, starts[i + 1]?.[1]) }));
  return { floor, runs, count };
}
