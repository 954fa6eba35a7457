/**
 * The messages that the runtime itself makes: `{'DOWN', Ref, process, Object, Reason}`, `{'EXIT', Pid, Reason}`,
 * `{nodedown, Node}`. They are tuples, and readable by name: `down.reason`.
 */
import type { Atom } from '../term/atom.ts';
import { isAtom, nameAtom } from '../term/atom.ts';
import { ImproperList } from '../term/opaque.ts';
import { isPid, samePid, type Pid } from '../term/pid.ts';
import { isRef, sameRef, type Ref } from '../term/ref.ts';
import { isTagged, isTuple, Tuple, tuple2, type TupleOf } from '../term/tuple.ts';
import type { RemoteName, Self } from './self.ts';
import { unwrapSelf } from './targets.ts';

/** What servers are asked and told comes in tuples that begin so. */
export const GEN_CALL: Atom = nameAtom('$gen_call');
export const GEN_CAST: Atom = nameAtom('$gen_cast');
/** The first element of a DOWN whose monitor has no `tag` of its own. */
export const DOWN: Atom = nameAtom('DOWN');
const ALIAS = nameAtom('alias');
const EXIT = nameAtom('EXIT');
const PROCESS = nameAtom('process');
const NODEDOWN = nameAtom('nodedown');

/** `{Tag, Ref, process, Object, Reason}`: a monitored process ended, or could not be reached. */
export class Down extends Tuple {
  get ref(): Ref {
    return this[1] as Ref;
  }
  /** What was asked for: the pid, or `{Name, Node}`. */
  get object(): Pid | RemoteName {
    return this[3] as Pid | RemoteName;
  }
  get reason(): unknown {
    return this[4];
  }
}

/** `{'EXIT', Pid, Reason}`: an exit signal that was trapped. */
export class ExitMessage extends Tuple {
  get pid(): Pid {
    return this[1] as Pid;
  }
  get reason(): unknown {
    return this[2];
  }
}

export function createDown(ref: Ref, object: Pid | RemoteName, reason: unknown, tag: unknown): Down {
  const made = new Down(5);
  made[0] = tag;
  made[1] = ref;
  made[2] = PROCESS;
  made[3] = object;
  made[4] = reason;
  return made;
}

export function createExitMessage(pid: Pid, reason: unknown): ExitMessage {
  const made = new ExitMessage(3);
  made[0] = EXIT;
  made[1] = pid;
  made[2] = reason;
  return made;
}

export function createNodeDown(node: Atom): TupleOf<readonly [Atom, Atom]> {
  return tuple2(NODEDOWN, node);
}

/**
 * Matches the DOWN of that monitor, or of any.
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
 * What `demonitor` with `flush` looks for: any tuple of the size of a DOWN with that reference, whatever its tag, as
 * OTP does.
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

/** Is it known to match nothing that lacks this reference? */
export function isOnlyFor(ref: Ref, match: object | null): boolean {
  return (match as Tagged | null)?.[ONLY_FOR] === ref;
}

/**
 * Matches the trapped exit of that process, or of any.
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
 * Matches what `monitorNode` sends for that node, or for any: `{nodedown, Node}`, two atoms as in Erlang.
 *
 * ```ts
 * await self.receive(isNodeDown('n2@127.0.0.1'));
 * ```
 */
export function isNodeDown(node?: string): (message: unknown) => message is TupleOf<readonly [Atom, Atom]> {
  return (message): message is TupleOf<readonly [Atom, Atom]> =>
    isTagged(message, NODEDOWN, 2) && isAtom(message[1]) && (node === undefined || message[1].name === node);
}

/** `{'$gen_cast', Message}` */
export function isCast(message: unknown): message is Tuple {
  return message instanceof Tuple && message[0] === GEN_CAST && message.length === 2;
}

/** `{Pid, Tag}`: where an answer goes. */
export function isFrom(value: unknown): value is TupleOf<readonly [Pid, unknown]> {
  return value instanceof Tuple && value.length === 2 && isPid(value[0]);
}

/** `{[alias | Ref], Reply}`, or the DOWN of that monitor. */
export function isAnswerTo(ref: Ref, message: unknown): message is Tuple {
  const answered = answeredBy(message);
  return answered !== null && sameRef(answered, ref);
}

/** Of the request to which it would be the answer. */
export function answeredBy(message: unknown): Ref | null {
  if (!(message instanceof Tuple)) return null;
  const head = message[0];
  if (message.length === 2) return head instanceof ImproperList && isRef(head.tail) ? head.tail : null;
  return message.length === 5 && head === DOWN && isRef(message[1]) ? message[1] : null;
}

/** The alias that a caller waits at: the tag is `[alias | Ref]`, or a list that begins with that. Old OTP has none. */
export function aliasOf(tag: unknown): Ref | undefined {
  const first: unknown = tag instanceof ImproperList ? tag.elements[0] : Array.isArray(tag) && !isTuple(tag) && tag[0];
  const pair = first === ALIAS ? tag : first;
  const isPair = pair instanceof ImproperList && pair.elements.length === 1 && pair.elements[0] === ALIAS;
  return isPair && isRef(pair.tail) ? pair.tail : undefined;
}
