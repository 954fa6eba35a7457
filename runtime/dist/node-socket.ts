/**
 * One socket to another node. It runs the handshake and then passes frames to its user. Decisions that involve other
 * sockets are left to the node set, through `SocketOwner`.
 *
 * Until the peer has authenticated, frames must be small, and each message must arrive within `SETUP_TIMEOUT_MS` (OTP's
 * `net_setuptime`). Any error closes only this socket.
 */
import { FrameParser } from '../codec/frame.ts';
import { messageOf, QuorateError, stackOf } from '../errors.ts';
import { joinBytes, withLength } from './byte-fields.ts';
import { decideAcceptor, startAcceptor, startDialler, stepAcceptor, stepDialler } from './handshake.ts';
import type { AcceptorState, DiallerState, HandshakeEffect, HandshakeLocal, HandshakePeer } from './handshake.ts';
import { NONCE_BYTES } from './handshake-messages.ts';
import { INBOUND_WAIT_MS, type Verdict } from './node-set.ts';
import { setResponseTimeout, type Env, type TimerHandle } from '../env.ts';
import { describeValue } from '../term/describe-value.ts';
import { connectionError, type ConnectionFailure } from '../transport/transport.ts';
import type { Address, CloseReason, Connection, ConnectionEvents, Transport } from '../transport/transport.ts';

export const SETUP_TIMEOUT_MS = 7_000;
/** Enough for a name of 255 bytes and a hello, with a margin. */
export const HANDSHAKE_FRAME_BYTES_MAX = 512;
/** How long a closing socket may take to write its buffered data. */
const CLOSE_TIMEOUT_MS = 2_000;
/** How long the peer has to read the remaining data after a graceful close. */
const LINGER_MS = 1_000;
/** The first two bytes that a TLS client sends (RFC 8446, section 5.1). */
const TLS_HANDSHAKE = 22;
const TLS_VERSION = 3;

export interface SocketOwner {
  readonly env: Env;
  readonly local: HandshakeLocal;
  /** The end of the hello. It is empty unless the node has declared its store. */
  readonly storeMark: Uint8Array;
  readonly frameBytesMax: number;
  /** The size of the length prefix of a handshake message. */
  readonly handshakeLengthBytes: 2 | 4;
  /** Returns the outbound socket to that node, if an attempt is in progress. */
  dialledTo(node: string): NodeSocket | undefined;
  onSpoke(socket: NodeSocket): void;
  /** An inbound socket claims to be `socket.node`. The owner must respond with `socket.decide`. */
  onClaimed(socket: NodeSocket): void;
  onYielded(socket: NodeSocket): void;
  /** The peer has authenticated. Frames may follow immediately. */
  onProved(socket: NodeSocket, peer: HandshakePeer): void;
  /** Called exactly once, unless the owner dropped the socket. `error` has the details of a failure, if any. */
  onEnded(socket: NodeSocket, reason: string, error: QuorateError | null): void;
  /** The underlying connection has been closed by either side. */
  onGone(socket: NodeSocket): void;
}

/** Receives the socket's events after the handshake. */
export interface SocketUser {
  /** Receives a frame without its length prefix. A tick is an empty frame. */
  onFrame(frame: Uint8Array): void;
  onDrain(): void;
}

type SocketState =
  | { readonly side: 'dialler'; readonly handshake: DiallerState }
  | { readonly side: 'acceptor'; readonly handshake: AcceptorState }
  | { readonly side: 'proved' };

export class NodeSocket implements ConnectionEvents {
  readonly id: number;
  /** The peer's name. For an inbound socket, it is null until the first message arrives. */
  node: string | null;
  readonly dialled: boolean;
  receivedBytes = 0;
  /** Set by the owner in `onProved`. */
  user: SocketUser | null = null;
  readonly #owner: SocketOwner;
  readonly #challenge: number;
  /** The owner's identity, with the nonce of this handshake appended to the hello. */
  readonly #local: HandshakeLocal;
  readonly #parser: FrameParser;
  #connection: Connection | null = null;
  #state: SocketState;
  #timer: TimerHandle | null = null;
  #isOpen = false;
  #ended = false;
  #hasWaited = false;

  /** @param node The node to dial, or null for an accepted connection. */
  constructor(id: number, node: string | null, owner: SocketOwner) {
    this.id = id;
    this.node = node;
    this.dialled = node !== null;
    this.#owner = owner;
    this.#challenge = new DataView(owner.env.randomBytes(4).buffer).getUint32(0);
    const hello = joinBytes(owner.local.hello, owner.env.randomBytes(NONCE_BYTES), owner.storeMark);
    this.#local = { ...owner.local, hello };
    this.#parser = new FrameParser({
      lengthBytes: owner.handshakeLengthBytes,
      frameBytesMax: HANDSHAKE_FRAME_BYTES_MAX,
    });
    this.#state = node === null ? { side: 'acceptor', handshake: startAcceptor().state } : dialling();
    this.#restartSetupTimer();
  }

  get ended(): boolean {
    return this.#ended;
  }

  get proved(): boolean {
    return this.#state.side === 'proved';
  }

  get connection(): Connection | null {
    return this.#connection;
  }

  /** Returns false if the address is invalid. It may come from the application's `resolve` function. */
  dial(transport: Transport, address: Address): boolean {
    try {
      this.attach(transport.dial(address, this));
      return true;
    } catch (error) {
      this.fail({ code: 'bad_address', detail: `${describeValue(address)}: ${messageOf(error)}` });
      return false;
    }
  }

  /** Ends the socket unless the connection that it dials has been established. */
  abandonUnlessOpen(): void {
    if (this.#isOpen || this.#ended) return;
    this.#connection?.destroy();
    this.#end('timeout', null);
  }

  /** Attaches the underlying connection, which was either accepted or is being dialed. */
  attach(connection: Connection): void {
    this.#connection = connection;
    if (this.#ended) connection.destroy();
  }

  onOpen(): void {
    if (this.#ended) return;
    this.#isOpen = true;
    const started = startDialler(this.#local);
    this.#state = { side: 'dialler', handshake: started.state };
    this.#perform(started.effects);
    this.#owner.onSpoke(this);
  }

  onBytes(bytes: Uint8Array): void {
    if (this.#ended) return;
    this.receivedBytes += bytes.length;
    try {
      this.#parser.push(bytes);
      for (let frame = this.#parser.next(); frame !== null; frame = this.#parser.next()) {
        if (this.user === null) this.#takeMessage(frame);
        else this.user.onFrame(frame);
        if (this.#ended) return;
      }
    } catch (error) {
      const isTls = this.receivedBytes === bytes.length && bytes[0] === TLS_HANDSHAKE && bytes[1] === TLS_VERSION;
      if (isTls) this.fail({ code: 'tls_unexpected' });
      else this.refuse(error);
    }
  }

  onDrain(): void {
    if (!this.#ended) this.user?.onDrain();
  }

  onClose(reason: CloseReason, error: QuorateError | null = null): void {
    if (this.#awaitsAck && reason !== 'timeout' && error === null) {
      this.fail({ code: 'bad_cookie', rejectedBy: 'peer' });
    } else this.#end(reason, error);
    this.#owner.onGone(this);
  }

  /** Applies the node set's verdict on the name that the peer claims. */
  decide(verdict: Verdict): void {
    if (this.#state.side !== 'acceptor') return;
    const step = decideAcceptor(this.#state.handshake, verdict, this.#local, this.#challenge);
    this.#state = { side: 'acceptor', handshake: step.state };
    this.#perform(step.effects);
  }

  /** Ends the socket after a frame threw. An unforeseen error must not escape: this thread also runs the acceptors. */
  refuse(error: unknown): void {
    if (error instanceof QuorateError) this.fail({ code: 'bad_frame', detail: error.message });
    else this.fail({ code: 'internal_error', stack: stackOf(error) });
  }

  /** Ends the socket and reports why. Queued data is still sent. */
  fail(failure: ConnectionFailure): void {
    this.close(failure.code, connectionError(failure, this.#connection?.remote ?? '?', this.node));
  }

  /** Ends the socket. Queued data is still sent. */
  close(reason: string, error: QuorateError | null = null): void {
    if (this.#ended) return;
    this.#close();
    this.#end(reason, error);
  }

  /** Ends the socket without calling the owner. Queued data is still sent. */
  drop(): void {
    this.#ended = true;
    this.#timer?.cancel();
    // A graceful close would wait for a pending TCP connect, which can take minutes.
    if (this.dialled && !this.#isOpen) this.#connection?.destroy();
    else this.#close(this.proved ? LINGER_MS : 0);
  }

  get #awaitsAck(): boolean {
    return this.#state.side === 'dialler' && this.#state.handshake.phase === 'ack';
  }

  /**
   * Postpones an inbound digest while this node awaits the `ack` on its own connection to the same peer. Otherwise:
   *
   * 1. Both nodes send their digests at the same time, on different sockets.
   * 2. Each node accepts the inbound socket and drops its outbound socket.
   * 3. Each has then dropped the socket that the other accepted.
   *
   * Only the node with the greater name waits. The wait is short, because that node may have dialed an impostor.
   */
  #waitsForOwn(body: Uint8Array): boolean {
    if (this.#hasWaited || this.#state.side !== 'acceptor' || this.#state.handshake.phase !== 'reply') return false;
    const { name } = this.#state.handshake.claim;
    const own = this.#owner.dialledTo(name);
    if (own === undefined || !own.#awaitsAck || name > this.#local.name) return false;
    const proof = Uint8Array.from(body);
    this.#hasWaited = true;
    this.#timer?.cancel();
    this.#timer = setResponseTimeout(this.#owner.env, INBOUND_WAIT_MS, () => {
      if (own.proved) this.close('outdone');
      else this.onBytes(withLength(proof, this.#owner.handshakeLengthBytes));
    });
    return true;
  }

  #takeMessage(body: Uint8Array): void {
    if (this.#waitsForOwn(body)) return;
    if (this.#state.side === 'dialler') {
      const step = stepDialler(this.#state.handshake, body, this.#local, this.node ?? '', this.#challenge);
      this.#state = { side: 'dialler', handshake: step.state };
      this.#perform(step.effects);
    } else if (this.#state.side === 'acceptor') {
      const step = stepAcceptor(this.#state.handshake, body, this.#local, this.#challenge);
      this.#state = { side: 'acceptor', handshake: step.state };
      this.#perform(step.effects);
    }
    if (!this.#ended && this.#state.side !== 'proved') this.#restartSetupTimer();
  }

  #perform(effects: readonly HandshakeEffect[]): void {
    for (const effect of effects) {
      if (this.#ended) return;
      switch (effect.kind) {
        case 'send':
          this.#connection?.write(withLength(effect.body, this.#owner.handshakeLengthBytes));
          break;
        case 'claimed':
          this.node = effect.claim.name;
          this.#owner.onClaimed(this);
          break;
        case 'yield':
          this.#owner.onYielded(this);
          break;
        case 'proved':
          this.#timer?.cancel();
          this.#state = { side: 'proved' };
          this.#parser.setFraming({ lengthBytes: 4, frameBytesMax: this.#owner.frameBytesMax });
          this.#owner.onProved(this, effect.peer);
          break;
        case 'failed':
          this.fail(effect.failure);
          break;
        case 'outdone':
          this.close('outdone');
          break;
      }
    }
  }

  /** Restarts the setup timer, which happens after each complete handshake message. */
  #restartSetupTimer(): void {
    this.#timer?.cancel();
    this.#timer = setResponseTimeout(this.#owner.env, SETUP_TIMEOUT_MS, () => {
      this.#connection?.destroy();
      this.#end('setup_timeout', null);
    });
  }

  #end(reason: string, error: QuorateError | null): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#timer?.cancel();
    this.#owner.onEnded(this, reason, error);
  }

  #close(lingerMs = 0): void {
    const connection = this.#connection;
    if (connection === null) return;
    connection.close(lingerMs);
    if (connection.bufferedBytes > 0) this.#owner.env.setTimer(CLOSE_TIMEOUT_MS, () => connection.destroy(), true);
  }
}

function dialling(): SocketState {
  return { side: 'dialler', handshake: { phase: 'status' } };
}
