/**
 * The process of a supervisor: a server that traps exits and handles the requests of OTP's supervisor, such as
 * `which_children`. It replies with OTP terms, so an Erlang node can call it too. A `ChildKeeper` manages the children.
 */
import { copyTerm, innerOf, nameAtom, NodeLocal, tuple2, tuple3 } from '../../runtime/internal.ts';
import { Exit, isPid, isTagged, isTuple, type Atom, type Pid, type Self } from '../../runtime/index.ts';
import {
  BAD_RETURN,
  BAD_START_SPEC,
  ERROR,
  EXIT,
  GEN_CAST,
  IGNORE,
  NOTSUP,
  OK,
  START_SPEC,
  SUPERVISOR_DATA,
  UNKNOWN_REQUEST,
} from '../atoms.ts';
import { ChildSpecError, otpError } from '../errors.ts';
import { callServer, placeOfTarget, resolveServer, type Place } from '../server/call.ts';
import { Next, type CallResult, type CastResult, type InitResult, type ServerRef } from '../server/gen-server-types.ts';
import type { ServerCallbacks } from '../server/server-process.ts';
import {
  checkChildSpecs,
  describeSpec,
  placeOf,
  type ChildSpec,
  type ClassStart,
  type Start,
} from '../start/child-spec.ts';
import { packName } from '../start/names.ts';
import { moduleOf } from '../start/start-class.ts';
import { madeSendable } from '../start/start.ts';
import { reportChild, WaitingExits, type ChildKeeper, type KeeperContext } from './child-keeper.ts';
import { DynamicChildren } from './dynamic-children.ts';
import { reportOrphans, recordParent } from './orphans.ts';
import { RestartWindow } from './restart-intensity.ts';
import { startingChildren, mayBeAlive } from './start-child.ts';
import { StaticChildren } from './static-children.ts';
import { checkFlags, type CheckedFlags } from './supervisor-flags.ts';

export const WHICH_CHILDREN: Atom = nameAtom('which_children');
export const COUNT_CHILDREN: Atom = nameAtom('count_children');
export const RESTART_CHILD: Atom = nameAtom('restart_child');
export const TERMINATE_CHILD: Atom = nameAtom('terminate_child');
export const DELETE_CHILD: Atom = nameAtom('delete_child');
export const GET_CHILDSPEC: Atom = nameAtom('get_childspec');
const TRY_AGAIN_RESTART = nameAtom('try_again_restart');
const INIT = nameAtom('init');

/** The callbacks of the application's supervisor class. */
interface SupervisorCallbacks {
  init(args: unknown, self: Self): unknown;
  /** The name in reports. Default: the name of the class. */
  readonly name?: string;
}

export class SupervisorProcess implements ServerCallbacks {
  readonly #self: Self;
  readonly #callbacks: SupervisorCallbacks;
  readonly #makeKeeper: KeeperMaker;
  readonly #exits: WaitingExits;
  #keeper: ChildKeeper | null = null;

  get face(): { name: string; kind: 'supervisor' } {
    return { name: this.#callbacks.name ?? this.#callbacks.constructor.name, kind: 'supervisor' };
  }

  constructor(self: Self, callbacks: SupervisorCallbacks, makeKeeper: KeeperMaker = makeNamedKeeper) {
    this.#self = self;
    this.#callbacks = callbacks;
    this.#makeKeeper = makeKeeper;
    this.#exits = new WaitingExits(self);
  }

  async init(args: unknown): Promise<InitResult<null>> {
    this.#self.trapExit(true);
    const inner = innerOf(this.#self);
    recordParent(inner.scheduler.find(inner.server?.parent ?? inner.pid), inner);
    if (inner.server !== null) inner.server.beforeEnd = () => reportOrphans(inner, () => this.childPids());
    const returned = await this.#callbacks.init(args, this.#self);
    if (returned === IGNORE) return Next.ignore();
    const given = readInit(returned);
    if (given === undefined) {
      return Next.fail(tuple2(BAD_RETURN, tuple3(nameAtom(this.face.name), INIT, returned)));
    }
    const made = this.#makeKeeper(given, (flags) => this.#createContext(flags));
    if ('failed' in made) return Next.fail(made.failed);
    this.#keeper = made.keeper;
    const failed = await made.keeper.startAll();
    return failed === null ? Next.ok(null) : Next.fail(tuple2(Exit.shutdown, failed));
  }

  #createContext(flags: CheckedFlags): KeeperContext {
    const self = this.#self;
    // Use the scheduler's clock, which a simulation controls.
    const { scheduler } = innerOf(self);
    const now = (): number => scheduler.env.now();
    const restarts = new RestartWindow(flags.intensity, flags.periodMs);
    return {
      self,
      flags,
      exits: this.#exits,
      now,
      exceedsIntensity: () => restarts.add(now()),
      // Deliver the message without copying it, because an id may be a class.
      tryAgainLater: (id) => scheduler.find(self.pid)?.deliver(tuple2(GEN_CAST, tuple2(TRY_AGAIN_RESTART, id))),
      report: (context, reason, id, pid) => reportChild(self, context, reason, id, pid),
      isAlive: (pid) => mayBeAlive(self, pid),
    };
  }

  childPids(): readonly Pid[] {
    const known = (this.#keeper?.whichChildren() ?? []).map((child) => (child as readonly unknown[])[1]).filter(isPid);
    return known.concat(startingChildren(this.#self));
  }

  get #children(): ChildKeeper {
    if (this.#keeper === null) throw new TypeError('The supervisor has not finished its init.');
    return this.#keeper;
  }

  async handleCall(request: unknown): Promise<CallResult<null, unknown>> {
    return Next.reply(madeSendable(await this.#answer(request)), null);
  }

  async #answer(request: unknown): Promise<unknown> {
    const children = this.#children;
    if (request === WHICH_CHILDREN) return children.whichChildren();
    if (request === COUNT_CHILDREN) {
      const counts = children.countChildren();
      return Object.entries(counts).map(([name, count]) => tuple2(nameAtom(name), count as number));
    }
    if (!isTuple(request) || request.length !== 2) return tuple2(ERROR, tuple2(UNKNOWN_REQUEST, request));
    const [what, subject] = request;
    switch (what) {
      case START_CHILD:
        if (subject instanceof NodeLocal) return children.startChild(subject.value);
        // The request is from another node. It may pass arguments to a template, but it may not name a module.
        if (!Array.isArray(subject) || (await children.loadsModulesFrom?.(subject)) === true)
          return tuple2(ERROR, NOTSUP);
        return children.startChild(subject);
      case RESTART_CHILD:
        return children.restartChild(subject);
      case TERMINATE_CHILD:
        return children.terminateChild(subject);
      case DELETE_CHILD:
        return children.deleteChild(subject);
      case GET_CHILDSPEC:
        return children.childSpec(subject);
      default:
        return tuple2(ERROR, tuple2(UNKNOWN_REQUEST, request));
    }
  }

  async handleCast(message: unknown): Promise<CastResult<null>> {
    if (!isTagged(message, TRY_AGAIN_RESTART, 2)) return Next.noreply(null);
    return this.#then(await this.#children.tryAgain(message[1]));
  }

  handleInfo(message: unknown): Promise<CastResult<null>> | CastResult<null> {
    if (!isTagged(message, EXIT, 3) || !isPid(message[1]) || this.#exits.wasClaimed(message[1]))
      return Next.noreply(null);
    return this.#children.onExit(message[1], message[2]).then((ends) => this.#then(ends));
  }

  #then(ends: boolean): CastResult<null> {
    return ends ? Next.stop(Exit.shutdown, null) : Next.noreply(null);
  }

  handleContinue(): CastResult<null> {
    return Next.noreply(null);
  }

  async terminate(): Promise<void> {
    await this.#keeper?.endAll();
  }
}

/** The flags and children that `init` returned, before validation. */
interface GivenInit {
  readonly flags: unknown;
  readonly children: readonly unknown[];
}

/** Validates the result of `init`. Returns the `ChildKeeper`, or the reason why the start fails. */
export type KeeperMaker = (
  given: GivenInit,
  createContext: (flags: CheckedFlags) => KeeperContext,
) => { readonly keeper: ChildKeeper } | { readonly failed: unknown };

const makeNamedKeeper: KeeperMaker = (given, createContext) => {
  let wrong: Atom = SUPERVISOR_DATA;
  try {
    const flags = checkFlags(given.flags);
    wrong = START_SPEC;
    const simple = flags.strategy === 'simpleOneForOne';
    if (simple && given.children.length !== 1)
      return { failed: tuple2(BAD_START_SPEC, given.children.map(describeSpec)) };
    const specs = checkChildSpecs(given.children, flags.autoShutdown);
    const context = createContext(flags);
    const [template] = specs;
    const dynamic = simple && template !== undefined;
    return { keeper: dynamic ? new DynamicChildren(context, template) : new StaticChildren(context, specs) };
  } catch (error) {
    if (error instanceof ChildSpecError) return { failed: tuple2(wrong, error.reason) };
    throw error;
  }
};

/** Accepts an object with flags and children, or OTP's `{ok, {Flags, Children}}`. */
function readInit(returned: unknown): GivenInit | undefined {
  if (isTagged(returned, OK, 2) && isTuple(returned[1]) && returned[1].length === 2) {
    const [flags, children] = returned[1];
    return Array.isArray(children) ? { flags, children } : undefined;
  }
  if (typeof returned !== 'object' || returned === null) return undefined;
  const { children } = returned as { children?: unknown };
  return Array.isArray(children) ? { flags: returned, children } : undefined;
}

// A child spec reaches its supervisor as a `NodeLocal`, which only processes of this node can send. On the same thread,
// a function or class is passed directly. For another thread, a class is passed as its module.

const START_CHILD: Atom = nameAtom('start_child');

/** Sends synchronously if the name resolves synchronously, so that the caller's next message cannot overtake it. */
export async function askToStart(self: Self, to: ServerRef, pack: (place: Place) => unknown): Promise<unknown> {
  const found = resolveServer(self, to);
  const place = placeOfTarget(self, found instanceof Promise ? await found : found);
  return callServer(self, to, tuple2(START_CHILD, pack(place)), Infinity);
}

/** Prepares a child spec for sending. @throws `badarg` if a start function would have to leave its thread */
export function packSpec(place: Place, spec: ChildSpec): unknown {
  const { start } = spec;
  if (place === 'thread' && isCode(start)) {
    const rest: object = { ...spec, start: undefined };
    return new NodeLocal({ ...(copyTerm(rest) as object), start });
  }
  if (typeof start === 'function') {
    throw otpError('function_not_sendable', {
      receiver: 'a supervisor',
      expected: 'a class with static module, or { module, exported, args }',
    });
  }
  return packData(place, isCode(start) ? { ...spec, start: packClass(start) } : spec);
}

/** Prepares a spec that contains no code, or the arguments of a child, for sending. */
export function packData(place: Place, data: unknown): unknown {
  return place === 'away' ? data : new NodeLocal(copyTerm(data));
}

function packClass(start: ClassStart): Start {
  const { name, ...place } = placeOf(start);
  const named = name === undefined ? {} : { name: packName(name) as never };
  return { ...moduleOf(start.server), ...place, ...named, args: [start.args] };
}

/** Whether the start holds a function or class itself, rather than the name of an export. */
function isCode(start: unknown): start is ClassStart | ((...args: never[]) => unknown) {
  return typeof start === 'function' || (typeof start === 'object' && start !== null && 'server' in start);
}
