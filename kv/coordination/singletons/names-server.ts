/**
 * The process `Paxtor.Names`, on the thread that started the node: says what this node can run and how much it does,
 * and starts here what other nodes place on it. It also says when a singleton has another runner: who still calls one
 * on a node that stands still would go on until that is disconnected.
 */
import { Exit, isDown, type Atom, type Pid, type Self } from '../../../runtime/index.ts';
import { addTo, innerOf, nameAtom, removeFrom, tuple2 } from '../../../runtime/internal.ts';
import {
  Next,
  Supervisor,
  type CallResult,
  type CastResult,
  type From,
  type RequestOf,
} from '../../../supervisors/index.ts';
import { replyTo } from '../../../supervisors/server/call.ts';
import { KeyMap } from '../../key-map.ts';
import type { Key } from '../../paxos/messages.ts';
import { castTerm, castTo, CLUSTER } from '../../server/cast.ts';
import type { Shape } from '../../server/shape.ts';
import { StoreServer } from '../../server/store-server.ts';
import { isNamesCast, isNamesRequest, NAMES_SERVER, NODE_STOPS, takenTerm } from './messages.ts';
import type { LeaveRequest, LooksCast, NamesCast, NamesRequest, RunsCast, TakenCast } from './messages.ts';
import { runWhenAsked } from './runner.ts';
import { askRunner } from './runners.ts';
import { findStart, toStart } from './spec.ts';
import { markInternal } from '../../server/processes.ts';

const isAnyDown = isDown();
/** How long a node that stops waits for the next of what it runs to go on elsewhere. */
const LEAVE_MS = 20_000;
/**
 * So many are asked to leave at a time, or their moves would keep the members from hearing anybody's beats. While they
 * take their time more are asked now and then: up to `SLOW_MAX`, and beyond while none of them ends.
 */
const LEAVING_MAX = 32;
const SLOW_MAX = 256;
const MORE_MS = 100;
const MORE: Atom = nameAtom('$more');

class NamesServer extends StoreServer<null, NamesRequest, NamesCast, null> {
  protected override readonly asks: Shape = isNamesRequest;
  protected override readonly tells: Shape = isNamesCast;
  readonly #runners: Map<string, Pid> = new Map();
  /** By their runners. One that is killed, or dies with its thread, frees the lock and cannot end what it ran. */
  readonly #singletons: Map<string, Pid> = new Map();
  /** Who wants to know of other runners: by the key of the lock, and each one's key by its pid. */
  readonly #lookers: Map<Key, Set<Pid>> = new KeyMap();
  readonly #looks: Map<string, LooksCast> = new Map();
  /** Who waits until nothing runs here any more: the node stops. */
  #leaving: From<null> | null = null;
  /** Runners that have not been asked to leave yet. */
  #unasked: Pid[] = [];
  /** Since more were last asked. */
  #ended = 0;
  #waitedMs = 0;

  protected override begin(): ReturnType<typeof Next.ok<null>> {
    return Next.ok(null);
  }

  protected override onCall(
    request: RequestOf<NamesRequest>,
    from: From<never>,
  ): CallResult<null, number | Pid | null> {
    if (request.kind === 'leave') return this.#leave(from);
    const { scheduler } = innerOf(this.self);
    if (this.#leaving !== null || findStart(scheduler, request) === null) return Next.reply(null, null);
    if (request.kind === 'offer') return Next.reply(this.#runners.size, null);
    const { key, shutdown, idleMs, isNext, module, exported, args, thread } = request;
    const start = toStart(scheduler, request);
    if (start === null) return Next.reply(null, null);
    const job = { key, start, shutdown, idleMs, sent: { module, exported, args, thread } };
    return Next.reply(
      this.self.spawn((own) => runWhenAsked(own, job, isNext)),
      null,
    );
  }

  protected override onCast(cast: NamesCast): CastResult<null> {
    if (cast.kind === 'looks') this.#onLooks(cast);
    else if (cast.kind === 'started') this.#singletons.set(cast.runner.key, cast.singleton);
    else {
      if (cast.kind === 'runs') this.#onRuns(cast);
      for (const looker of this.#lookers.get(cast.key) ?? []) this.self.send(looker, takenTerm(cast.runner));
    }
    return Next.noreply(null);
  }

  #onLooks(cast: LooksCast): void {
    this.self.monitor(cast.looker);
    this.#looks.set(cast.looker.key, cast);
    addTo(this.#lookers, cast.key, cast.looker);
  }

  #onRuns({ key, runner }: RunsCast): void {
    const { self } = this;
    self.monitor(runner);
    this.#runners.set(runner.key, runner);
    if (this.#leaving !== null) self.exit(runner, NODE_STOPS);
    const taken = castTerm({ kind: 'taken', key, runner } satisfies TakenCast);
    for (const node of self.nodes()) self.send(tuple2(NAMES_SERVER, nameAtom(node)), taken);
  }

  override handleInfo(message: unknown): CastResult<null> {
    if (isAnyDown(message)) this.#onEnd((message.object as Pid).key);
    else if (message === MORE) this.#askMore();
    return Next.noreply(null);
  }

  #onEnd(pid: string): void {
    const looks = this.#looks.get(pid);
    if (looks !== undefined) removeFrom(this.#lookers, looks.key, looks.looker);
    this.#looks.delete(pid);
    const singleton = this.#singletons.get(pid);
    if (this.#singletons.delete(pid)) this.self.exit(singleton as Pid, Exit.kill);
    if (!this.#runners.delete(pid) || this.#leaving === null) return;
    this.#ended += 1;
    this.#ask(1);
    this.#answerWhenLeft();
  }

  #leave(from: From<null>): CallResult<null, null> {
    this.#leaving = from;
    this.#unasked = [...this.#runners.values()];
    this.#askMore();
    this.#answerWhenLeft();
    return Next.noreply(null);
  }

  #askMore(): void {
    const { size } = this.#runners;
    const hasRoom = this.#ended === 0 || size - this.#unasked.length < SLOW_MAX;
    if (hasRoom && this.#ended < LEAVING_MAX) this.#ask(LEAVING_MAX - this.#ended);
    this.#waitedMs = this.#ended > 0 ? 0 : this.#waitedMs + MORE_MS;
    this.#ended = 0;
    if (size === 0 || this.#leaving === null) return;
    if (this.#waitedMs <= LEAVE_MS) return void this.self.sendAfter(MORE_MS, this.self.pid, MORE);
    const text = `${size} of the singletons here did not end within ${LEAVE_MS} ms: what they would hand over is lost`;
    castTo(this.self, CLUSTER, { kind: 'said', code: 'singleton_error', text });
    replyTo(this.self, this.#leaving, null);
  }

  #ask(count: number): void {
    for (const runner of this.#unasked.splice(-count)) this.self.exit(runner, NODE_STOPS);
  }

  #answerWhenLeft(): void {
    if (this.#leaving !== null && this.#runners.size === 0) replyTo(this.self, this.#leaving, null);
  }
}

/** For a node that stops: all that it runs ends and goes on elsewhere, for as long as that gets on. */
export async function leaveNames(self: Self): Promise<void> {
  await askRunner(self, NAMES_SERVER, { kind: 'leave' } satisfies LeaveRequest, Infinity);
}

/** Called on the thread that started the node; ends with it. */
export async function startNamesServer(self: Self): Promise<void> {
  const start = (own: Self): Promise<Pid> => {
    markInternal(own);
    return NamesServer.startLink(null, { self: own, name: NAMES_SERVER });
  };
  const supervisor = await Supervisor.startLink({ children: [{ id: 'names', start }] }, { self });
  self.unlink(supervisor);
}
