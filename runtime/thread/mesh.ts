/**
 * Carries messages between the threads of a node, over one port for each pair of threads. Everything that a thread
 * sends to another in one event loop turn travels as one batch of records (records.ts). Large batches are transferred
 * instead of copied. Order is preserved for each pair of threads, including notices about nodes.
 *
 * Data from other threads is trusted. New atoms in data from another node count against the budget of its connection.
 */
import { receiveMessageOnPort, type MessagePort } from 'node:worker_threads';
import { reportFault } from '../channels.ts';
import { AtomBudget, CONNECTION_ATOMS_MAX, OWN_ATOMS } from '../codec/atom-budget.ts';
import type { DecodeOptions } from '../codec/byte-reader.ts';
import { readControl, readRemoteSignal, type PendingSignal } from '../codec/control.ts';
import { readLatin1 } from '../codec/latin1.ts';
import { TermReader } from '../codec/term-reader.ts';
import { TermWriter } from '../codec/term-writer.ts';
import type { Env } from '../env.ts';
import { hasCode } from '../errors.ts';
import { dispatchForeign } from '../process/dispatch.ts';
import type { Scheduler } from '../process/scheduler.ts';
import type { Atom } from '../term/atom.ts';
import { senderNode, type Signal } from '../term/signal.ts';
import * as Kind from './record-kinds.ts';
import {
  readSignal,
  readSized,
  UNREADABLE,
  writeAnswer,
  writeForward,
  writeMalformed,
  writeNode,
  writeNumbered,
  writeQuestion,
  writeRemote,
  writeRemoteFloats,
  writeSignal,
  type Origin,
} from './records.ts';

/** Handlers for the records that are not addressed to a process. */
interface MeshEvents {
  /** On the system thread: `source` forwards a signal to a node. `bytes` is the size that `forward` returned there. */
  onForward(source: number, bytes: number, node: Atom, control: Uint8Array, payload: Uint8Array | null): void;
  /** The system thread acknowledges `bytes` of the data that this thread forwarded to a node. */
  onAccepted(node: Atom, bytes: number, large: boolean): void;
  onWatch(node: Atom): void;
  /** A payload from that connection could not be decoded. */
  onMalformed(connectionId: number, why: string): void;
  onNodeUp(node: Atom, hasProcesses: boolean): void;
  onNodeLost(node: Atom, connectionId: number): void;
  onQuestion(question: unknown): Promise<unknown>;
  onAnswer(id: number, answer: unknown): void;
  /** The port to a thread has closed, and everything that the thread sent has been delivered. */
  onClosed(thread: number): void;
  /** Called before each batch is read. It may attach and detach threads, including the sender of the batch. */
  readonly beforeBatch: (() => void) | undefined;
}

interface Connection extends Outgoing {
  /** A batch that was received but not read yet. */
  taken: Batch | null;
  /** On the system thread: the number of losses of each node that the other thread has not yet acknowledged. */
  readonly unseen: Map<Atom, number>;
}

export class Mesh {
  readonly #scheduler: Scheduler;
  readonly #node: string;
  readonly #endOfTurn: Env['endOfTurn'];
  readonly #events: MeshEvents;
  readonly #connections = new Map<number, Connection>();
  readonly #waiting: Connection[] = [];
  /** The atom budget of each connection to another node. */
  readonly #atoms = new Map<number, AtomBudget>();
  readonly #atomsMax: number | undefined;
  /** Between threads, a whole-number float was always a `Float`. It stays one, as it does within a thread. */
  readonly #decode: DecodeOptions = {
    pid: (pid) => this.#scheduler.canonical(pid),
    keepFloats: true,
    isOwnNode: true,
    atoms: OWN_ATOMS,
  };
  #armed = false;

  constructor(scheduler: Scheduler, endOfTurn: Env['endOfTurn'], events: MeshEvents, atomsMax?: number) {
    this.#scheduler = scheduler;
    this.#node = scheduler.nodeName.name;
    this.#endOfTurn = endOfTurn;
    this.#events = events;
    this.#atomsMax = atomsMax;
  }

  get threads(): readonly number[] {
    return [...this.#connections.keys()];
  }

  attach(thread: number, port: MessagePort): void {
    this.detach(thread);
    const connection: Connection = {
      port,
      writer: new TermWriter(BATCH_BYTES_FIRST),
      isWriting: false,
      nested: null,
      calls: 0,
      taken: null,
      unseen: new Map(),
    };
    this.#connections.set(thread, connection);
    port.on('message', (batch: Batch) => {
      connection.taken = batch;
      this.#events.beforeBatch?.();
      this.#readTaken(thread, connection);
    });
    const onClose = (): void => {
      if (this.#connections.get(thread)?.port !== port) return;
      this.#connections.delete(thread);
      this.#events.onClosed(thread);
    };
    port.on('close', onClose);
    // The other thread may have ended during this thread's startup, before the listener existed. A closed port has no
    // ref.
    if (!(port as MessagePort & { hasRef(): boolean }).hasRef()) onClose();
    port.unref();
  }

  /**
   * Delivers a lost thread's remaining signals and reports it as closed, without waiting for its port's `close` event.
   * A busy thread can learn of the replacement before that event, and a thread that is blocked in a system call does
   * not close its port.
   */
  detach(thread: number): void {
    const former = this.#connections.get(thread);
    if (former === undefined) return;
    this.#readTaken(thread, former);
    this.catchUp(thread);
    this.#connections.delete(thread);
    former.port.close();
    this.#events.onClosed(thread);
  }

  /** Synchronously delivers the pending batches from a thread, which precede its later control calls. */
  catchUp(thread: number, isEnough: () => boolean = () => false): void {
    const port = this.#connections.get(thread)?.port;
    for (let next; port !== undefined && !isEnough() && (next = receiveMessageOnPort(port)) !== undefined;)
      this.#onBatch(thread, bytesOf(next.message as Batch));
  }

  /** Returns false if the thread does not exist. @throws `not_sendable` */
  sendSignal(thread: number, signal: Signal): boolean {
    if (signal.kind === 'monitor' && signal.isCall === true) this.#beforeCall(thread);
    return this.#write(thread, writeSignal, signal) > 0;
  }

  #beforeCall(thread: number): void {
    const connection = this.#connections.get(thread);
    if (connection === undefined) return;
    if (connection.calls >= BATCH_CALLS_MAX) post(connection);
    connection.calls += 1;
  }

  /** Passes a signal from another node to the thread of its receiver. The payload stays encoded. */
  passOn(
    thread: number,
    origin: Origin,
    pending: PendingSignal,
    payload: Uint8Array | null,
    keepFloats: boolean,
  ): boolean {
    return this.#write(thread, keepFloats ? writeRemoteFloats : writeRemote, origin, pending, payload) > 0;
  }

  /** Returns the size of the record in bytes, or 0 if the system thread does not exist. @throws `not_sendable` */
  forward(systemThread: number, node: Atom, signal: Signal): number {
    // A call to another node begins with an ordinary monitor.
    if (signal.kind === 'monitor') this.#beforeCall(systemThread);
    return this.#write(systemThread, writeForward, node, signal);
  }

  accept(thread: number, node: Atom, bytes: number, large: boolean): boolean {
    return this.#write(thread, writeNumbered, large ? Kind.ACCEPTED_LARGE : Kind.ACCEPTED, node, bytes) > 0;
  }

  watchNode(systemThread: number, node: Atom): boolean {
    return this.#write(systemThread, writeNode, Kind.WATCH, node) > 0;
  }

  /** Tells the system thread that a payload from a connection could not be decoded. */
  reportMalformed(systemThread: number, connectionId: number, why: string): boolean {
    return this.#write(systemThread, writeMalformed, connectionId, why) > 0;
  }

  /** Returns false if the thread does not exist. */
  ask(thread: number, id: number, question: unknown): boolean {
    return this.#write(thread, writeQuestion, id, question) > 0;
  }

  notifyNodeUp(thread: number, node: Atom, hasProcesses: boolean): void {
    this.#write(thread, writeNumbered, Kind.NODE_UP, node, Number(hasProcesses));
  }

  /** Notifies all other threads of a lost node. */
  notifyNodeLost(node: Atom, connectionId: number): void {
    for (const [thread, { unseen }] of this.#connections) {
      this.#write(thread, writeNumbered, Kind.NODE_LOST, node, connectionId);
      unseen.set(node, (unseen.get(node) ?? 0) + 1);
    }
  }

  /** True if `thread` wrote the current record before it learned of the latest loss of `node`. */
  isBehind(thread: number, node: Atom): boolean {
    return this.#connections.get(thread)?.unseen.has(node) === true;
  }

  /** Releases the atom budget of a closed connection. */
  forgetConnection(connectionId: number): void {
    this.#atoms.delete(connectionId);
  }

  close(): void {
    this.flush();
    for (const { port } of this.#connections.values()) port.close();
    this.#connections.clear();
  }

  /**
   * Appends a record and returns its size, or 0 if the thread does not exist. The record's arguments are passed
   * individually to avoid allocating a closure for each message.
   */
  #write<A, B, C>(thread: number, record: (writer: TermWriter, a: A, b: B, c: C) => void, a: A, b: B, c: C): number;
  #write<A, B>(thread: number, record: (writer: TermWriter, a: A, b: B) => void, a: A, b: B): number;
  #write<A>(thread: number, record: (writer: TermWriter, a: A) => void, a: A): number;
  #write(
    thread: number,
    record: (writer: TermWriter, a: unknown, b: unknown, c: unknown) => void,
    a: unknown,
    b?: unknown,
    c?: unknown,
  ): number {
    const connection = this.#connections.get(thread);
    if (connection === undefined) return 0;
    if (connection.isWriting) {
      const own = new TermWriter();
      record(own, a, b, c);
      (connection.nested ??= []).push(own.copy());
      return own.position;
    }
    const { writer } = connection;
    const before = writer.position;
    connection.isWriting = true;
    try {
      record(writer, a, b, c);
      return writer.position - before;
    } catch (error) {
      writer.position = before;
      throw error;
    } finally {
      connection.isWriting = false;
      if (writer.position > BATCH_BYTES_MAX || connection.nested !== null) post(connection);
      else if (before === 0) this.#arm(connection);
    }
  }

  #arm(connection: Connection): void {
    this.#waiting.push(connection);
    if (this.#armed) return;
    this.#armed = true;
    this.#endOfTurn(this.flush);
  }

  readonly flush: () => void = () => {
    this.#armed = false;
    for (const connection of this.#waiting) post(connection);
    this.#waiting.length = 0;
  };

  #readTaken(source: number, connection: Connection): void {
    const { taken } = connection;
    connection.taken = null;
    if (taken !== null) this.#onBatch(source, bytesOf(taken));
  }

  #onBatch(source: number, batch: Uint8Array): void {
    const reader = new TermReader(batch, 0, batch.length, this.#decode);
    while (reader.position < batch.length) this.#onRecord(source, reader, batch);
  }

  #onRecord(source: number, reader: TermReader, batch: Uint8Array): void {
    const start = reader.position;
    const kind = batch[start] as number;
    reader.position += 1;
    if (kind === Kind.MESSAGE) {
      const id = reader.u32();
      const serial = reader.u32();
      const message = readSized(reader, this.#node);
      if (message !== UNREADABLE) this.#scheduler.deliverTo(id, serial, message);
      return;
    }
    if (kind === Kind.ALIAS) {
      const alias = this.#scheduler.refOf(reader.u32(), reader.u32(), reader.u32());
      const message = readSized(reader, this.#node);
      if (message !== UNREADABLE) this.#scheduler.relations.sendAlias(alias, message, undefined, source);
      return;
    }
    if (kind === Kind.CALL_MONITOR) return this.#onCallMonitor(reader);
    if (kind === Kind.SIGNAL) {
      const signal = readSignal(reader, this.#node);
      if (signal !== null) this.#scheduler.onSignal(signal);
      return;
    }
    if (kind === Kind.REMOTE || kind === Kind.REMOTE_FLOATS) {
      reader.keepFloats = kind === Kind.REMOTE_FLOATS;
      this.#onRemote(reader, batch);
      reader.keepFloats = true;
      return;
    }
    if (kind === Kind.QUESTION || kind === Kind.ANSWER) {
      this.#onNumbered(source, kind, reader);
      return;
    }
    if (kind === Kind.MALFORMED) {
      this.#events.onMalformed(reader.u32(), reader.term() as string);
      return;
    }
    const node = reader.term() as Atom;
    if (kind === Kind.FORWARD) this.#onForward(reader, batch, source, node, start);
    else if (kind === Kind.ACCEPTED) this.#events.onAccepted(node, reader.u32(), false);
    else if (kind === Kind.ACCEPTED_LARGE) this.#events.onAccepted(node, reader.u32(), true);
    else if (kind === Kind.WATCH) this.#events.onWatch(node);
    else if (kind === Kind.NODE_UP) this.#events.onNodeUp(node, reader.u32() === 1);
    else if (kind === Kind.LOSS_SEEN) this.#onLossSeen(source, node);
    else if (kind === Kind.NODE_LOST) {
      this.#write(source, writeNode, Kind.LOSS_SEEN, node);
      this.#events.onNodeLost(node, reader.u32());
    }
  }

  #onCallMonitor(reader: TermReader): void {
    const scheduler = this.#scheduler;
    const from = scheduler.pidOf(reader.u32(), reader.u32());
    const to = scheduler.pidOf(reader.u32(), reader.u32());
    scheduler.relations.onCallMonitor(from, to, scheduler.refOf(reader.u32(), reader.u32(), reader.u32()));
  }

  #onLossSeen(thread: number, node: Atom): void {
    const unseen = this.#connections.get(thread)?.unseen;
    const left = (unseen?.get(node) ?? 0) - 1;
    if (left > 0) unseen?.set(node, left);
    else unseen?.delete(node);
  }

  /** Decodes a signal from another node. A malformed payload closes its connection and affects nothing else. */
  #onRemote(reader: TermReader, batch: Uint8Array): void {
    const length = reader.u32();
    const connectionId = reader.u32();
    const end = reader.position + length;
    const named = reader.u8() === 0 ? null : (reader.term() as Atom);
    // A truncated term must not read into the next record.
    reader.end = end;
    reader.atoms = this.#atomsOf(connectionId);
    reader.trust(false);
    try {
      const pending = readControl(reader);
      const node = named ?? (senderNode(pending.signal) as Atom);
      dispatchForeign(this.#scheduler, readRemoteSignal(pending, reader), node);
    } catch (error) {
      if (!hasCode(error, 'bad_frame')) reportFault(this.#node, error);
      this.#events.onMalformed(connectionId, (error as Error).message);
    } finally {
      reader.atoms = OWN_ATOMS;
      reader.trust(true);
      reader.end = batch.length;
    }
    reader.position = end;
  }

  #atomsOf(connectionId: number): AtomBudget {
    let atoms = this.#atoms.get(connectionId);
    if (atoms === undefined)
      this.#atoms.set(connectionId, (atoms = new AtomBudget(this.#atomsMax ?? CONNECTION_ATOMS_MAX)));
    return atoms;
  }

  #onNumbered(thread: number, kind: number, reader: TermReader): void {
    const id = reader.u32();
    const read = readSized(reader, this.#node);
    const term = read === UNREADABLE ? undefined : read;
    if (kind === Kind.ANSWER) return this.#events.onAnswer(id, term);
    const asker = this.#connections.get(thread);
    void this.#events.onQuestion(term).then((answer) => {
      // Do not reply to a replacement thread, which numbers its requests independently.
      if (this.#connections.get(thread) === asker) this.#write(thread, writeAnswer, id, answer);
    });
  }

  #onForward(reader: TermReader, batch: Uint8Array, source: number, node: Atom, start: number): void {
    const view = new DataView(batch.buffer, batch.byteOffset, batch.byteLength);
    const from = reader.position + 8;
    const middle = from + view.getUint32(from - 8);
    const end = middle + view.getUint32(from - 4);
    reader.position = end;
    const payload = end === middle ? null : batch.subarray(middle, end);
    this.#events.onForward(source, end - start, node, batch.subarray(from, middle), payload);
  }
}

const BATCH_BYTES_FIRST = 4096;
/** A larger batch is sent before the turn ends, so that the receiver can work while the sender continues. */
const BATCH_BYTES_MAX: number = 1 << 16;
/**
 * A batch is also sent early when it holds this many calls. Callers wait for their replies, so with all calls in one
 * batch the two threads would take turns instead of working in parallel.
 */
const BATCH_CALLS_MAX = 64;
/** A larger batch is transferred with its buffer instead of being copied. Smaller batches reuse the writer's buffer. */
const BATCH_BYTES_COPIED = 1 << 18;

/** A batch up to this size is sent as a Latin-1 string, which is cheaper than allocating and transferring a buffer. */
const STRING_BYTES_MAX = 1024;

type Batch = ArrayBuffer | Uint8Array | string;

interface Outgoing {
  readonly port: MessagePort;
  writer: TermWriter;
  /** True while a record is being written. A send at that time comes from a getter in the term being encoded. */
  isWriting: boolean;
  /** The records that such getters sent. If it is not null, the batch is posted after the current record. */
  nested: Uint8Array[] | null;
  /** The number of calls in the batch. */
  calls: number;
}

function post(connection: Outgoing): void {
  if (connection.isWriting) return void (connection.nested ??= []);
  const { port, writer, nested } = connection;
  if (nested !== null) for (const record of nested) writer.bytes(record);
  connection.nested = null;
  connection.calls = 0;
  const { position } = writer;
  if (position === 0) return;
  if (position > BATCH_BYTES_COPIED) {
    connection.writer = new TermWriter(BATCH_BYTES_FIRST);
    port.postMessage(writer.buffer.subarray(0, position), [writer.buffer.buffer as ArrayBuffer]);
    return;
  }
  writer.position = 0;
  if (position <= STRING_BYTES_MAX) {
    port.postMessage(readLatin1(writer.buffer, 0, position));
    return;
  }
  // `Buffer.slice` would return a view of the writer's memory instead of a copy.
  const { buffer } = Uint8Array.prototype.slice.call(writer.buffer, 0, position);
  port.postMessage(buffer, [buffer as ArrayBuffer]);
}

function bytesOf(batch: Batch): Uint8Array {
  if (typeof batch === 'string') return Buffer.from(batch, 'latin1');
  return batch instanceof Uint8Array ? batch : new Uint8Array(batch);
}
