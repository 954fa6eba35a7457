/**
 * One socket to another node, from the first byte on: it drives the handshake machine, then hands out frames. It
 * decides nothing about other sockets; the set of nodes does, through `SocketOwner`.
 *
 * Bounds while nothing is proved: small frames, and `SETUP_TIMEOUT_MS` since the last whole message (OTP's
 * `net_setuptime`). Whatever is wrong ends this socket and nothing else.
 */
import { FrameParser } from '../codec/frame.ts';
import { messageOf, QuorateError, stackOf } from '../errors.ts';
import { joinBytes, withLength } from './byte-fields.ts';
import { decideAcceptor, startAcceptor, startDialler, stepAcceptor, stepDialler } from './handshake.ts';
import type { AcceptorState, DiallerState, HandshakeEffect, HandshakeLocal, HandshakePeer } from './handshake.ts';
import { NONCE_BYTES } from './handshake-messages.ts';
import { INBOUND_PATIENCE_MS, type Verdict } from './node-set.ts';
import { setPatience, type Env, type TimerHandle } from '../env.ts';
import { describeValue } from '../term/describe-value.ts';
import { connectionError, type ConnectionFailure } from '../transport/transport.ts';
import type { Address, CloseReason, Connection, ConnectionEvents, Transport } from '../transport/transport.ts';

export const SETUP_TIMEOUT_MS = 7_000;
/** A name of 255 bytes, a hello, and some room. */
export const HANDSHAKE_FRAME_BYTES_MAX = 512;
/** A socket that should close when everything is written gets that long. */
const CLOSE_PATIENCE_MS = 2_000;
/** ... and a peer that long to read the last of it. */
const LINGER_MS = 1_000;
/** How a client of TLS begins (RFC 8446, 5.1). */
const TLS_HANDSHAKE = 22;
const TLS_VERSION = 3;

export interface SocketOwner {
  readonly env: Env;
  readonly local: HandshakeLocal;
  readonly frameBytesMax: number;
  /** Of the length before a handshake message. */
  readonly handshakeLengthBytes: 2 | 4;
  /** Our own attempt to reach that node, while it is under way. */
  dialledTo(node: string): NodeSocket | undefined;
  onSpoke(socket: NodeSocket): void;
  /** Inbound: it says to be `socket.node`. `socket.decide` follows. */
  onClaimed(socket: NodeSocket): void;
  onYielded(socket: NodeSocket): void;
  /** The handshake is over; frames follow at once. */
  onProved(socket: NodeSocket, peer: HandshakePeer): void;
  /** Exactly once, unless the owner dropped it. `error` when there is more to say than the reason. */
  onEnded(socket: NodeSocket, reason: string, error: QuorateError | null): void;
  /** The socket is closed, whoever closed it. */
  onGone(socket: NodeSocket): void;
}

/** Takes over when the handshake is over. */
export interface SocketUser {
  /** A frame without its length; empty for a tick. */
  onFrame(frame: Uint8Array): void;
  onDrain(): void;
}

type SocketState =
  | { readonly side: 'dialler'; readonly handshake: DiallerState }
  | { readonly side: 'acceptor'; readonly handshake: AcceptorState }
  | { readonly side: 'proved' };

export class NodeSocket implements ConnectionEvents {
  readonly id: number;
  /** Known from the beginning when dialled, from the first message on when accepted. */
  node: string | null;
  readonly dialled: boolean;
  receivedBytes = 0;
  /** Set by the owner in `onProved`. */
  user: SocketUser | null = null;
  readonly #owner: SocketOwner;
  readonly #challenge: number;
  /** The owner's, with the nonce of this handshake. */
  readonly #local: HandshakeLocal;
  readonly #parser: FrameParser;
  #connection: Connection | null = null;
  #state: SocketState;
  #timer: TimerHandle | null = null;
  #isOpen = false;
  #ended = false;
  #hasWaited = false;

  /** @param node the node to dial, or null for an accepted connection. */
  constructor(id: number, node: string | null, owner: SocketOwner) {
    this.id = id;
    this.node = node;
    this.dialled = node !== null;
    this.#owner = owner;
    this.#challenge = new DataView(owner.env.randomBytes(4).buffer).getUint32(0);
    this.#local = { ...owner.local, hello: joinBytes(owner.local.hello, owner.env.randomBytes(NONCE_BYTES)) };
    this.#parser = new FrameParser({
      lengthBytes: owner.handshakeLengthBytes,
      frameBytesMax: HANDSHAKE_FRAME_BYTES_MAX,
    });
    this.#state = node === null ? { side: 'acceptor', handshake: startAcceptor().state } : dialling();
    this.#progress();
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

  /** False when there can be no connection: what the application's `resolve` gave may be anything. */
  dial(transport: Transport, address: Address): boolean {
    try {
      this.attach(transport.dial(address, this));
      return true;
    } catch (error) {
      this.fail({ code: 'bad_address', detail: `${describeValue(address)}: ${messageOf(error)}` });
      return false;
    }
  }

  /** The address is known and the connection on its way, or it was accepted. */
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

  /** What the set of nodes says about who claims to be `node`. */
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

  /** Ends the socket without calling the owner. What is to be sent is still sent. */
  drop(): void {
    this.#ended = true;
    this.#timer?.cancel();
    // one that is still being made would wait for that, for minutes
    if (this.dialled && !this.#isOpen) this.#connection?.destroy();
    else this.#close(this.proved ? LINGER_MS : 0);
  }

  get #awaitsAck(): boolean {
    return this.#state.side === 'dialler' && this.#state.handshake.phase === 'ack';
  }

  /**
   * Of proofs that cross, each side would take the other's, and drop the socket that the other has just taken. So the
   * greater name waits for the answer to its own; not for long, as it may have dialled a stranger.
   */
  #waitsForOwn(body: Uint8Array): boolean {
    if (this.#hasWaited || this.#state.side !== 'acceptor' || this.#state.handshake.phase !== 'reply') return false;
    const { name } = this.#state.handshake.claim;
    const own = this.#owner.dialledTo(name);
    if (own === undefined || !own.#awaitsAck || name > this.#local.name) return false;
    const proof = Uint8Array.from(body);
    this.#hasWaited = true;
    this.#timer?.cancel();
    this.#timer = setPatience(this.#owner.env, INBOUND_PATIENCE_MS, () => {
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
    if (!this.#ended && this.#state.side !== 'proved') this.#progress();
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

  /** Something whole came: the set-up timer starts anew. */
  #progress(): void {
    this.#timer?.cancel();
    this.#timer = setPatience(this.#owner.env, SETUP_TIMEOUT_MS, () => {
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
    if (connection.bufferedBytes > 0) this.#owner.env.setTimer(CLOSE_PATIENCE_MS, () => connection.destroy(), true);
  }
}

function dialling(): SocketState {
  return { side: 'dialler', handshake: { phase: 'status' } };
}
