/**
 * Tracks the links and monitors between other nodes and this node's worker threads, as their signals pass through the
 * system thread. A dead thread cannot notify other nodes, so the system thread does it instead. If the system thread
 * dies, the closed connections notify them.
 *
 * Each relation is stored as the control message that ends it, in a Latin-1 string, so outgoing signals need no
 * decoding. Crossing signals can leave a stale entry, but the receiver ignores the resulting message.
 */
import { OPERATION_AT, writeControl } from '../codec/control.ts';
import * as Op from '../codec/control-ops.ts';
import { readLatin1 } from '../codec/latin1.ts';
import * as Tag from '../codec/tags.ts';
import { TermReader } from '../codec/term-reader.ts';
import { TermWriter } from '../codec/term-writer.ts';
import { SteadyMap } from '../steady-map.ts';
import type { Atom } from '../term/atom.ts';
import { Exit } from '../term/exit-reason.ts';
import { isPid, type Pid } from '../term/pid.ts';
import type { Signal } from '../term/signal.ts';

const FIELDS_AT = 4;
const BREAK_LINK = headOf(3, Op.PAYLOAD_EXIT);
const DEMONITOR = headOf(4, Op.DEMONITOR_P);

const RELATION_OPS: ReadonlySet<unknown> = new Set([
  ...[Op.LINK, Op.UNLINK, Op.UNLINK_ID, Op.UNLINK_ID_ACK, Op.PAYLOAD_EXIT],
  ...[Op.MONITOR_P, Op.DEMONITOR_P, Op.PAYLOAD_MONITOR_P_EXIT],
  ...[Op.SPAWN_REQUEST, Op.SPAWN_REPLY],
]);

/** True if a control message creates or ends a link, a monitor or a spawn. Those are tied to a single connection. */
export const isRelationControl = (control: Uint8Array): boolean => RELATION_OPS.has(control[OPERATION_AT]);

type Monitor = Signal & { readonly kind: 'monitor' | 'demonitor' };

export class RemoteRelationTracker {
  /** Maps thread, node and final control message to whether the process was already dead when the relation began. */
  readonly #threads = new Map<number, Map<Atom, SteadyMap<string, boolean>>>();
  readonly #writer = new TermWriter(256);
  readonly #isAlive: (pid: Pid) => boolean;

  constructor(isAlive: (pid: Pid) => boolean) {
    this.#isAlive = isAlive;
  }

  /** Records a signal from another node to a process of `thread`. */
  onIncoming(thread: number, node: Atom, signal: Signal): void {
    switch (signal.kind) {
      case 'link':
        return this.#add(thread, node, this.#breakLink(signal.to, signal.from), !this.#isAlive(signal.to));
      case 'unlink': {
        const { id, from, to } = signal;
        this.#delete(thread, node, this.#breakLink(to, from));
        if (id !== null) this.#add(thread, node, this.#encode({ kind: 'unlinkAck', id, from: to, to: from }));
        return;
      }
      case 'linkExit':
        return this.#delete(thread, node, this.#breakLink(signal.to, signal.from));
      case 'monitor':
        return this.#add(thread, node, this.#down(signal), isPid(signal.to) && !this.#isAlive(signal.to));
      case 'demonitor':
        return this.#delete(thread, node, this.#down(signal));
      case 'down': {
        const { from, to, ref } = signal;
        return this.#delete(thread, node, this.#encode({ kind: 'demonitor', from: to, to: from, ref }));
      }
      case 'spawnReply': {
        const { to, result, ref, linked, monitored } = signal;
        if (!isPid(result)) return;
        if (linked) this.#add(thread, node, this.#breakLink(to, result));
        if (monitored) this.#add(thread, node, this.#encode({ kind: 'demonitor', from: to, to: result, ref }));
        return;
      }
      default:
    }
  }

  /** Records a control message from `thread` to another node. */
  onOutgoing(thread: number, node: Atom, control: Uint8Array): void {
    switch (control[OPERATION_AT]) {
      case Op.LINK:
        return this.#add(thread, node, BREAK_LINK + textOf(control, FIELDS_AT));
      case Op.UNLINK_ID: {
        const id = new TermReader(control, FIELDS_AT);
        id.term();
        return this.#delete(thread, node, BREAK_LINK + textOf(control, id.position));
      }
      case Op.MONITOR_P:
        return this.#add(thread, node, DEMONITOR + textOf(control, FIELDS_AT));
      case Op.DEMONITOR_P:
      case Op.PAYLOAD_EXIT:
      case Op.PAYLOAD_MONITOR_P_EXIT:
      case Op.UNLINK_ID_ACK:
        return this.#delete(thread, node, textOf(control, 0));
      default:
    }
  }

  /** Returns the thread to which a monitor from `node` was delivered. */
  threadOf(node: Atom, monitor: Monitor): number | undefined {
    if (this.#threads.size === 0) return undefined;
    const end = this.#down(monitor);
    return [...this.#threads].find(([, nodes]) => nodes.get(node)?.has(end))?.[0];
  }

  onNodeLost(node: Atom): void {
    for (const nodes of this.#threads.values()) nodes.delete(node);
  }

  /** Removes the relations of a lost thread, and yields the signals to send to other nodes on its behalf. */
  *take(thread: number, reason: unknown): Iterable<{ node: Atom; control: Uint8Array; payload: Uint8Array | null }> {
    const nodes = this.#threads.get(thread);
    this.#threads.delete(thread);
    const [why, noproc] = [new TermWriter(), new TermWriter()];
    why.term(reason, 'reason');
    noproc.term(Exit.noproc, 'reason');
    for (const [node, ends] of nodes ?? []) {
      for (const [end, wasDead] of [...ends].sort(([a], [b]) => rankOf(a) - rankOf(b))) {
        const control = Buffer.from(end, 'latin1');
        const operation = control[OPERATION_AT];
        const hasReason = operation === Op.PAYLOAD_EXIT || operation === Op.PAYLOAD_MONITOR_P_EXIT;
        yield { node, control, payload: hasReason ? (wasDead ? noproc : why).copy() : null };
      }
    }
  }

  #down({ from, to, ref }: Monitor): string {
    return this.#encode({ kind: 'down', from: to, to: from, ref, reason: undefined });
  }

  #breakLink(ours: Pid, theirs: Pid): string {
    return this.#encode({ kind: 'linkExit', from: ours, to: theirs, reason: undefined });
  }

  #encode(signal: Signal): string {
    const writer = this.#writer;
    writer.position = 0;
    writeControl(writer, signal);
    return textOf(writer.buffer, 0, writer.position);
  }

  #add(thread: number, node: Atom, end: string, wasDead = false): void {
    let nodes = this.#threads.get(thread);
    if (nodes === undefined) this.#threads.set(thread, (nodes = new Map()));
    let ends = nodes.get(node);
    if (ends === undefined) nodes.set(node, (ends = new SteadyMap()));
    if (!ends.has(end)) ends.set(end, wasDead);
  }

  #delete(thread: number, node: Atom, end: string): void {
    this.#threads.get(thread)?.get(node)?.delete(end);
  }
}

/** Orders link exits before the other signals, as in a normal process exit. */
const rankOf = (end: string): number => (end.startsWith(BREAK_LINK) ? 0 : 1);

function headOf(size: number, operation: number): string {
  return String.fromCharCode(Tag.SMALL_TUPLE, size, Tag.SMALL_INTEGER, operation);
}

function textOf(bytes: Uint8Array, start: number, end: number = bytes.length): string {
  return readLatin1(bytes, start, end);
}
