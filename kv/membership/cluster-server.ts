/**
 * The cluster service of a node. It owns the node's replica, feeds the membership state machine (core.ts) and carries
 * out its effects. While the hard state is being saved, messages wait.
 */
import { hasCode, isDown, isPid, type Atom, type Down, type Env, type Pid, type Ref } from '../../runtime/index.ts';
import {
  equalTerms,
  innerOf,
  logChannel,
  LogLimit,
  logLine,
  messageOf,
  nameAtom,
  onAbort,
  plainText,
  tuple2,
} from '../../runtime/internal.ts';
import {
  GenServer,
  Next,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
  type RequestOf,
} from '../../supervisors/index.ts';
import { replyTo } from '../../supervisors/server/call.ts';
import type { StateError } from '../errors.ts';
import type { NodeName } from '../paxos/messages.ts';
import { CLUSTER, reportStartStep, logStoreError } from '../servers/casts.ts';
import { randomId } from '../random-id.ts';
import type { Shape } from '../servers/shape.ts';
import { StoreServer } from '../servers/store-server.ts';
import { placeOf } from '../storage/data-directory.ts';
import { defaultDataDir } from '../storage/default-directory.ts';
import type { StorageKind } from '../storage/hard-state.ts';
import { Replica, type ReplicaOptions } from '../storage/replica.ts';
import { isRestoring } from '../storage/restore-marker.ts';
import type { Storage } from '../storage/storage.ts';
import { isClusterCall, isClusterCast, type BucketUp, type ClusterCall, type ClusterCast } from './calls.ts';
import { createState, step, tickAfterMs } from './core.ts';
import { refusal } from './error-messages.ts';
import { CLUSTER_LOG, type ClusterLogEvent } from './log-messages.ts';
import { peerTerm, readPeerTerm } from './messages.ts';
import type { CheckedClusterOptions } from './options.ts';
import { keepToOwnCopy } from './own-copy.ts';
import { dialedNames } from './peers.ts';
import { canSave, type Context, type Effect, type Input, type State } from './state.ts';
import { SnapshotServer, type SnapshotAnswer } from './snapshot-server.ts';
import { standBy } from './standby.ts';
import { StatusLog } from './status-log.ts';
import { statusOf } from './status.ts';
import { Subscribers } from './subscribers.ts';
import { startTransfer, type RunningTransfer } from './transfer-client.ts';
import { TransferServer } from './transfer-server.ts';
import { viewsOf } from './view.ts';

const TICK: Atom = nameAtom('$tick');
const WAKE: Atom = nameAtom('$wake');
const LINE_CHARACTERS_MAX = 20_000;
const REQUESTS_MAX = 1000;

const isAnyDown = isDown();

export interface ClusterArgs {
  readonly options: CheckedClusterOptions;
  readonly storage: StorageKind;
  /** How long a lock holder may continue after its last lease renewal. */
  readonly leaseMs: number;
  /** The buckets that are started together with the service. */
  readonly buckets: readonly string[];
}

interface Requester {
  readonly from: From;
  readonly token: string | undefined;
  readonly monitor: Ref;
}

export class ClusterServer extends StoreServer<null, ClusterCall, ClusterCast, ClusterArgs> {
  static readonly module: string = import.meta.url;
  protected override readonly callShape: Shape = isClusterCall;
  protected override readonly castShape: Shape = isClusterCast;
  #env!: Env;
  #replica!: Replica;
  /** The replica that replaces `#replica` when the input `tookOver` is handled. */
  #nextReplica!: Replica;
  #state!: State;
  #subscribers!: Subscribers;
  #transferServer!: TransferServer;
  #snapshotServer!: SnapshotServer;
  #statusLog!: StatusLog;
  #logLimit!: LogLimit;
  /** The results of background work, which wait to be passed to the state machine. */
  readonly #inbox: Input[] = [];
  /** The cluster services of the peers, by node. */
  readonly #peers: Map<NodeName, Pid> = new Map();
  /** The supervisors of the buckets on this node. */
  readonly #supervisors: Map<string, Pid> = new Map();
  readonly #requesters: Map<number, Requester> = new Map();
  #requestsOpened = 0;
  #transfer: RunningTransfer | null = null;
  #timer: { readonly ref: Ref; readonly afterMs: number } | null = null;
  /** The node names that the runtime has reserved, joined by commas. Null if the runtime must be asked again. */
  #reserved: string | null = null;
  /** Increases whenever the tables, their configuration or their synced epoch have changed. */
  #revision = 0;
  #adopted: readonly unknown[] = [];
  /** In local mode, the place of the data directory, until the node knows its cluster and has declared both. */
  #undeclaredPlace: string | null = null;

  protected override async begin({ options, storage, leaseMs, buckets }: ClusterArgs): Promise<InitResult<null>> {
    const { self } = this;
    const { scheduler } = innerOf(self);
    const env = (this.#env = scheduler.env);
    const dataDir = options.dataDir === undefined ? defaultDataDir(self.node) : options.dataDir;
    const onProgress = (): void => reportStartStep(scheduler, `the data directory ${dataDir}`);
    onProgress();
    if (!self.signal.aborted) onAbort(self.signal, () => this.#transfer?.cancel());
    const { isLocal } = options;
    const open = (): Promise<Replica> => this.#open({ dataDir, storage, isLocal, onSynced: this.#onSynced });
    const own = await open().catch((error: unknown) =>
      isLocal && hasCode(error, 'state_in_use') ? null : Promise.reject(error as Error),
    );
    const replica = (this.#replica = own ?? (await this.#open({ dataDir: null, storage: 'memory' })));
    if (isLocal && dataDir !== null) this.#undeclaredPlace = await placeOf(dataDir);
    this.#subscribers = new Subscribers(self);
    this.#transferServer = new TransferServer(self, replica);
    this.#snapshotServer = new SnapshotServer(self);
    this.#logLimit = new LogLimit(() => env.now());
    const failure = await replica.openTables(this.#onDiskError, onProgress).then(
      () => null,
      (error: StateError) => error,
    );
    // A single member cannot start without its tables, because no other node can serve the data or provide a copy.
    if (failure !== null && (replica.saved.config?.members.length ?? 1) === 1) throw failure;
    this.#statusLog = new StatusLog(env.now());
    const settings = { ...options, leaseMs, buckets, mayBootstrap: options.mayBootstrap && own !== null };
    this.#state = createState(settings, replica.saved, env.systemTime(), this.#context());
    this.#state.marks = replica.marks;
    if (failure !== null) await this.#step(this.#trouble(failure));
    await this.#tick();
    if (own === null && dataDir !== null) {
      const onVoter = (name: NodeName): void => this.#post({ kind: 'discovered', names: [name], failure: null });
      void standBy(self, { dataDir, onVoter, takeOver: async () => this.#takeOver(await open()) });
    }
    return Next.ok(null);
  }

  /** Opens a replica that is closed when this process exits. */
  async #open(options: Omit<ReplicaOptions, 'name' | 'env'>): Promise<Replica> {
    const { self } = this;
    const replica = await Replica.open(innerOf(self).scheduler, { ...options, name: self.node, env: this.#env });
    if (self.signal.aborted) replica.close();
    else onAbort(self.signal, () => replica.close());
    return replica;
  }

  /**
   * Opens the tables of the replica that this node takes over. The service keeps answering while the tables are read.
   * The node's other processes, and so its locks, continue.
   */
  async #takeOver(replica: Replica): Promise<void> {
    if (this.self.signal.aborted) return;
    const failure = await replica.openTables(this.#onDiskError).then(
      () => null,
      (error: StateError) => error,
    );
    this.#nextReplica = replica;
    this.#post({ kind: 'tookOver' });
    if (failure !== null) this.#onDiskError(failure);
  }

  protected override async onCall(
    call: RequestOf<ClusterCall>,
    from: From,
  ): Promise<CallResult<null, ClusterCall['reply']>> {
    if (call.kind === 'transfer')
      return Next.reply(this.#transferServer.answer(from[0], call.expected, call.query), null);
    if (call.kind === 'snapshot') {
      const reply = (answer: SnapshotAnswer): unknown => this.self.signal.aborted || replyTo(this.self, from, answer);
      this.#snapshotServer.answer(this.#replica, call.query, reply);
      return Next.noreply(null);
    }
    if (call.kind === 'request') {
      if (this.#requesters.size >= REQUESTS_MAX && from[0].node !== this.self.node)
        return Next.reply(refusal('too_many_requests', { limit: REQUESTS_MAX }), null);
      const id = ++this.#requestsOpened;
      this.#requesters.set(id, { from, token: call.token, monitor: this.self.monitor(from[0]) });
      await this.#step({ kind: 'request', id, request: call.request, timeoutMs: call.timeoutMs });
      return Next.noreply(null);
    }
    const status = statusOf(this.#state, isRestoring(this.#replica.storage));
    if (call.kind === 'watchCluster') this.#subscribers.add(call.pid, null, status);
    return Next.reply(status, null);
  }

  protected override async onCast(message: ClusterCast): Promise<CastResult<null>> {
    if (message.kind === 'bucketUp') await this.#onBucketUp(message);
    else if (message.kind === 'withdraw') await this.#withdraw(({ token }) => token === message.token);
    else if (message.kind === 'discovered') await this.#step(message);
    else if (message.kind === 'watchBucket') {
      this.#subscribers.add(message.pid, message.bucket);
      this.#publish();
    } else if (this.#logLimit.admits(message.text))
      this.#log({ code: message.code, detail: plainText(message.text, LINE_CHARACTERS_MAX) });
    return Next.noreply(null);
  }

  override async handleInfo(message: unknown): Promise<CastResult<null>> {
    if (message === TICK) await this.#tick();
    else if (message === WAKE) for (const input of this.#inbox.splice(0)) await this.#step(input);
    else if (isAnyDown(message)) await this.#onDown(message);
    else await this.#onPeerTerm(message);
    return Next.noreply(null);
  }

  async #tick(): Promise<void> {
    this.#timer = null;
    const { settings, trouble } = this.#state;
    // A voter that only answers reads would never notice that another process has become the voter of its path.
    if (settings.isLocal && trouble === null) this.#replica.assertLocked().catch(this.#onDiskError);
    await this.#reserveNames();
    await this.#step({ kind: 'tick' });
  }

  /**
   * Reserves the names of the cluster's nodes with the runtime. Only quorate nodes may use the names of the cluster.
   * The runtime answers with the reasons of failed dials.
   */
  async #reserveNames(): Promise<void> {
    const { peers, unreachable } = this.#state;
    const names = [...dialedNames(this.#state)];
    const isUnsettled = unreachable.size > 0 || names.some((name) => peers.get(name)?.status === null);
    if (names.join() === this.#reserved && !isUnsettled) return;
    this.#reserved = isUnsettled ? null : names.join();
    const reasons = new Map(await innerOf(this.self).scheduler.outside.reserveNames(names.map(nameAtom)));
    if (!equalTerms([...reasons], [...unreachable])) await this.#step({ kind: 'unreachable', reasons });
  }

  async #onPeerTerm(term: unknown): Promise<void> {
    let read: ReturnType<typeof readPeerTerm>;
    try {
      read = readPeerTerm(term);
    } catch (error) {
      return logStoreError(innerOf(this.self).scheduler, 'cluster_error', messageOf(error));
    }
    if (read === null || read.from.node === this.self.node) return;
    const { from, message } = read;
    if (this.#peers.get(from.node)?.equals(from) !== true) {
      this.#peers.set(from.node, from);
      this.self.monitor(from);
    }
    await this.#step({ kind: 'message', from: from.node, message });
  }

  async #onBucketUp({ bucket, supervisor, ephemeral }: BucketUp): Promise<void> {
    if (this.#supervisors.get(bucket)?.equals(supervisor) === true) return;
    this.#supervisors.set(bucket, supervisor);
    this.self.monitor(supervisor);
    await this.#step({ kind: 'bucketUp', bucket, isEphemeral: ephemeral });
  }

  async #onDown({ object: pid, ref }: Down): Promise<void> {
    if (!isPid(pid)) return;
    this.#subscribers.onDown(pid);
    this.#transferServer.onDown(pid);
    this.#snapshotServer.onDown(pid);
    await this.#withdraw(({ monitor }) => monitor.equals(ref));
    for (const [bucket, supervisor] of this.#supervisors) {
      if (supervisor.equals(pid) && this.#supervisors.delete(bucket)) await this.#step({ kind: 'bucketDown', bucket });
    }
    if (this.#peers.get(pid.node)?.equals(pid) !== true) return;
    this.#peers.delete(pid.node);
    this.#reserved = null;
    await this.#step({ kind: 'down', name: pid.node });
  }

  async #withdraw(matches: (requester: Requester) => boolean): Promise<void> {
    for (const [id, requester] of this.#requesters) {
      if (matches(requester) && this.#takeRequester(id)) await this.#step({ kind: 'withdraw', id });
    }
  }

  #takeRequester(id: number): Requester | undefined {
    const requester = this.#requesters.get(id);
    if (requester !== undefined) this.self.demonitor(requester.monitor);
    this.#requesters.delete(id);
    return requester;
  }

  /** Passes an input to the state machine, saves the hard state and performs the effects, as core.ts requires. */
  async #step(first: Input): Promise<void> {
    const state = this.#state;
    for (let input: Input | null = first; input !== null;) {
      const { hard } = state;
      if (input.kind === 'tookOver') this.#replica = this.#nextReplica;
      const context = this.#context();
      if (input.kind === 'trouble') this.#replica.closeTables();
      step(state, input, context);
      if (state.hard.id !== hard.id && input.kind !== 'tookOver') this.#replica.closeTables();
      input = state.hard === hard ? null : { kind: 'tick' };
      try {
        if (canSave(state) && state.hard !== this.#replica.saved) await this.#replica.save(state.hard);
      } catch (error) {
        input = this.#trouble(error as StateError);
        context.effects.splice(0, Infinity, ...context.effects.filter(({ kind }) => kind === 'answer'));
      }
      // The tables contain pids, so no process may read them before this.
      if (this.#undeclaredPlace !== null && state.hard.config !== null) {
        await keepToOwnCopy(this.self, state.hard.config.cluster, this.#undeclaredPlace);
        this.#undeclaredPlace = null;
      }
      if (input?.kind !== 'trouble') this.#adopt();
      for (const effect of context.effects) this.#perform(effect);
    }
    this.#replica.keepMarks(state.marks);
    this.#publish();
    this.#armTick();
  }

  #context(): Context {
    const env = this.#env;
    const tables = [...(this.#replica.storage?.tables.values() ?? [])].filter(({ acceptor }) => acceptor.keys.size > 0);
    return {
      nowMs: env.now(),
      systemMs: env.systemTime(),
      saved: this.#replica.saved,
      report: this.#replica.report,
      tables: tables.map(({ info }) => info.bucket),
      effects: [],
      random: () => env.random(),
      newId: () => randomId(env),
    };
  }

  /** Moves the tables to the configuration that has been saved. */
  #adopt(): void {
    const { config, syncedEpoch, copyOf } = this.#replica.saved;
    if (copyOf !== null || this.#state.hard.copyOf !== null) this.#replica.closeTables();
    const { storage } = this.#replica;
    const adopted = [storage, config, syncedEpoch];
    if (adopted.every((part, i) => part === this.#adopted[i])) return;
    if (config !== null) storage?.adopt(config, syncedEpoch);
    this.#adopted = adopted;
    this.#revision += 1;
  }

  #perform(effect: Effect): void {
    const { self } = this;
    switch (effect.kind) {
      case 'send':
        return self.send(tuple2(CLUSTER, nameAtom(effect.to)), peerTerm(self.pid, effect.message));
      case 'answer': {
        const requester = this.#takeRequester(effect.id);
        return requester && GenServer.reply(requester.from, effect.answer, { self });
      }
      case 'openTables':
        return void this.#openTables();
      case 'removeOldTables':
        return this.#replica.removeOldTables();
      case 'startTransfer':
        this.#transfer = startTransfer(self, {
          ...effect,
          storage: this.#replica.storage as Storage,
          report: this.#post,
        });
        return;
      case 'finishTransfer':
        return this.#transfer?.seal(effect.config);
      case 'cancelTransfer':
        return this.#transfer?.cancel();
      case 'log':
        return this.#log(effect.event);
    }
  }

  /**
   * Reopens the tables. After a disk failure it saves the hard state first, as a cheap test of whether the disk works.
   */
  async #openTables(): Promise<void> {
    const replica = this.#replica;
    replica.closeTables();
    try {
      if (!canSave(this.#state)) await replica.save(this.#state.hard);
      if (!this.self.signal.aborted && (await replica.openTables(this.#onDiskError))) this.#post({ kind: 'opened' });
    } catch (error) {
      this.#onDiskError(error as StateError);
    }
  }

  readonly #onSynced = (): void => {
    if (this.#replica.report !== null) this.#post({ kind: 'synced' });
  };

  readonly #onDiskError = (error: StateError): void => this.#post(this.#trouble(error));

  #trouble({ code, message }: StateError): Input {
    const kind = code === 'state_unusable' ? 'failed' : 'damaged';
    return { kind: 'trouble', trouble: { kind, detail: message } };
  }

  readonly #post = (input: Input): void => {
    if (this.self.signal.aborted) return;
    this.#inbox.push(input);
    this.self.send(this.self.pid, WAKE);
  };

  #publish(): void {
    const state = this.#state;
    const status = statusOf(state, isRestoring(this.#replica.storage));
    this.#subscribers.update(status, viewsOf(state, status, this.#revision));
    if (!state.isStopping) for (const event of this.#statusLog.linesFor(status, this.#env.now())) this.#log(event);
  }

  #log(event: ClusterLogEvent): void {
    const { node, pid } = this.self;
    logChannel.publish({ creation: pid.creation, line: logLine(CLUSTER_LOG, node, event) });
    if (event.code !== 'data_lost' && event.code !== 'memory_reset') return;
    const { settings, buckets } = this.#state;
    for (const bucket of new Set([...settings.buckets, ...buckets.keys()]))
      this.#subscribers.publish({ kind: 'dataLost', bucket });
  }

  #armTick(): void {
    const afterMs = tickAfterMs(this.#state);
    if (this.#timer !== null && this.#timer.afterMs <= afterMs) return;
    if (this.#timer !== null) this.self.cancelTimer(this.#timer.ref);
    this.#timer = { ref: this.self.sendAfter(afterMs, this.self.pid, TICK), afterMs };
  }
}
