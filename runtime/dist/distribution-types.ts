/**
 * What the distribution offers to the node above it, and what it needs from it.
 */
import type { AtomBudget } from '../codec/atom-budget.ts';
import type { PendingSignal } from '../codec/control.ts';
import type { Env } from '../env.ts';
import type { QuorateError } from '../errors.ts';
import type { Atom } from '../term/atom.ts';
import type { Signal } from '../term/signal.ts';
import type { Transport } from '../transport/transport.ts';
import type { Admission } from '../admission.ts';
import type { NodeDirectory } from './node-directory.ts';

export interface PeerInfo {
  readonly node: Atom;
  readonly creation: number;
  /** The flags that both sides have. */
  readonly flags: bigint;
  /** True unless both sides are visible. */
  readonly hidden: boolean;
  /** Grows, never reused: tells connections to the same node apart. */
  readonly connectionId: number;
  /** What the peer sent behind its name; empty from an OTP node. */
  readonly hello: Uint8Array;
  /**
   * Who pays for the new atoms that come over this connection. Whoever decodes a payload of it on this thread uses it.
   */
  readonly atoms: AtomBudget;
}

export interface DistributionOptions {
  /** `name@host`, ASCII. */
  readonly name: Atom;
  readonly cookie: string;
  /** To begin with; it is changed. */
  readonly admission?: Admission;
  /** Default: what the directory gives, else a random one. */
  readonly creation?: number;
  /** Default true. */
  readonly hidden?: boolean;
  /** Where to listen; port 0 takes any free one. */
  readonly listen: { readonly host: string; readonly port: number };
  readonly directory: NodeDirectory;
  /** A node of Erlang that is silent that long is given up. All nodes must have the same. Default 60 000. */
  readonly netTicktimeMs?: number;
  /** For how long this node may be silent before nodes of our kind give it up: they are told. Default the same. */
  readonly silenceMs?: number;
  readonly env: Env;
  /** Default TCP. */
  readonly transport?: Transport;
  /** Largest frame, and largest reassembled message, that is accepted. Default 128 MiB. */
  readonly frameBytesMax?: number;
  /** `send` answers false when more than this waits for a node. Default 1 MiB. */
  readonly highWaterBytes?: number;
  /**
   * When more than this waits for a node, its connection, or the attempt to make one, is ended (`overload`). Default
   * 512 MiB.
   */
  readonly backlogBytesMax?: number;
  /**
   * New atoms that a connection may make one thread hold; one more ends it. Unused ones count until a full garbage
   * collection has found them. Default 250,000.
   */
  readonly atomsMax?: number;
  /** Handshakes from outside at a time; the oldest is dropped for the next one. Default 64. */
  readonly handshakesMax?: number;
  /**
   * A signal arrived. `payload` is the encoded term that the signal's `pending.payload` field names, without a version
   * byte; it may be a view of a larger buffer. Throwing an error with code `bad_frame` ends this connection.
   */
  onSignal(peer: PeerInfo, pending: PendingSignal, payload: Uint8Array | null): void;
  onUp(peer: PeerInfo): void;
  /** Exactly once per `onUp`, always before the next `onUp` of that node. */
  onDown(peer: PeerInfo, reason: string): void;
  /** A connection could not be made; everything queued for the node is lost. */
  onUnreachable(node: Atom, reason: string): void;
  /** A connection ended for a reason that somebody should read, such as `bad_cookie`. */
  onError?(error: QuorateError): void;
}

export interface Distribution {
  readonly creation: number;
  readonly port: number;
  /**
   * Sends a signal, connecting first when needed: signals sent meanwhile go out in order. False: over the high-water
   * mark, await `drained` before sending more. The signal is taken in any case.
   *
   * @throws `not_sendable` for a payload that cannot travel; nothing was sent then.
   */
  send(node: Atom, signal: Signal): boolean;
  /** The same for a signal that is encoded already; control tuple and payload without a version byte. */
  sendEncoded(node: Atom, control: Uint8Array, payload: Uint8Array | null): boolean;
  /** What was sent to a node goes to its socket now, and not at the end of the turn. */
  hurry(node: Atom): void;
  /** Whether a node is over its high-water mark now. */
  isBusy(node: Atom): boolean;
  /** Resolves when sending may go on, or there is no connection to wait for. */
  drained(node: Atom): Promise<void>;
  /** True when connected, now or after dialling; false when that failed (`onUnreachable` said why). Never rejects. */
  connect(node: Atom): Promise<boolean>;
  /** Ends the connection to a node after sending what waits, which it has a second to read; false if there is none. */
  disconnect(node: Atom): boolean;
  /** Ends a connection because of what came over it, as `bad_frame` in the distribution itself would. */
  refuse(connectionId: number, detail: string): void;
  /** The cookie for handshakes with that node, either way; null: the common one. */
  setCookie(node: Atom, cookie: string | null): void;
  /**
   * From now on only nodes of our kind may use these names, and no others are reserved. Who uses one without proof is
   * disconnected.
   */
  reserve(names: readonly Atom[]): void;
  peers(): readonly PeerInfo[];
  /** What waits to be sent, by connected node. */
  queuedBytes(): Readonly<Record<string, number>>;
  /** Nodes to which or from which a connection is being made. */
  connecting(): readonly Atom[];
  /** Ends everything: `onDown` for every peer, the name is free, the port too. */
  stop(): Promise<void>;
}
