/**
 * The process `<bucket>.Acceptor`: it votes. It gets its boot from the cluster's process, once per table: killed and
 * restarted it goes on with the table it had, and with a new boot when a step threw in it.
 */
import { Exit, isTagged, type Atom } from '../../../runtime/index.ts';
import { GEN_CAST, nameAtom, tuple2 } from '../../../runtime/internal.ts';
import {
  GenServer,
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
  type RequestOf,
} from '../../../supervisors/index.ts';
import { isCount, optional, orNull, union, type Shape } from '../../server/shape.ts';
import { StoreServer } from '../../server/store-server.ts';
import { AcceptorEngine } from './acceptor-engine.ts';
import { Attachment } from '../attach.ts';
import { castTo, CLUSTER, takeOrDrop } from '../../server/cast.ts';
import { LOOK_MS } from '../../cluster/record/hang.ts';
import { isMovedTerm, readBeat, readMoved } from '../beats.ts';
import { gatherPart, Lister, writePart, type KeysPart } from '../listing.ts';
import { isSelector, type Selector } from '../selector.ts';
import { announceTable } from './take-boot.ts';
import { GO_ON, Pacer } from './pacer.ts';
import { catchUp } from './catch-up.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';
import { readSnapshot, readSnapshotAsk } from './snapshots.ts';
import { assertEntry } from '../../storage/storable.ts';
import { takePart, type BucketContext } from '../context.ts';
import { isViewCast } from '../../cluster/messages/call-shapes.ts';
import type { BucketView, ViewCast } from '../../membership/view.ts';
import { readRequestTerm } from '../wire.ts';
import { isSwamped, troubleOf, type Table } from '../table.ts';
import type { KeyTable } from '../../storage/keys/key-table.ts';
import { SHARDS } from '../../storage/keys/snapshot.ts';

const SWEEP: Atom = nameAtom('$sweep');
const SWEEP_MS = LOOK_MS;
/** As many are told in one answer, about: it takes milliseconds. */
const PART_ENTRIES = 2000;

/**
 * What this acceptor holds, without values: a part of it (`from`: the first shard) with the number of the next shard in
 * front, or the one key that is selected. A part is as a vote: null unless the member votes (in `epoch`, if
 * given), since one that merges has only some of what was chosen. So is one key, if `epoch` is given.
 */
export type AcceptorCall = Call<
  { readonly kind: 'keys'; readonly selector: Selector | null; readonly from: number; readonly epoch?: number },
  Uint8Array | null
>;

/** A step that threw may have left the table inconsistent, so the acceptor restarts empty, as a new incarnation. */
function dropTable(table: Table): void {
  table.core = null;
  table.disk = null;
  table.isInStep = false;
}

const isCall: Shape = union({ keys: { selector: orNull(isSelector), from: isCount, epoch: optional(isCount) } });

export class AcceptorServer extends StoreServer<null, AcceptorCall, ViewCast, BucketContext> {
  protected override readonly asks: Shape = isCall;
  protected override readonly tells: Shape = isViewCast;
  #engine!: AcceptorEngine;
  #bucket = '';
  #shared!: BucketContext;
  #attachment!: Attachment;
  #catchUps = 0;
  #lister!: Lister;
  #pacer!: Pacer;

  protected override async begin(shared: BucketContext): Promise<InitResult<null>> {
    const { self } = this;
    const { bucket, table } = shared;
    this.#bucket = bucket;
    this.#shared = shared;
    if (table.isInStep) dropTable(table);
    self.signal.addEventListener('abort', () => {
      (this.#engine as AcceptorEngine | undefined)?.close();
      // it is closed with its tenure: whoever takes the table over begins another file
      table.disk = null;
    });
    this.#attachment = new Attachment(self, bucket, (server, caller) => announceTable(shared, self, server, caller));
    const view = await this.#attachment.attach();
    if (table.core === null) throw new Error(`bucket ${bucket} got no boot`);
    this.#engine = new AcceptorEngine(shared, self, table.core);
    this.#pacer = new Pacer(self, (batch) => this.#engine.onRequests(batch));
    const gather = (from: number): Promise<KeysPart> =>
      gatherPart((this.#engine.core.keys as KeyTable).from(from, PART_ENTRIES), shared.env);
    this.#lister = new Lister(shared.env, gather);
    takePart(shared, 'acceptor', this.#engine, self.signal);
    // Given up as soon as it is there, when the record was renewed since the boot was taken: that must not fail the
    // start of the node.
    if (!this.#engine.onView(view)) self.send(self.pid, tuple2(GEN_CAST, { kind: 'view', view }));
    self.sendAfter(SWEEP_MS, self.pid, SWEEP);
    this.#catchUp();
    return Next.ok(null);
  }

  /** When it is behind and can write. In a process of its own: it waits for answers. */
  #catchUp(): void {
    const { self } = this;
    const { table } = this.#shared;
    const { upkeep, core } = this.#engine;
    const { config, keys } = core;
    if (!table.isBehind || troubleOf(table) !== null || isSwamped(table)) return;
    table.isBehind = false;
    if (config === null) return;
    const turn = ++this.#catchUps;
    const isOver = (): boolean => self.signal.aborted || table.isBehind || turn !== this.#catchUps;
    const fetch = (key: Key, acceptedAt: Ballot): void => upkeep.fetchLater(key, acceptedAt);
    self.spawn(catchUp(this.#bucket, config, { keys: keys as KeyTable, isOver, fetch }));
  }

  protected override onCall(
    { selector, from, epoch }: RequestOf<AcceptorCall>,
    asker: From,
  ): CallResult<null, Uint8Array | null> {
    const { core } = this.#engine;
    const asked = epoch ?? core.epoch;
    const votes = (): boolean => core.active && core.epoch === asked && troubleOf(this.#shared.table) === null;
    if (!votes() && (selector?.kind !== 'key' || epoch !== undefined)) return Next.reply(null, null);
    if (selector?.kind === 'key') {
      const entry = core.keys.get(selector.key);
      const entries = entry === undefined ? [] : [[selector.key, entry] as const];
      return Next.reply(writePart({ next: SHARDS, entries }, selector), null);
    }
    const { self } = this;
    this.#lister
      .ask(
        from,
        selector?.prefix ?? null,
        (part) => void (self.signal.aborted || GenServer.reply(asker, votes() ? part : null, { self })),
      )
      // as if it had been thrown here
      .catch((error: unknown) => void (self.signal.aborted || self.exit(self.pid, error)));
    return Next.noreply(null);
  }

  protected override onCast(message: ViewCast): CastResult<null> {
    return this.#onView(message.view);
  }

  /**
   * A boot that is given up ends here: what it holds is not whole for anybody, and the supervisor's restart begins with
   * an empty table.
   */
  #onView(view: BucketView): CastResult<null> {
    if (this.#engine.onView(view)) return Next.noreply(null);
    this.#shared.table.isInStep = true;
    const { boot } = this.#engine.core.me;
    // or it would be found on the disk again
    if (view.me?.boot === boot) castTo(this.self, CLUSTER, { kind: 'bootGivenUp', bucket: this.#bucket, boot });
    return Next.stop(tuple2(Exit.shutdown, 'its seat was given up; it is started again to take a new one'), null);
  }

  override handleInfo(message: unknown): CastResult<null> | Promise<CastResult<null>> {
    if (message === SWEEP) {
      this.#engine.sweep();
      this.#catchUp();
      this.self.sendAfter(SWEEP_MS, this.self.pid, SWEEP);
    } else if (this.#attachment.isOurs(message)) return this.#attachAgain();
    else takeOrDrop(this.self, this.#bucket, () => this.#take(message));
    return Next.noreply(null);
  }

  #take(message: unknown): void {
    const batch = readRequestTerm(message);
    if (batch !== null) {
      if (!this.#pacer.take(batch)) this.#shared.table.isBehind = true;
      return;
    }
    if (isTagged(message, GO_ON, 2)) return this.#pacer.goOn(message[1] as Atom);
    const beat = readBeat(message);
    if (beat !== null) return this.#engine.onBeat(beat);
    if (isMovedTerm(message)) return this.#engine.onMoved(readMoved(message));
    const ask = readSnapshotAsk(message);
    if (ask !== null) return this.#engine.onSnapshotRequest(ask);
    const page = readSnapshot(message, this.#engine.core.clock, assertEntry);
    if (page !== null) this.#engine.onSnapshot(page);
    else this.#engine.onSignal(message);
  }

  async #attachAgain(): Promise<CastResult<null>> {
    const view = await this.#attachment.attachAgain();
    if (view === null) return Next.noreply(null);
    this.#engine.tellActive();
    return this.#onView(view);
  }
}
