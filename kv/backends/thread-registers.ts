/**
 * The registers of a node from any of its threads, in every mode. They are the keys of a bucket, so they take the same
 * paths to the system thread as `kv` does: packed requests to the proposer, its pages, and the feed of the learner.
 */
import { Exit, type Self } from '../../runtime/index.ts';
import { innerOf, placeholderPid, refuseNextTurn, type Scheduler } from '../../runtime/internal.ts';
import { isBucketRunning, runOnProposerThread } from '../bucket/client.ts';
import { isExternal, requestBackendPage, requestInsertStatement, type Insertion } from '../bucket/external.ts';
import { ackTerm, isLearnedTerm, readLearned } from '../bucket/learner/feed-messages.ts';
import { Subscription, type WatchPlan } from '../bucket/learner/subscription.ts';
import { listPage } from '../bucket/list-keys.ts';
import { TIMEOUT_MS_DEFAULT } from '../bucket/operations/kv-options.ts';
import { failureOf, isDone, type Done } from '../bucket/operations/results.ts';
import type { OperationRequest, Settled } from '../bucket/requests.ts';
import { asStoreError, noQuorum, stopped, unknownOutcome, type StoreError } from '../errors.ts';
import { KeyMap } from '../key-map.ts';
import type { KeyRange } from '../order.ts';
import { selectsOf, type Selector } from '../selector.ts';
import { STOPPING } from '../servers/casts.ts';
import { sleepInProcess } from '../servers/processes.ts';
import { readPage, stateOfCell } from './cells.ts';
import { ChangeLoop } from './change-loop.ts';
import {
  MISSING,
  type BackendOptions,
  type ChangeOptions,
  type HintListener,
  type Page,
  type PageOptions,
  type RegisterChange,
  type RegisterKey,
  type Registers,
  type RegisterState,
  type Swapped,
} from './registers.ts';

const RESUBSCRIBE_MS = 100;
/** How often a subscription checks that its learner still votes. */
const CHECK_MS = 2000;
/** The number of hints that may be in flight. The learner drops further hints and reports a gap. */
const HINTS_MAX = 10_000;

export class ThreadRegisters implements Registers {
  protected readonly at: Scheduler;
  protected readonly bucket: string;
  readonly #absentError: () => StoreError;
  readonly #loop: ChangeLoop;
  #insertion: Insertion | null = null;

  /** Operations reject with `absentError` if the bucket does not run. */
  constructor(at: Scheduler, bucket: string, absentError: () => StoreError) {
    this.at = at;
    this.bucket = bucket;
    this.#absentError = absentError;
    this.#loop = new ChangeLoop(at.env, this);
  }

  async read(key: RegisterKey, { timeoutMs = TIMEOUT_MS_DEFAULT }: BackendOptions = {}): Promise<RegisterState> {
    const done = await this.#run({ kind: 'get', key, timeoutMs });
    return done.kind === 'ok' ? stateOfCell(done.cell) : MISSING;
  }

  async swap(key: RegisterKey, version: number, bytes: string | null, options: BackendOptions = {}): Promise<Swapped> {
    const { timeoutMs = TIMEOUT_MS_DEFAULT } = options;
    const done = await this.#run({ kind: 'swap', key, version, value: bytes, timeoutMs });
    if (done.kind === 'ok' && done.result === 0) return { isWritten: false, current: stateOfCell(done.cell) };
    return { isWritten: true, current: { bytes, version: done.result as number } };
  }

  change(key: RegisterKey, change: RegisterChange, options?: ChangeOptions): Promise<Swapped> {
    return this.#loop.change(key, change, options);
  }

  async page(range: KeyRange, limit: number, options: PageOptions = {}): Promise<Page> {
    const { at, bucket } = this;
    const { valueBytes = Infinity, isReverse } = options;
    const directed = { ...range, isReverse };
    const hasValues = isExternal(at);
    const page = await (hasValues
      ? requestBackendPage(at, bucket, directed, limit, valueBytes)
      : listPage(at, bucket, directed, limit, {}, Math.max(1, valueBytes)));
    if (page === null) return this.refuse();
    const live = page.cells.filter(([, cell]) => cell.live);
    if (hasValues) {
      const registers = live.map(([key, cell]) => ({ ...stateOfCell(cell), key, bytes: cell.value as string }));
      return { registers, rest: page.rest };
    }
    // A register that the voters have listed with the start of its value needs no read.
    const heads = new KeyMap<RegisterState>();
    for (const [key, cell] of live) if (cell.value !== null) heads.set(key, stateOfCell(cell));
    const read: Registers['read'] = async (key, limits) => heads.get(key) ?? this.read(key, limits);
    return readPage({ read }, { keys: live.map(([key]) => key), rest: page.rest }, range, options);
  }

  onChange(selector: Selector, listener: HintListener): () => void {
    const { at, bucket } = this;
    const plan = { bucket, selector, eventsMax: HINTS_MAX };
    let isSubscribed = true;
    const pid = at.spawn((self) => followLearner(self, plan, (hint) => isSubscribed && listener(hint)));
    return () => {
      isSubscribed = false;
      at.exit(placeholderPid(at), pid, Exit.kill);
    };
  }

  /** Lets `insertStatement` answer. It does nothing in the modes without a backend. */
  async loadInsertStatement(): Promise<void> {
    if (isExternal(this.at)) this.#insertion ??= await requestInsertStatement(this.at, this.bucket);
  }

  /** See `Backend.insertStatement`. It is null in the other modes. @throws `no_quorum` until it has been loaded */
  insertStatement(): string | null {
    if (this.#insertion !== null || !isExternal(this.at)) return this.#insertion?.sql ?? null;
    this.loadInsertStatement().catch(asStoreError);
    throw noQuorum(this.bucket);
  }

  timeoutError(): StoreError {
    return noQuorum(this.bucket);
  }

  /** Rejects an operation that has not started. */
  protected refuse(): Promise<never> {
    const { at, bucket } = this;
    // While a node stops, the other processes of a bucket outlive its proposer.
    const isTemporary = isBucketRunning(at, bucket) && at.whereis(STOPPING) === undefined;
    return refuseNextTurn(at.env, isTemporary ? noQuorum(bucket) : this.#absentError());
  }

  async #run(request: OperationRequest): Promise<Done> {
    const { at, bucket } = this;
    const settled = await new Promise<Settled>((settle) => runOnProposerThread(at, bucket, request, false, settle));
    if (settled.kind === 'ended') return this.refuse();
    if (settled.kind === 'lost')
      throw isBucketRunning(at, bucket) ? unknownOutcome(bucket) : stopped(bucket, 'unknown');
    if (isDone(settled)) return settled;
    throw failureOf(settled, bucket);
  }
}

/** Turns the feed of a voting member's learner into hints. Each new subscription begins with a gap. */
async function followLearner(self: Self, plan: WatchPlan, listener: HintListener): Promise<never> {
  const subscription = new Subscription(innerOf(self).scheduler, self, plan);
  const selects = selectsOf(plan.selector);
  innerOf(self).duty = 'service';
  for (; ; await sleepInProcess(self, RESUBSCRIBE_MS)) {
    if (!(await subscription.renew().catch(() => false))) continue;
    listener(null);
    for (;;) {
      const message = await self.receive({ timeoutMs: CHECK_MS, otherwise: null });
      if (message === null ? (await subscription.checkSource()) === 'lost' : subscription.source?.isEnd(message)) break;
      const { source } = subscription;
      if (!isLearnedTerm(message) || source?.id !== message[1]) continue;
      const { list, count } = readLearned(message[2], selects);
      self.send(source.to, ackTerm(self.pid, source.id, count));
      for (const fed of list) {
        if (fed.kind === 'gap') listener(null);
        else if (fed.cell !== null) listener({ key: fed.key, ...stateOfCell(fed.cell) });
      }
    }
    listener(null);
  }
}
