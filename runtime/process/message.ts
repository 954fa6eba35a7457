/**
 * The messages that the runtime creates: `{'DOWN', Ref, process, Object, Reason}`, `{'EXIT', Pid, Reason}` and
 * `{nodedown, Node}`. They are tuples, and the first two also have named fields, such as `down.reason`.
 */
import type { Atom } from '../term/atom.ts';
import { isAtom, nameAtom } from '../term/atom.ts';
import { ImproperList } from '../term/opaque.ts';
import { isPid, samePid, type Pid } from '../term/pid.ts';
import { isRef, sameRef, type Ref } from '../term/ref.ts';
import { isTagged, isTuple, Tuple, tuple2, type TupleOf } from '../term/tuple.ts';
import type { RemoteName, Self } from './self.ts';
import { unwrapSelf } from './targets.ts';

/** The tags of calls and casts to a server, as in OTP's `gen` module. */
export const GEN_CALL: Atom = nameAtom('$gen_call');
export const GEN_CAST: Atom = nameAtom('$gen_cast');
/** The first element of a DOWN whose monitor has no `tag` of its own. */
export const DOWN: Atom = nameAtom('DOWN');
const ALIAS = nameAtom('alias');
const EXIT = nameAtom('EXIT');
const PROCESS = nameAtom('process');
const NODEDOWN = nameAtom('nodedown');

/**
 * The message that a monitor delivers when its process exits or becomes unreachable. It is the tuple
 * `{'DOWN', Ref, process, Object, Reason}` of Erlang's `monitor/2`. The monitor's `tag` option replaces the first
 * element.
 */
export class Down extends Tuple {
  /** The reference that `monitor` returned. */
  get ref(): Ref {
    return this[1] as Ref;
  }
  /** The monitored pid, or `{Name, Node}` if the process was monitored by name. */
  get object(): Pid | RemoteName {
    return this[3] as Pid | RemoteName;
  }
  /** The exit reason. It is `noproc` if the process did not exist, and `noconnection` if its node is unreachable. */
  get reason(): unknown {
    return this[4];
  }
}

/**
 * The message that a process receives instead of an exit signal while it traps exits. It is the tuple
 * `{'EXIT', Pid, Reason}`, as in Erlang.
 */
export class ExitMessage extends Tuple {
  /** The linked process that exited, or the process that called `exit(pid, reason)`. */
  get pid(): Pid {
    return this[1] as Pid;
  }
  /** The reason of the exit signal. */
  get reason(): unknown {
    return this[2];
  }
}

export function createDown(ref: Ref, object: Pid | RemoteName, reason: unknown, tag: unknown): Down {
  const message = new Down(5);
  message[0] = tag;
  message[1] = ref;
  message[2] = PROCESS;
  message[3] = object;
  message[4] = reason;
  return message;
}

export function createExitMessage(pid: Pid, reason: unknown): ExitMessage {
  const message = new ExitMessage(3);
  message[0] = EXIT;
  message[1] = pid;
  message[2] = reason;
  return message;
}

export function createNodeDown(node: Atom): TupleOf<readonly [Atom, Atom]> {
  return tuple2(NODEDOWN, node);
}

/**
 * Returns a matcher for the `Down` message of the monitor `ref`, or of any monitor if `ref` is omitted.
 *
 * ```ts
 * const down = await self.receive(isDown(self.monitor(worker)));
 * ```
 */
export function isDown(ref?: Ref): (message: unknown) => message is Down {
  return onlyFor(
    ref,
    (message: unknown): message is Down => message instanceof Down && (ref === undefined || sameRef(message.ref, ref)),
  );
}

/**
 * Matches the message that `demonitor` removes with `flush`. As in OTP, this is any 5-tuple whose second element is
 * `ref`, whatever its tag.
 */
export function isDownOf(ref: Ref): (message: unknown) => boolean {
  return onlyFor(
    ref,
    (one: unknown) => one instanceof Tuple && one.length === 5 && isRef(one[1]) && sameRef(one[1], ref),
  );
}

const ONLY_FOR = Symbol('only for');

interface Tagged {
  [ONLY_FOR]?: Ref | undefined;
}

function onlyFor<M extends object>(ref: Ref | undefined, match: M): M {
  (match as Tagged)[ONLY_FOR] = ref;
  return match;
}

/** True if `match` is known to accept only messages that contain `ref`. */
export function isOnlyFor(ref: Ref, match: object | null): boolean {
  return (match as Tagged | null)?.[ONLY_FOR] === ref;
}

/**
 * Returns a matcher for the `ExitMessage` from `pid`, or from any process if `pid` is omitted. A process receives these
 * messages only while it traps exits.
 *
 * ```ts
 * const { reason } = await self.receive(isExit(worker));
 * ```
 */
export function isExit(pid?: Pid | Self): (message: unknown) => message is ExitMessage {
  return (message): message is ExitMessage =>
    message instanceof ExitMessage && (pid === undefined || samePid(message.pid, unwrapSelf(pid)));
}

/**
 * Returns a matcher for the message that `monitorNode` delivers for `node`, or for any node if `node` is omitted. As in
 * Erlang, the message is `{nodedown, Node}`, a tuple of two atoms.
 *
 * ```ts
 * await self.receive(isNodeDown('n2@127.0.0.1'));
 * ```
 */
export function isNodeDown(node?: string): (message: unknown) => message is TupleOf<readonly [Atom, Atom]> {
  return (message): message is TupleOf<readonly [Atom, Atom]> =>
    isTagged(message, NODEDOWN, 2) && isAtom(message[1]) && (node === undefined || message[1].name === node);
}

/** Matches `{'$gen_cast', Message}`. */
export function isCast(message: unknown): message is Tuple {
  return message instanceof Tuple && message[0] === GEN_CAST && message.length === 2;
}

/** Matches `{Pid, Tag}`, the reply address of a call. */
export function isFrom(value: unknown): value is TupleOf<readonly [Pid, unknown]> {
  return value instanceof Tuple && value.length === 2 && isPid(value[0]);
}

/** Matches the reply `{[alias | Ref], Reply}`, or the DOWN message of the monitor `ref`. */
export function isReplyTo(ref: Ref, message: unknown): message is Tuple {
  const answered = requestRefOf(message);
  return answered !== null && sameRef(answered, ref);
}

/** Returns the reference of the request that a reply or a DOWN message answers, or null for other messages. */
export function requestRefOf(message: unknown): Ref | null {
  if (!(message instanceof Tuple)) return null;
  const head = message[0];
  if (message.length === 2) return head instanceof ImproperList && isRef(head.tail) ? head.tail : null;
  return message.length === 5 && head === DOWN && isRef(message[1]) ? message[1] : null;
}

/**
 * Extracts the caller's alias from the tag of a call. The tag is `[alias | Ref]` or a list that starts with it. Callers
 * on old OTP versions have no alias.
 */
export function aliasOf(tag: unknown): Ref | undefined {
  const first: unknown = tag instanceof ImproperList ? tag.elements[0] : Array.isArray(tag) && !isTuple(tag) && tag[0];
  const pair = first === ALIAS ? tag : first;
  const isPair = pair instanceof ImproperList && pair.elements.length === 1 && pair.elements[0] === ALIAS;
  return isPair && isRef(pair.tail) ? pair.tail : undefined;
}
