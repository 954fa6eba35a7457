/** The interface between a node and its distribution, which is Erlang's term for the networking between nodes. */
import type { AtomBudget } from '../codec/atom-budget.ts';
import type { PendingSignal } from '../codec/control.ts';
import type { Env } from '../env.ts';
import type { QuorateError } from '../errors.ts';
import type { Atom } from '../term/atom.ts';
import type { Signal } from '../term/signal.ts';
import type { Relay, RelayPort } from '../transport/relay.ts';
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
  /** Distinguishes connections to the same node. Ids increase and are never reused. */
  readonly connectionId: number;
  /** The bytes that followed the peer's name in the handshake. Empty for an Erlang node. */
  readonly hello: Uint8Array;
  /** The budget for new atoms in the payloads of this connection that are decoded on this thread. */
  readonly atoms: AtomBudget;
}

export interface DistributionOptions {
  /** `name@host`, ASCII. */
  readonly name: Atom;
  readonly cookie: string;
  /** The initial cookies and reserved names. The distribution modifies this object. */
  readonly admission?: Admission;
  /** Default: the creation that the node directory assigns, or else a random number. */
  readonly creation?: number;
  /** Default true. */
  readonly hidden?: boolean;
  /** The address to listen on. Port 0 picks a free port. */
  readonly listen: { readonly host: string; readonly port: number };
  readonly directory: NodeDirectory;
  /** How long an Erlang peer may be silent before it is disconnected. All nodes must agree on it. Default 60,000. */
  readonly netTicktimeMs?: number;
  /**
   * How long this node may be silent before quorate peers disconnect it. It is sent in the handshake. Defaults to
   * `netTicktimeMs`.
   */
  readonly silenceMs?: number;
  readonly env: Env;
  /** Default TCP. */
  readonly transport?: Transport;
  /** Returns the relay that is dialed if a node is needed and a direct connection fails. */
  relay?(): Relay | null;
  /** The maximum size of an incoming frame or reassembled message. Default 128 MiB. */
  readonly frameBytesMax?: number;
  /** `send` returns false when more than this many bytes are queued for a node. Default 1 MiB. */
  readonly highWaterBytes?: number;
  /**
   * When more than this many bytes are queued for a node, the connection or connection attempt ends with `overload`.
   * Default 512 MiB.
   */
  readonly backlogBytesMax?: number;
  /**
   * The number of new atoms that a connection may create on one thread before it is closed. Unused atoms count until
   * the next full garbage collection. Default 250,000.
   */
  readonly atomsMax?: number;
  /** The maximum number of concurrent incoming handshakes. Beyond it, the oldest is dropped. Default 64. */
  readonly handshakesMax?: number;
  /**
   * Called for each incoming signal. `payload` is the encoded term for the field that `pending.payload` names. It has
   * no version byte and may be a view of a larger buffer. Throwing a `bad_frame` error closes the connection.
   */
  onSignal(peer: PeerInfo, pending: PendingSignal, payload: Uint8Array | null): void;
  onUp(peer: PeerInfo): void;
  /** Called exactly once per `onUp`, and always before the next `onUp` for that node. */
  onDown(peer: PeerInfo, reason: string): void;
  /** Called when a connection attempt fails. All signals queued for the node are lost. */
  onUnreachable(node: Atom, reason: string): void;
  /** Called when a connection ends for a reason that should be logged, such as `bad_cookie`. */
  onError?(error: QuorateError): void;
}

export interface Distribution extends RelayPort {
  readonly creation: number;
  readonly port: number;
  /**
   * Sends a signal, and connects first if necessary. Signals are sent in order. Returns false if the queue is over the
   * high-water mark. The signal is still accepted, but the caller should await `drained` before it sends more.
   *
   * @throws `not_sendable` if the payload cannot be encoded. In that case nothing is sent.
   */
  send(node: Atom, signal: Signal): boolean;
  /** Like `send`, for a control tuple and payload that are already encoded, without version bytes. */
  sendEncoded(node: Atom, control: Uint8Array, payload: Uint8Array | null): boolean;
  /** Writes the signals buffered for a node to its socket now, rather than at the end of the event loop turn. */
  flush(node: Atom): void;
  /** Whether the queue for a node is over the high-water mark. */
  isBusy(node: Atom): boolean;
  /** Resolves when sending may continue, or when there is no connection to wait for. */
  drained(node: Atom): Promise<void>;
  /**
   * Resolves to true once connected, or to false if dialing fails. `onUnreachable` gets the reason. It never rejects.
   */
  connect(node: Atom): Promise<boolean>;
  /**
   * Sends the queued signals and closes the connection, giving the peer one second to read. Returns false if the node
   * is not connected.
   */
  disconnect(node: Atom): boolean;
  /** Closes a connection with `bad_frame`, for invalid input that was detected outside the distribution. */
  refuse(connectionId: number, detail: string): void;
  /** Sets the cookie for incoming and outgoing handshakes with one node. Null restores the default cookie. */
  setCookie(node: Atom, cookie: string | null): void;
  /** Replaces the set of names that only quorate nodes may use, and disconnects other peers that use one of them. */
  reserve(names: readonly Atom[]): void;
  /**
   * Ends and refuses the connections to nodes that declare the same store in another place. A copy of a store has the
   * cookie of the original and contains the pids of its nodes, but it must treat those nodes as gone.
   */
  declareStore(store: string, place: string): void;
  peers(): readonly PeerInfo[];
  /** The number of unsent bytes for each connected node. */
  queuedBytes(): Readonly<Record<string, number>>;
  /** The nodes with an incoming or outgoing connection attempt in progress. */
  connecting(): readonly Atom[];
  /** Closes all connections, calls `onDown` for every peer, and releases the name and the port. */
  stop(): Promise<void>;
}
