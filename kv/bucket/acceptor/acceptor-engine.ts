/**
 * Runs the pure acceptor of kv/paxos: passes requests to it and applies its effects. The proposer on the same thread
 * calls the engine directly. Requests from other nodes arrive in batches and are answered in batches.
 *
 * Invariants:
 * - With disk storage, a reply is sent only after the log has been synced (PROTOCOL.md, 3.5).
 * - An engine serves one revision of one table, and holds nothing that the next engine cannot rebuild from the table.
 */
import type { Self } from '../../../runtime/index.ts';
import { reasonOf } from '../../../runtime/internal.ts';
import { stepAcceptor, type AcceptorEffect } from '../../paxos/acceptor.ts';
import { withdrawObservations } from '../../paxos/lifetimes.ts';
import type { Ballot, Config, Key, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import { TimeSlicer } from '../../servers/time-slicing.ts';
import { assertStorable } from '../../storage/storable.ts';
import type { Storage } from '../../storage/storage.ts';
import type { StoredAcceptor, Table } from '../../storage/table.ts';
import type { LocalAcceptor, Needs } from '../context.ts';
import { replyTerm, recipientIdOf, type RequestBatch } from '../wire.ts';
import { catchUp } from './catch-up.ts';
import { LifetimeWatch } from './lifetime-watch.ts';
import { Replies } from './replies.ts';
import { Reservations } from './reservations.ts';
import { Maintenance } from './maintenance.ts';

const EFFECTS_BEFORE_RESET = 64;

type Shared = Needs<'bucket' | 'env' | 'sweepTimes' | 'proposer' | 'learner'>;

export class AcceptorEngine implements LocalAcceptor {
  readonly core: StoredAcceptor;
  readonly maintenance: Maintenance;
  readonly #shared: Shared;
  readonly #self: Self;
  readonly #storage: Storage;
  readonly #table: Table;
  readonly #revision: number;
  readonly #closed: AbortController = new AbortController();
  readonly #lifetimes: LifetimeWatch;
  readonly #reservations: Reservations;
  readonly #slicer: TimeSlicer;
  readonly #effects: AcceptorEffect[] = [];
  /** The number of effects already applied. The array is emptied only occasionally, because V8 then reallocates it. */
  #appliedCount = 0;
  /** Requests are answered only if they carry this id (see wire.ts). */
  readonly #recipientId: number;
  /** Other members may have accepted values that this one has missed. */
  #isBehind = true;
  #catchUpCount = 0;
  #localReply: RegisterReply | null = null;
  readonly #replies: Replies = new Replies();
  readonly #keepReply = (reply: RegisterReply): void => void (this.#localReply = reply);

  /** The table must be active. */
  constructor(shared: Shared, self: Self, storage: Storage, table: Table) {
    const core = (this.core = table.acceptor);
    this.#shared = shared;
    this.#self = self;
    this.#storage = storage;
    this.#table = table;
    this.#revision = table.revision;
    this.#recipientId = recipientIdOf((core.config as Config).cluster, shared.bucket, core.me);
    this.#slicer = new TimeSlicer(shared.env, this.#closed.signal, this.#applyPendingEffects);
    const access = { core, effects: this.#effects, slicer: this.#slicer, applyEffects: this.#applyPendingEffects };
    this.maintenance = new Maintenance(shared, storage, core);
    this.#lifetimes = new LifetimeWatch(shared.env, self, access, this.maintenance);
    this.#reservations = new Reservations(shared.env, core);
    withdrawObservations(core);
    this.#watchAll();
    this.#applyPendingEffects();
    shared.learner?.gap('restarted');
  }

  /** Aborts when the engine is closed. */
  get signal(): AbortSignal {
    return this.#closed.signal;
  }

  /** False once the table has changed its role. The engine no longer votes then, and must be replaced. */
  get isCurrent(): boolean {
    return this.#table.revision === this.#revision;
  }

  /**
   * Handles a request from the proposer on this thread. Returns null if the request has no reply, or if the reply is
   * delivered later, after the sync. An error terminates the acceptor's process and is not thrown to the caller.
   */
  handleLocal(message: RegisterRequest): RegisterReply | null {
    if (!this.isCurrent) return inactiveReply(message, this.core.memberIndex);
    this.#localReply = null;
    try {
      this.#step(message, this.#keepReply);
    } catch (error) {
      if (!this.#self.signal.aborted) this.#self.exit(this.#self.pid, reasonOf(error));
      return null;
    }
    const reply = this.#localReply as RegisterReply | null;
    if (reply === null || !this.#storage.isDurable) return reply;
    this.#whenSynced(() => this.#shared.proposer?.onReply(reply));
    return null;
  }

  /** Whether the batch is addressed to this member, and this engine still votes. */
  accepts({ recipientId }: { readonly recipientId: number }): boolean {
    return recipientId === this.#recipientId && this.isCurrent;
  }

  /** Answers a batch. If the replies fill a message, it stops and returns the unanswered rest of the batch. */
  onRequests(batch: RequestBatch): RequestBatch | undefined {
    const take = (message: RegisterRequest): void => {
      assertStorable(message, this.core.keys);
      this.#step(message, this.#replies.push);
      this.#shared.proposer?.onPeerRequest(message);
    };
    return this.#replies.answer(batch, take, (bytes) => {
      const { memberIndex, epoch, clock } = this.core;
      const term = replyTerm(batch.nonce, memberIndex, epoch, clock, bytes);
      this.#whenSynced(() => this.#self.send(batch.from, term));
    });
  }

  /** Starts to build the table's index in the background, unless that is done. Returns whether the index is ready. */
  ensureIndex(): boolean {
    const { keys } = this.core;
    if (!keys.isIndexed) this.#slicer.sweep(keys, keys.buildIndex(), () => undefined);
    return keys.isIndexed;
  }

  /** Records that requests were dropped, so that a later sweep fetches their values from other members. */
  noteDropped(): void {
    this.#isBehind = true;
  }

  /** Runs periodically, and repeats the background work whose messages may have been lost. */
  sweep(): void {
    this.#lifetimes.sweep(this.#shared.proposer?.core.connected ?? 0);
    this.#applyPendingEffects();
    this.maintenance.sweep();
    this.#reservations.sweep();
    if (this.#isBehind && !this.#storage.isOverloaded) this.#catchUp();
  }

  /** Handles a DOWN or nodedown message about a process or node that keys are bound to. */
  onSignal(message: unknown): void {
    if (this.#lifetimes.onMessage(message)) this.#applyPendingEffects();
  }

  close(): void {
    this.#closed.abort();
    this.#lifetimes.close();
    this.maintenance.close();
  }

  #catchUp(): void {
    this.#isBehind = false;
    const generation = ++this.#catchUpCount;
    const isCanceled = (): boolean => this.signal.aborted || this.#isBehind || generation !== this.#catchUpCount;
    const fetch = (key: Key, acceptedAt: Ballot): void => this.maintenance.fetchLater(key, acceptedAt);
    this.#self.spawn(catchUp(this.#shared.bucket, { acceptor: this.core, isCanceled, fetch }));
  }

  #whenSynced(callback: () => void): void {
    this.#storage.whenSynced(() => void (this.#self.signal.aborted || callback()));
  }

  #step(message: RegisterRequest, reply: (message: RegisterReply) => void): void {
    // The disk cannot keep up, or a snapshot is being taken. To the proposer this looks like a lost message.
    if (!this.#storage.isAccepting && (message.kind === 'prepare' || message.kind === 'accept'))
      return this.noteDropped();
    const refusal = this.#reservations.refusalOf(message);
    if (refusal !== null) return reply(refusal);
    const { learner } = this.#shared;
    if (learner?.isWatched === true) learner.onProposed(message);
    if (message.kind === 'prepare') this.#lifetimes.onPrepare(message.key);
    try {
      stepAcceptor(this.core, message, this.#effects);
      this.#reservations.onHandled(message);
      this.#applyEffects(reply);
    } catch (error) {
      // The table may now differ from the log.
      this.#storage.fail(error);
      throw error;
    }
  }

  readonly #applyPendingEffects = (): void => this.#applyEffects(null);

  #applyEffects(reply: ((message: RegisterReply) => void) | null): void {
    const effects = this.#effects;
    while (this.#appliedCount < effects.length) {
      const effect = effects[this.#appliedCount++] as AcceptorEffect;
      switch (effect.kind) {
        case 'reply':
          reply?.(effect.message);
          break;
        case 'watch':
          this.#lifetimes.watch(effect.key, effect.cell.bind, effect.before);
          break;
        case 'learned':
          this.#storage.record(this.#table, { kind: 'chosen', key: effect.key, acceptedAt: effect.acceptedAt });
          this.#shared.learner?.onChosen(effect.key, effect.cell);
          this.#lifetimes.onKeyChanged(effect.key);
          break;
        case 'purged':
          this.#shared.learner?.onPurged(effect.key);
          this.#lifetimes.onKeyChanged(effect.key);
          break;
        case 'eraseSoon':
          this.maintenance.eraseSoon(effect.key, effect.life);
          break;
        case 'persist':
          this.#storage.record(this.#table, effect.record);
          // The replies of a batch are held back together until the record is synced.
          effects.push(...effect.then);
          break;
      }
    }
    if (effects.length < EFFECTS_BEFORE_RESET) return;
    effects.length = 0;
    this.#appliedCount = 0;
  }

  /**
   * Starts watching the lifetimes of all stored keys. For a key that is written meanwhile, the write starts the watch.
   */
  #watchAll(): void {
    const { keys } = this.core;
    this.#slicer.each(keys.keys(), (key) => {
      const cell = keys.peek(key)?.cell;
      if (cell?.bind != null) this.#lifetimes.watch(key, cell.bind, cell.bind);
    });
  }
}

/** The reply of a member that does not vote. `place` is -1 if this node is not the member that was addressed. */
export function inactiveReply({ kind, epoch, ballot }: RegisterRequest, place: number): RegisterReply | null {
  return kind === 'chosen' || kind === 'purge' ? null : { kind: 'inactive', from: place, epoch, ballot, clock: 0 };
}
