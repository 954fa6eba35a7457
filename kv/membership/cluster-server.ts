/**
 * The process `$cluster.Acceptor` of a node: carries the cluster's step machine. A changed boot record is saved before
 * anything that follows from it is sent; while it is being saved, messages wait. What cannot be saved is taken back:
 * the node goes on with the record that it has, and promises nothing until it can be saved again. Buckets and others on
 * the node subscribe to what they need.
 */
import { isDown, isNodeDown, type Atom, type Pid, type Ref } from '../../runtime/index.ts';
import { equalTerms, innerOf, LogLimit, nameAtom, plainText, tuple2 } from '../../runtime/internal.ts';
import {
  GenServer,
  Next,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
  type RequestOf,
} from '../../supervisors/index.ts';
import type { Member, NodeName } from '../paxos/messages.ts';
import { CLUSTER, type StoreLogCode } from '../server/cast.ts';
import type { Shape } from '../server/shape.ts';
import { StoreServer } from '../server/store-server.ts';
import { isClusterCall, isClusterCast } from '../cluster/messages/call-shapes.ts';
import { refusalOf, type BucketUp, type ClusterCall } from '../cluster/calls.ts';
import type { ClusterArgs } from '../cluster/cluster-args.ts';
import { createCluster, stepCluster } from '../cluster/core.ts';
import { lackingWithoutThis } from '../cluster/evidence.ts';
import { Askers } from '../cluster/askers.ts';
import { Subscribers } from '../cluster/subscribers.ts';
import { explainOutOfHandles } from '../cluster/absent.ts';
import { nextLookMs } from '../cluster/next-look.ts';
import { joiningNames, knowPeer, lastingNames } from '../cluster/peers.ts';
import { randomId } from '../server/random-id.ts';
import { resetCommandFor } from '../cluster/record/record-file.ts';
import { RecordKeeper } from '../cluster/record/record-keeper.ts';
import { assertOwner } from '../cluster/record/record-storage.ts';
import { createRecord, isOwn, keeping, keptBoot, type BootRecord } from '../cluster/record/record.ts';
import { copyState, type ClusterEffect, type ClusterInput, type ClusterState } from '../cluster/state.ts';
import { sightOf, StatusLog, type ClusterLogEvent, type Sight } from '../cluster/status-line.ts';
import { statusOf, type ClusterStatus } from './status.ts';
import { isSystemTerm, readSystemTerm, systemTerm, type SystemMessage } from '../cluster/messages/system-messages.ts';
import { Tickets } from '../cluster/messages/tickets.ts';
import { viewOf } from '../cluster/view-of.ts';
import { WaitLog } from '../cluster/words/wait-log.ts';
import { acceptorName, type ClusterCast } from './view.ts';

const TICK: Atom = nameAtom('$tick');
/** Thirty founders, twice. */
const LINE_CHARACTERS_MAX = 20_000;

const isAnyDown = isDown();
const isAnyNodeDown = isNodeDown();

interface Owner {
  readonly bucket: string;
  readonly boot: number;
}

export class ClusterServer extends StoreServer<null, ClusterCall, ClusterCast, ClusterArgs> {
  protected override readonly asks: Shape = isClusterCall;
  protected override readonly tells: Shape = isClusterCast;
  #args!: ClusterArgs;
  #state!: ClusterState;
  #keeper!: RecordKeeper;
  #subscribers!: Subscribers;
  readonly #owners: Map<string, Owner> = new Map();
  /** Of what other nodes can have said again and again: messages that cannot be read, settings that differ. */
  #limit!: LogLimit;
  readonly #waits: WaitLog = new WaitLog();
  #askers!: Askers;
  #tickets!: Tickets;
  /** The names of the cluster that were told to the runtime; null: they are to be told again. */
  #reserved: string | null = null;
  /** Buckets that wait for the number of their boot, which cannot be saved. */
  readonly #unnumbered: Map<string, { readonly request: BucketUp; readonly from: From }> = new Map();
  readonly #statusLog: StatusLog = new StatusLog();
  /** The status at which all were told last what there is to see; null: somebody came since. */
  #status: ClusterStatus | null = null;
  #timer: { readonly ref: Ref; readonly afterMs: number } | null = null;
  #sight: Sight | null = null;

  protected override async begin(args: ClusterArgs): Promise<InitResult<null>> {
    this.#args = args;
    this.#subscribers = new Subscribers(this.self);
    this.#askers = new Askers(this.self);
    const { env, options, storage } = args;
    this.#tickets = new Tickets(env);
    this.#limit = new LogLimit(() => env.now());
    const name = this.self.node;
    const record = (await storage.load()) ?? (await this.#firstRecord(name));
    assertOwner(storage, record, name);
    this.#keeper = new RecordKeeper(storage, record, env, (text) => this.#log('cluster_info', text));
    this.#state = createCluster({
      record,
      running: new Map([...args.running].map(([name, { bucket }]) => [name, bucket])),
      unannounced: new Set(Object.keys(record.buckets).filter((bucket) => this.#seemsToRun(bucket))),
      settings: {
        founders: options.founders,
        clusterSize: options.clusterSize,
        takesAnySize: options.takesAnySize,
        locks: args.locks,
        silenceMs: args.silenceMs,
        ownBuckets: args.buckets ?? [],
        ...(storage.folder === null ? {} : { resetCommand: resetCommandFor(storage.folder) }),
      },
      mayFound: options.mayFound,
      join: options.join,
      listensFirst: options.listensFirst === true,
      proposer: Math.floor(env.random() * 2 ** 53),
    });
    for (const [name, { bucket, owner }] of args.running) {
      this.#owners.set(this.self.monitor(owner).key, { bucket: name, boot: bucket.boot });
    }
    for (const node of args.heard) {
      this.self.monitorNode(nameAtom(node), true);
      knowPeer(this.#state, node);
    }
    await this.#tick();
    return Next.ok(null);
  }

  protected override async onCall(
    request: RequestOf<ClusterCall>,
    from: From,
  ): Promise<CallResult<null, ClusterCall['reply']>> {
    switch (request.kind) {
      case 'bucketUp':
        await this.#bucketUp(request, from);
        return Next.noreply(null);
      case 'place':
        return Next.reply({ folder: this.#args.storage.folder, lockName: this.#args.storage.lockName }, null);
      case 'unsaved':
        return Next.reply(this.#state.unsaved, null);
      case 'lacking':
        return Next.reply(lackingWithoutThis(this.#state, request.bucket), null);
      case 'keeps':
        return Next.reply(keeping(this.#state.record, request.bucket), null);
      case 'keepsByDefault':
        return Next.reply(this.#args.keepsByDefault === true, null);
      case 'isOwn':
        return Next.reply(isOwn(this.#state.record, request.member), null);
      case 'destroyBucket':
        if (this.#state.unsaved !== null && !this.#keeper.isSaving) await this.#saveAgain();
        if (this.#state.running.has(request.bucket)) return Next.reply({ runs: true, unsaved: null }, null);
        await this.#step(request);
        return Next.reply({ runs: false, unsaved: this.#state.unsaved }, null);
      case 'watchBucket':
        this.#subscribers.add(request.pid, request.bucket);
        this.#status = null;
        return Next.reply(viewOf(this.#state, request.bucket), null);
      case 'watchCluster':
        this.#subscribers.add(request.pid, null);
        this.#status = null;
        return Next.reply(statusOf(this.#state), null);
      case 'status':
        return Next.reply(statusOf(this.#state), null);
      case 'request':
        await this.#open(request, from);
        return Next.noreply(null);
    }
  }

  protected override async onCast(message: ClusterCast): Promise<CastResult<null>> {
    if (message.kind === 'trouble') this.#logSparingly(message.code, message.text);
    else if (message.kind === 'said') this.#log(message.code, message.text);
    else if (message.kind === 'withdraw')
      await this.#withdraw(this.#askers.take(({ token }) => token === message.token));
    else await this.#step(message);
    return Next.noreply(null);
  }

  override async handleInfo(message: unknown): Promise<CastResult<null>> {
    if (message === TICK) await this.#tick();
    else if (isSystemTerm(message)) await this.#onSystemTerm(message);
    else if (isAnyNodeDown(message)) {
      const { name } = message[1];
      this.#args.heard.delete(name);
      this.#reserved = null; // it may be back before the next look, as its twin
      await this.#step({ kind: 'down', name });
    } else if (isAnyDown(message)) await this.#onDown(message.ref.key);
    return Next.noreply(null);
  }

  async #tick(): Promise<void> {
    await this.#reserveNames();
    if (this.#state.unsaved === null) await this.#probe();
    else if (this.#keeper.isDue()) await this.#saveAgain();
    this.#timer = null;
    await this.#step({ kind: 'tick' });
    this.#armTick();
  }

  /**
   * Only nodes of our kind may use the names of the cluster. Told before the first of them is dialled, and again while
   * one is away, and once more.
   */
  async #reserveNames(): Promise<void> {
    // one that is connected may be an Erlang node, named by mistake: that would lose its connection
    const joining = joiningNames(this.#state).filter((name) => !this.self.nodes().includes(name));
    const names = [...new Set([...lastingNames(this.#state), ...joining])];
    const { peers, unreachable } = this.#state;
    const hasTwins = [...unreachable.values()].includes('name_twice');
    const isUnsettled = hasTwins || names.some((name) => peers.get(name)?.hello === null);
    if (names.join() === this.#reserved && !isUnsettled) return;
    this.#reserved = isUnsettled ? null : names.join();
    const { outside } = innerOf(this.self).scheduler;
    const reasons = new Map(await outside.reserveNames(names.map(nameAtom)));
    if (equalTerms([...reasons], [...unreachable])) return;
    await this.#step({ kind: 'unreachable', reasons });
  }

  async #bucketUp(request: BucketUp, from: From): Promise<void> {
    const { bucket, isKept, owner } = request;
    const kept = keptBoot(this.#state.record, bucket);
    if (!isKept && kept !== null) return this.#answer(from, null);
    // another disk, an older state of it, or what was given up
    const boot = isKept && request.boot !== kept ? null : request.boot;
    // what it acknowledged would be lost with a boot that the disk has given up
    const isInDoubt = this.#keeper.inDoubt.has(bucket) && !this.#state.running.has(bucket);
    if (!isInDoubt) await this.#step({ kind: 'bucketUp', bucket, boot, isKept });
    if (isInDoubt || (boot === null && this.#state.unsaved !== null))
      return void this.#unnumbered.set(bucket, { request, from });
    const present = this.#state.running.get(bucket)?.boot ?? 0;
    const { name, id } = this.#state.record;
    this.#own(bucket, present, owner);
    this.#answer(from, { name, id, boot: present });
  }

  #answer(from: From, me: Member | null): void {
    GenServer.reply(from, me, { self: this.self });
  }

  async #probe(): Promise<void> {
    const why = this.#keeper.probe();
    if (why === null) return;
    this.#log('cluster_error', why);
    await this.#step({ kind: 'unsaved', why });
  }

  async #saveAgain(): Promise<void> {
    if ((await this.#keeper.save(this.#state.record)) !== null) return;
    this.#log('cluster_info', 'the boot record can be saved again: this node votes on');
    await this.#step({ kind: 'unsaved', why: null });
    const waiting = [...this.#unnumbered.values()];
    this.#unnumbered.clear();
    for (const { request, from } of waiting) await this.#bucketUp(request, from);
  }

  /** It is kept for as long as who asks has said: that is bounded for other nodes, never for this one. */
  async #open(call: RequestOf<ClusterCall> & { kind: 'request' }, from: From): Promise<void> {
    const refusal = from[0].node === this.self.node ? null : refusalOf(call, this.#askers.size);
    if (refusal !== null) return GenServer.reply(from, refusal, { self: this.self });
    const id = this.#askers.add(from, call.token);
    const until = this.#args.env.now() + call.timeoutMs;
    await this.#step({ kind: 'request', id, request: call.request, until });
  }

  async #withdraw(id: number | null): Promise<void> {
    if (id !== null) await this.#step({ kind: 'withdraw', id });
  }

  #seemsToRun(bucket: string): boolean {
    return !this.#args.running.has(bucket) && this.self.whereis(nameAtom(acceptorName(bucket))) !== undefined;
  }

  /** The bucket runs until its owner ends. */
  #own(bucket: string, boot: number, owner: Pid): void {
    const running = this.#state.running.get(bucket);
    if (running !== undefined) this.#args.running.set(bucket, { bucket: running, owner });
    for (const known of this.#owners.values()) if (known.bucket === bucket && known.boot === boot) return;
    this.#owners.set(this.self.monitor(owner).key, { bucket, boot });
  }

  async #firstRecord(name: NodeName): Promise<BootRecord> {
    const record = createRecord(name, randomId(this.#args.env));
    await this.#args.storage.save(record);
    return record;
  }

  async #onSystemTerm(term: readonly [number, unknown, Pid, Record<string, unknown>]): Promise<void> {
    let read: { readonly from: NodeName; readonly message: SystemMessage };
    try {
      read = readSystemTerm(term);
    } catch (error) {
      return this.#logSparingly('cluster_error', (error as Error).message);
    }
    const { from, message } = read;
    if (from === this.self.node || !this.#tickets.admits(from, message)) return;
    if (!this.#args.heard.has(from)) {
      this.#args.heard.add(from);
      this.self.monitorNode(nameAtom(from), true);
    }
    await this.#step({ kind: 'message', from, message });
  }

  async #onDown(ref: string): Promise<void> {
    this.#subscribers.onDown(ref);
    const owner = this.#owners.get(ref);
    if (owner === undefined) return this.#withdraw(this.#askers.take(({ monitor }) => monitor.key === ref));
    this.#owners.delete(ref);
    if (this.#args.running.get(owner.bucket)?.bucket.boot === owner.boot) this.#args.running.delete(owner.bucket);
    await this.#step({ kind: 'bucketDown', bucket: owner.bucket, boot: owner.boot });
  }

  async #step(input: ClusterInput): Promise<void> {
    const before = copyState(this.#state);
    let effects = this.#next(input);
    const { record, unsaved } = this.#state;
    const isSaved = record === this.#keeper.saved;
    for (const text of this.#waits.lines(this.#state, this.#args.env.now())) this.#log('cluster_waiting', text);
    // most ticks find nothing to do: nobody needs to be told the same again
    if (input.kind === 'tick' && effects.length === 0 && isSaved && this.#sight !== null) return this.#logSight();
    if (unsaved === null && !isSaved) {
      const why = await this.#keeper.save(record);
      if (why !== null) {
        this.#log('cluster_error', why);
        this.#state = before;
        effects = [...this.#next({ kind: 'unsaved', why }), ...this.#next(input)];
      }
    }
    for (const effect of effects) this.#carryOut(effect);
    this.#tellSight();
    this.#armTick();
  }

  #next(input: ClusterInput): ClusterEffect[] {
    const { env } = this.#args;
    const now = env.now();
    return stepCluster(this.#state, input, { now, random: () => env.random(), newId: () => randomId(env, 8) });
  }

  #carryOut(effect: ClusterEffect): void {
    switch (effect.kind) {
      case 'send': {
        const message = this.#tickets.stamp(effect.to, effect.message);
        return this.self.send(tuple2(CLUSTER, nameAtom(effect.to)), systemTerm(this.self.pid, message));
      }
      case 'log':
        return this.#log(effect.code, effect.text);
      case 'dataLost':
        return this.#subscribers.tellNews({ kind: 'dataLost', bucket: effect.bucket });
      case 'answer':
        return this.#askers.answer(effect.id, effect.answer);
    }
  }

  /** Most steps change nothing that anybody here is told. */
  #tellSight(): void {
    const status = statusOf(this.#state);
    if (status === this.#status) return this.#logSight();
    this.#status = status;
    for (const text of [...(status.storageDiffers ?? []), ...explainOutOfHandles(this.#state)])
      this.#logSparingly('cluster_error', text);
    this.#subscribers.tellViews(this.#state);
    const isNew = !equalTerms(status, this.#sight?.status);
    this.#sight = sightOf(this.#state);
    this.#logSight();
    if (isNew) this.#subscribers.tellNews({ kind: 'status', status });
  }

  /** A node that stops no longer sees what its buckets waited for. */
  #logSight(): void {
    if (this.#sight === null || this.#state.isStopping) return;
    const size = this.#statusLog.sizeLine(this.#sight);
    if (size !== null) this.#publish(size);
    const line = this.#statusLog.line(this.#sight, this.#args.env.now());
    if (line !== null) this.#publish(line);
  }

  #logSparingly(code: StoreLogCode, text: string): void {
    if (this.#limit.admits(text)) this.#log(code, text);
  }

  #log(code: StoreLogCode, text: string): void {
    this.#publish({ code, detail: plainText(text, LINE_CHARACTERS_MAX) });
  }

  #publish(event: ClusterLogEvent): void {
    this.#args.log(event);
    this.#subscribers.tellNews({ kind: 'log', event });
  }

  /** The next look comes no later than what there is to do now asks for. */
  #armTick(): void {
    const afterMs = nextLookMs(this.#state);
    if (this.#timer !== null && this.#timer.afterMs <= afterMs) return;
    if (this.#timer !== null) this.self.cancelTimer(this.#timer.ref);
    this.#timer = { ref: this.self.sendAfter(afterMs, this.self.pid, TICK), afterMs };
  }
}
