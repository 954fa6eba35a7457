/**
 * Process identifiers. A pid is 64 bits of number (`id`, `serial`) with the node's name and its creation,
 * which tells incarnations of a node apart. Pids of other runtimes are opaque and go back bit for bit.
 *
 * Pids made by this node carry the thread that the process lives on in the low bits of `serial`, so that
 * routing is a lookup: `serial = (count / 2^32) * 2^THREAD_BITS + thread`, `id = count mod 2^32`.
 *
 * Pids that were decoded are new objects: compare with `samePid` or `pid.equals`, never with `===`.
 */
import { showAs } from './show.ts';
import type { Atom } from './atom.ts';

export const THREAD_BITS = 10;
export const THREADS_MAX: number = 2 ** THREAD_BITS;
const THREAD_MASK = THREADS_MAX - 1;

export class Pid {
  /** `node` as terms have it. */
  readonly nodeAtom: Atom;
  readonly id: number;
  readonly serial: number;
  readonly creation: number;
  #key: string | undefined;
  /** Private, or Node would print the process, and all that it holds, with an uncaught error that has the pid. */
  #target: object | null = null;

  /** @internal processes are made by `spawn`, pids of others by the decoder */
  constructor(node: Atom, id: number, serial: number, creation: number) {
    this.nodeAtom = node;
    this.id = id;
    this.serial = serial;
    this.creation = creation;
  }

  /** The live process of this thread that the pid names, or null; set by its scheduler. @internal */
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

  /** One string per process, for use as a key. */
  get key(): string {
    return (this.#key ??= `${this.node}|${this.creation}|${this.serial}|${this.id}`);
  }

  equals(other: unknown): boolean {
    return isPid(other) && samePid(this, other);
  }

  toString(): string {
    return `#Pid<${this.node}.${this.id}.${this.serial}>`;
  }

  toJSON(): string {
    return this.toString();
  }
}

/**
 * True for the pid of a process, whatever node it is on.
 *
 * ```ts
 * if (isPid(message)) send(message, 'hello');
 * ```
 */
export function isPid(value: unknown): value is Pid {
  // The last decides (see kind.ts). After the others the engine knows the shape, and it costs nothing.
  return value instanceof Pid && value.constructor === Pid && Object.getPrototypeOf(value) === Pid.prototype;
}

/** Whether both name the same process: there may be several objects for one. */
export function samePid(a: Pid, b: Pid): boolean {
  return a === b || (a.id === b.id && a.serial === b.serial && a.creation === b.creation && a.nodeAtom === b.nodeAtom);
}

/** The thread a pid of this node lives on. Meaningless for pids of other nodes. */
export function pidThread(pid: Pid): number {
  return pid.serial & THREAD_MASK;
}

/** The running number of a pid of this node, within its thread. */
export function pidCount(pid: Pid): number {
  return pidCountOf(pid.id, pid.serial);
}

/** The same from the pid's two numbers. @internal */
export function pidCountOf(id: number, serial: number): number {
  return Math.floor(serial / THREADS_MAX) * 2 ** 32 + id;
}

/** The pid number `count` (up to 2^53) of a thread. @internal */
export function makePid(node: Atom, creation: number, thread: number, count: number): Pid {
  if (count < 0x1_0000_0000) return new Pid(node, count, thread, creation);
  return new Pid(node, count >>> 0, Math.floor(count / 2 ** 32) * THREADS_MAX + thread, creation);
}

/** A pid that nobody has, for what is sent from outside of any process of that thread. @internal */
export function nobodyOf(at: { readonly nodeName: Atom; readonly creation: number; readonly thread: number }): Pid {
  return makePid(at.nodeName, at.creation, at.thread, 0);
}

showAs(Pid.prototype, function (this: Pid) {
  return this.toString();
});
