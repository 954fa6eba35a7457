/**
 * Process identifiers. A pid consists of a 64-bit number (`id` and `serial`), the node's name, and the node's creation,
 * which distinguishes its incarnations. Pids of Erlang nodes are opaque and are sent back unchanged.
 *
 * The pids of this node store the thread of the process in the low bits of `serial`, so routing needs no search:
 * `serial = (count / 2^32) * 2^THREAD_BITS + thread` and `id = count mod 2^32`.
 */
import { showAs } from './show.ts';
import type { Atom } from './atom.ts';

export const THREAD_BITS = 10;
export const THREADS_MAX: number = 2 ** THREAD_BITS;
const THREAD_MASK = THREADS_MAX - 1;

/**
 * The identifier of a process. It is valid on all nodes and can be sent in messages. Several objects can identify the
 * same process, so compare pids with `equals` or by `key`, never with `===`.
 */
export class Pid {
  /** The node name as an atom. */
  readonly nodeAtom: Atom;
  /** Together with `serial`, identifies the process on its node. */
  readonly id: number;
  /** The second number of the pid. On a quorate node, its lowest 10 bits are the thread of the process. */
  readonly serial: number;
  /** Distinguishes incarnations of the node, so that a pid does not match a process after a restart. */
  readonly creation: number;
  #key: string | undefined;
  /**
   * The field is private so that Node.js does not print the whole process with an uncaught error that contains the pid.
   */
  #target: object | null = null;

  /** Only `spawn` and the decoder create pids. @internal */
  constructor(node: Atom, id: number, serial: number, creation: number) {
    this.nodeAtom = node;
    this.id = id;
    this.serial = serial;
    this.creation = creation;
  }

  /** The live process on this thread that has this pid, or null. The scheduler sets it. @internal */
  get target(): object | null {
    return this.#target;
  }

  /** @internal */
  set target(process: object | null) {
    this.#target = process;
  }

  /** The name of the node that the process runs on. */
  get node(): string {
    return this.nodeAtom.name;
  }

  /** A string that is unique to the process, for use as a Map key. */
  get key(): string {
    return (this.#key ??= `${this.node}|${this.creation}|${this.serial}|${this.id}`);
  }

  /** Returns whether `other` is a pid of the same process. */
  equals(other: unknown): boolean {
    return isPid(other) && samePid(this, other);
  }

  /** Returns a string of the form `#Pid<node.id.serial>`. */
  toString(): string {
    return `#Pid<${this.node}.${this.id}.${this.serial}>`;
  }

  /** Returns the result of `toString`, for `JSON.stringify`. */
  toJSON(): string {
    return this.toString();
  }
}

/**
 * Returns whether the value is a pid, on any node. It does not check that the process is alive.
 *
 * ```ts
 * if (isPid(message)) send(message, 'hello');
 * ```
 */
export function isPid(value: unknown): value is Pid {
  // Only the prototype check is needed (see kind.ts). The first two checks tell V8 the object's shape, which makes it
  // free.
  return value instanceof Pid && value.constructor === Pid && Object.getPrototypeOf(value) === Pid.prototype;
}

/** Whether two pid objects identify the same process. */
export function samePid(a: Pid, b: Pid): boolean {
  return a === b || (a.id === b.id && a.serial === b.serial && a.creation === b.creation && a.nodeAtom === b.nodeAtom);
}

/** Returns the thread of a local pid. The result is meaningless for pids of other nodes. */
export function pidThread(pid: Pid): number {
  return pid.serial & THREAD_MASK;
}

/** Returns the sequence number of a local pid within its thread. */
export function pidCount(pid: Pid): number {
  return pidCountOf(pid.id, pid.serial);
}

/** Like `pidCount`, given the two numbers of the pid. @internal */
export function pidCountOf(id: number, serial: number): number {
  return Math.floor(serial / THREADS_MAX) * 2 ** 32 + id;
}

/** Creates the pid with the sequence number `count` (up to 2^53) on a thread. @internal */
export function makePid(node: Atom, creation: number, thread: number, count: number): Pid {
  if (count < 0x1_0000_0000) return new Pid(node, count, thread, creation);
  return new Pid(node, count >>> 0, Math.floor(count / 2 ** 32) * THREADS_MAX + thread, creation);
}

/** Returns a pid that no process has. It is the sender of signals that are sent from outside any process. @internal */
export function placeholderPid(at: {
  readonly nodeName: Atom;
  readonly creation: number;
  readonly thread: number;
}): Pid {
  return makePid(at.nodeName, at.creation, at.thread, 0);
}

showAs(Pid.prototype, function (this: Pid) {
  return this.toString();
});
