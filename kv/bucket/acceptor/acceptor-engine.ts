/**
 * An acceptor at work inside its process: feeds requests to the pure steps and carries their effects out. Requests of
 * the proposer on the same thread are plain calls; those of other nodes come in batches and are answered in batches.
 * It has the table only while it is the present owner, and holds nothing itself that a restarted acceptor process
 * would miss.
 */
import { QuorateError, type Self } from '../../../runtime/index.ts';
import { reasonOf } from '../../../runtime/internal.ts';
import { stepAcceptor, type Acceptor, type AcceptorEffect } from '../../paxos/acceptor.ts';
import { isZero } from '../../paxos/ballot.ts';
import { sameMember } from '../../paxos/quorum.ts';
import { adopt, merging, sourcesOf } from '../../paxos/transfer.ts';
import type { Bind, Cell, Config, Key, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import { hasMember, stepRefusal } from '../../membership/config.ts';
import { castTo, CLUSTER } from '../../server/cast.ts';
import { Turns } from '../../server/turns.ts';
import { beatenTerm, movedTerm, OBSERVATIONS_MAX, vouches, type Beat, type Moved } from '../beats.ts';
import type { KeyTable } from '../../storage/keys/key-table.ts';
import { dropIfSwamped, troubleOf } from '../table.ts';
import { Joining } from './joining.ts';
import { LifetimeWatch } from './lifetime-watch.ts';
import { Missed } from './missed.ts';
import { Replies } from './replies.ts';
import { Snapshots, type SnapshotAsk, type SnapshotPage } from './snapshots.ts';
import { assertStorable } from '../../storage/storable.ts';
import type { LocalAcceptor, Needs } from '../context.ts';
import { TicketWatch } from './ticket-watch.ts';
import { Upkeep } from './upkeep.ts';
import type { BucketView, ClusterCast } from '../../membership/view.ts';
import { replyTerm, sealOf, type RequestBatch } from '../wire.ts';

const EFFECTS_KEPT = 64;

type Shared = Needs<'bucket' | 'env' | 'sweepTimes' | 'table' | 'proposer' | 'learner' | 'locks'>;

export class AcceptorEngine implements LocalAcceptor {
  readonly core: Acceptor;
  readonly upkeep: Upkeep;
  readonly #snapshots: Snapshots;
  readonly #shared: Shared;
  readonly #self: Self;
  readonly #lifetimes: LifetimeWatch;
  readonly #tickets: TicketWatch;
  readonly #turns: Turns;
  readonly #effects: AcceptorEffect[] = [];
  /** How many of the effects are carried out; emptying the list each time would allocate it anew each time. */
  #carried = 0;
  #joining: Joining | null = null;
  /** Its states are whole, and are being taken over. */
  #merging: Generator<void> | null = null;
  readonly #missed: Missed = new Missed();
  #view: BucketView | null = null;
  #toldActive = -1;
  #toldTrouble: string | null = null;
  /** Of the requests that are meant for this incarnation; none before it knows its cluster. */
  #seal = -1;
  #localReply: RegisterReply | null = null;
  readonly #replies: Replies = new Replies();
  readonly #keepReply = (reply: RegisterReply): void => void (this.#localReply = reply);

  constructor(shared: Shared, self: Self, core: Acceptor) {
    this.#shared = shared;
    this.#self = self;
    this.core = core;
    // what is served is sealed: after a restart it must still be
    this.#snapshots = new Snapshots(shared.env, core, (to, page) => this.#whenSafe(() => self.send(to, page)));
    this.#turns = new Turns(shared.env, self.signal, this.#rest);
    const witness = { core, effects: this.#effects, turns: this.#turns, carryOut: this.#rest };
    this.upkeep = new Upkeep(shared, core, (key) => this.#tickets.onGaveUp(key));
    this.#lifetimes = new LifetimeWatch(shared.env, self, witness, this.upkeep);
    this.#tickets = new TicketWatch(shared, self, witness);
    shared.table.owner = self.pid;
    if (core.config !== null) this.#seal = sealOf(core.config.cluster, shared.bucket, core.me);
    this.#watchAll(core.keys as KeyTable);
    this.#carryOut(null);
    shared.learner?.gap('restarted');
    this.#joinAgain();
    this.#tellActive();
  }

  /**
   * A step that throws ends this acceptor, not the caller. Null: there is no reply, or it comes when what it says is on
   * the disk.
   */
  local(message: RegisterRequest): RegisterReply | null {
    if (troubleOf(this.#shared.table) !== null) return this.#absent(message);
    if (dropIfSwamped(this.#shared.table, message)) return null;
    this.#localReply = null;
    try {
      this.#step(message);
      this.#carryOut(this.#keepReply);
    } catch (error) {
      if (!this.#self.signal.aborted) this.#self.exit(this.#self.pid, reasonOf(error));
    }
    const reply = this.#localReply as RegisterReply | null;
    if (this.#shared.table.disk === null || reply === null) return reply;
    this.#whenSafe(() => this.#shared.proposer?.heard(reply));
    return null;
  }

  /** Of a member that cannot write down what it would promise. */
  #absent({ kind, ballot }: RegisterRequest): RegisterReply | null {
    const { place: from, epoch, clock } = this.core;
    return kind === 'chosen' || kind === 'forget' ? null : { kind: 'inactive', from, epoch, ballot, clock };
  }

  /** Runs `then` when whatever this acceptor said until now would survive a loss of power, if it is there then. */
  #whenSafe(then: () => void): void {
    const { disk } = this.#shared.table;
    if (disk === null) then();
    else disk.whenSynced(() => void (this.#self.signal.aborted || then()));
  }

  /** A batch of another node's proposer. After a large answer it gives what is left. */
  onRequests(batch: RequestBatch): RequestBatch | undefined {
    if (batch.seal !== this.#seal) return this.#refuse(batch);
    const hasTrouble = troubleOf(this.#shared.table) !== null;
    const take = (message: RegisterRequest): void => {
      if (hasTrouble) return this.#replies.push(this.#absent(message));
      if (dropIfSwamped(this.#shared.table, message)) return;
      assertStorable(message, this.core.keys);
      this.#step(message);
      this.#carryOut(this.#replies.push);
      this.#shared.proposer?.overheard(message);
    };
    return this.#replies.answer(batch, this.core.clock, take, (bytes) => {
      const { place, epoch: e, clock } = this.core;
      const term = replyTerm(batch.ticket, place, e, clock, bytes);
      if (hasTrouble) this.#self.send(batch.from, term);
      else this.#whenSafe(() => this.#self.send(batch.from, term));
    });
  }

  /** A node with tickets says that it is there. Who does not answer, or stands elsewhere, does not count for it. */
  onBeat({ from, seal, ticket, epoch, number, known }: Beat): void {
    if (seal !== this.#seal) return;
    const doubts = this.#tickets.heard(from);
    const { place, epoch: own, config } = this.core;
    if (config !== null && own === epoch + 1) this.#self.send(from, movedTerm({ proof: ticket, config }));
    if (!vouches(this.core) || own !== epoch) return;
    const lives = doubts.slice(known, known + OBSERVATIONS_MAX);
    const term = beatenTerm({ ticket, place, epoch, number, count: doubts.length, lives });
    this.#whenSafe(() => this.#self.send(from, term));
  }

  /** Sent to another incarnation, or to a member of another cluster, that had this name: nobody votes in its place. */
  #refuse(batch: RequestBatch): undefined {
    const take = ({ kind, epoch, ballot }: RegisterRequest): void => {
      if (kind !== 'chosen' && kind !== 'forget')
        this.#replies.push({ kind: 'inactive', from: -1, epoch, ballot, clock: 0 });
    };
    const send = (bytes: Uint8Array): void =>
      this.#self.send(batch.from, replyTerm(batch.ticket, -1, batch.epoch, 0, bytes));
    this.#replies.answer(batch, this.core.clock, take, send);
  }

  /** False: this boot has to be given up, and its table with it. */
  onView(view: BucketView): boolean {
    this.#view = view;
    if (this.#isGivenUp(view)) return false;
    for (const config of view.configs) this.#adopt(config);
    this.#tickets.onConfigs(view.configs);
    this.#joining?.ask(view, false);
    // those between are kept nowhere any more
    return this.core.epoch >= (view.configs.at(-1)?.epoch ?? 0);
  }

  #isGivenUp({ me, renew }: BucketView): boolean {
    const { core } = this;
    if (me === null || !sameMember(me, core.me) || renew === 'removed') return true;
    const isBlank = !core.active && core.sealed === null && core.keys.size === 0 && isZero(core.floor);
    return renew === 'hopeless' && isBlank;
  }

  /** A joiner asks for this acceptor's state: adopting its configuration seals it. */
  onSnapshotRequest(ask: SnapshotAsk): void {
    this.#learn(ask.config);
    this.#snapshots.onAsk(ask);
  }

  onMoved({ proof, config }: Moved): void {
    if (proof === this.#seal) this.#learn(config);
  }

  #learn(config: Config): void {
    const { config: known } = this.core;
    if (known === null || stepRefusal(known, config) !== null) return;
    this.#adopt(config);
    this.#cast({ kind: 'learned', bucket: this.#shared.bucket, config });
  }

  onSnapshot(page: SnapshotPage): void {
    const joining = this.#joining;
    if (joining === null) return;
    joining.take(page);
    this.#mergeWhenWhole(joining);
  }

  #mergeWhenWhole(joining: Joining): void {
    if (joining.states.length < joining.need || this.#merging !== null) return;
    this.#merging = this.#merge(joining);
    this.#turns.each(this.#merging, this.#rest);
    this.#rest();
  }

  *#merge(joining: Joining): Generator<void> {
    yield* merging(this.core, joining.states, joining.from, this.#effects);
    joining.close();
    this.#joining = null;
    void this.#shared.table.disk?.renew();
    this.#shared.learner?.gap('merged');
    this.#tellActive();
    for (const { key, accept, acceptedAt, chosen } of this.#missed.take(this.core.epoch)) {
      if (accept === null) this.upkeep.fetchLater(key, acceptedAt);
      else this.#step(accept);
      if (chosen !== null) this.#step(chosen);
      yield;
    }
    this.#merging = null;
  }

  /** Between two steps. */
  readonly #rest = (): void => this.#carryOut(null);

  /** Repeats what may have been lost: snapshots asked for, erases proposed. */
  sweep(): void {
    if (this.#view !== null) this.#joining?.ask(this.#view, true);
    if (this.#joining !== null) this.tellActive(); // and how far it is
    this.#shared.table.disk?.look();
    this.#tellActive(); // a disk that can be written again, or not any more
    this.#lifetimes.sweep(this.#shared.proposer?.core.connected ?? 0);
    this.#tickets.sweep(this.upkeep);
    this.#carryOut(null);
    this.upkeep.sweep();
    this.#snapshots.dropOld();
  }

  /** DOWN, nodedown and timers: of members that were asked for their state, or of what keys are bound to. */
  onSignal(message: unknown): void {
    if (this.#joining?.onMessage(message) === true) return;
    if (this.#tickets.onMessage(message) || this.#lifetimes.onMessage(message)) this.#rest();
  }

  close(): void {
    this.#lifetimes.close();
    this.#tickets.close();
    this.upkeep.close();
    this.#snapshots.close();
    if (this.#shared.table.owner === this.#self.pid) this.#shared.table.owner = null;
  }

  #adopt(config: Config): void {
    const { core } = this;
    const adoption = adopt(core, config);
    this.#seal = sealOf(config.cluster, this.#shared.bucket, core.me);
    if (adoption.kind === 'known' || adoption.kind === 'lags') return;
    const { disk } = this.#shared.table;
    if (config.fresh === true) void disk?.renew();
    else disk?.record({ kind: 'head', acceptor: core });
    if (config.fresh === true) {
      this.#lifetimes.clear();
      this.#tickets.clear();
    } else if (config.size < (config.prev?.seats ?? 0)) this.#tickets.onShrunk();
    this.#endJoining();
    // what happens from now on until it votes (again), it does not hear of
    if (!core.active || config.fresh === true) this.#shared.learner?.gap('merged');
    if (adoption.kind === 'merges') this.#join(config);
    this.#tellActive();
  }

  /** An acceptor process that was killed while it merged left a table that waits for it. */
  #joinAgain(): void {
    const { config, place, active } = this.core;
    if (config === null || config.prev === null || place < 0 || active) return;
    this.#join(config);
  }

  /** Asks for what a merge needs; the own sealed state is part of it. */
  #join(config: Config): void {
    const { from, need } = sourcesOf(config);
    const joining = new Joining(this.#shared, this.#self, config, from, need);
    const { me, sealed } = this.core;
    if (sealed !== null && hasMember(from, me)) joining.states.push(sealed);
    this.#joining = joining;
    if (this.#view !== null) joining.ask(this.#view, false);
    this.#mergeWhenWhole(joining);
  }

  #endJoining(): void {
    this.#joining?.close();
    this.#joining = null;
    this.#merging?.return(undefined);
    this.#merging = null;
  }

  #step(message: RegisterRequest): void {
    const { table } = this.#shared;
    if (table.owner !== this.#self.pid)
      throw new QuorateError('not_owner', 'the table of this bucket belongs to another acceptor process');
    if (table.isInStep) throw new QuorateError('not_whole', 'a step on the table of this bucket did not end');
    const { learner } = this.#shared;
    if (learner?.isWatched === true) learner.offered(message);
    if (this.#joining !== null) this.#missed.add(message);
    if (message.kind === 'prepare') {
      this.#lifetimes.onPrepare(message.key);
      this.#tickets.onPrepare(message.key);
    }
    table.isInStep = true;
    stepAcceptor(this.core, message, this.#effects);
    table.isInStep = false;
  }

  #carryOut(reply: ((message: RegisterReply) => void) | null): void {
    const effects = this.#effects;
    while (this.#carried < effects.length) {
      const effect = effects[this.#carried++] as AcceptorEffect;
      switch (effect.kind) {
        case 'reply':
          reply?.(effect.message);
          break;
        case 'watch':
          this.#watch(effect.key, effect.cell, effect.before);
          break;
        case 'learned':
          this.#shared.table.disk?.hint({ kind: 'chosen', key: effect.key, acceptedAt: effect.acceptedAt });
          this.#shared.learner?.learned(effect.key, effect.cell);
          this.#shared.locks?.onLearned(effect.key, effect.cell);
          this.#lifetimes.onKeyChanged(effect.key);
          break;
        case 'forgotten':
          this.#shared.learner?.forgotten(effect.key);
          this.#lifetimes.onKeyChanged(effect.key);
          break;
        case 'eraseSoon':
          this.upkeep.eraseSoon(effect.key, effect.life, this.#tickets.knows(effect.key));
          break;
        case 'persist':
          this.#shared.table.disk?.record(effect.record);
          // replies are held back until it is safe, all those of a batch together
          effects.push(...effect.then);
          break;
      }
    }
    if (effects.length < EFFECTS_KEPT) return;
    effects.length = 0;
    this.#carried = 0;
  }

  #watch(key: Key, cell: Cell, before: Bind | null): void {
    if (this.#tickets.knows(key, cell)) this.#tickets.watch(key, cell);
    else this.#lifetimes.watch(key, cell.bind, before);
  }

  /** After a restart. Those that change meanwhile are watched already. */
  #watchAll(table: KeyTable): void {
    this.#turns.each(table.keys(), (key) => {
      const cell = table.peek(key)?.cell;
      if (cell?.bind != null) this.#watch(key, cell, cell.bind);
    });
  }

  /** The cluster's process says in its Hello whether this bucket boot votes, and else how far it is. */
  tellActive(): void {
    const { bucket } = this.#shared;
    const { boot } = this.core.me;
    const e = this.#activeIn();
    const merged = e > 0 ? 100 : (this.#joining?.percent ?? 0);
    const why = troubleOf(this.#shared.table);
    const trouble = why === null ? {} : { trouble: why };
    const tell = (): void => this.#cast({ kind: 'bucketActive', bucket, boot, epoch: e, merged, ...trouble });
    if (e > 0) this.#whenSafe(tell);
    else tell();
  }

  #tellActive(): void {
    const trouble = troubleOf(this.#shared.table);
    if (this.#activeIn() === this.#toldActive && trouble === this.#toldTrouble) return;
    this.#toldActive = this.#activeIn();
    this.#toldTrouble = trouble;
    this.tellActive();
  }

  #activeIn(): number {
    const canVote = this.core.active && troubleOf(this.#shared.table) === null;
    return canVote ? this.core.epoch : 0;
  }

  #cast(message: ClusterCast): void {
    castTo(this.#self, CLUSTER, message);
  }
}
