/**
 * One established connection. It turns incoming frames into signals, sends through its outbox, and detects a silent
 * peer.
 */
import { flagBit } from '../codec/flags.ts';
import { takesAllForms } from '../codec/older-forms.ts';
import type { Signal } from '../term/signal.ts';
import type { Connection } from '../transport/transport.ts';
import type { DistributionOptions, PeerInfo } from './distribution-types.ts';
import { isQuorateNode, silenceOf } from './handshake-messages.ts';
import { Inbox } from './inbox.ts';
import type { NodeSocket, SocketUser } from './node-socket.ts';
import { OlderOutbox, Outbox, type OutboxOptions } from './outbox.ts';
import { checkPeer, createPeerLiveness, type PeerLiveness, type PeerVerdict } from './liveness.ts';

const FRAGMENTS = flagBit('FRAGMENTS');

export interface EstablishedLimits {
  readonly frameBytesMax: number;
  readonly highWaterBytes: number;
  readonly backlogBytesMax: number;
  readonly netTicktimeMs: number;
}

export class Established implements SocketUser {
  readonly socket: NodeSocket;
  readonly info: PeerInfo;
  readonly outbox: Outbox;
  readonly #inbox: Inbox;
  readonly #liveness: PeerLiveness;
  /** How long the peer may be silent before the connection is closed. */
  readonly silenceMs: number;

  constructor(
    socket: NodeSocket,
    connection: Connection,
    info: PeerInfo,
    options: DistributionOptions,
    limits: EstablishedLimits,
  ) {
    const fragments = (info.flags & FRAGMENTS) !== 0n;
    const { env } = options;
    this.socket = socket;
    this.info = info;
    const outbox: OutboxOptions = {
      connection,
      env,
      fragments,
      contexts: isQuorateNode(info),
      highWaterBytes: limits.highWaterBytes,
      frameBytesMax: limits.frameBytesMax,
      backlogBytesMax: limits.backlogBytesMax,
      onOverload: () => env.yieldTurn(() => socket.close('overload')),
    };
    const onAnswer = (signal: Signal): void =>
      env.defer(() => {
        try {
          if (!socket.ended) options.onSignal(info, { signal, payload: null }, null);
        } catch (error) {
          socket.refuse(error);
        }
      });
    this.outbox = takesAllForms(info.flags) ? new Outbox(outbox) : new OlderOutbox(outbox, info.flags, onAnswer);
    this.#inbox = new Inbox(
      { node: info.node, fragments, bytesMax: limits.frameBytesMax, atoms: info.atoms },
      (pending, payload) => options.onSignal(info, pending, payload),
    );
    this.silenceMs = silenceOf(info) ?? limits.netTicktimeMs;
    this.#liveness = createPeerLiveness(this.silenceMs, env.now());
  }

  onFrame(frame: Uint8Array): void {
    if (frame.length > 0) this.#inbox.take(frame);
  }

  /**
   * Sends a signal that another thread has encoded. An error closes the connection instead of being thrown, because the
   * sender is on another thread.
   */
  sendEncoded(control: Uint8Array, payload: Uint8Array | null): boolean {
    try {
      return this.outbox.sendEncoded(control, payload);
    } catch (error) {
      this.socket.refuse(error);
      return true;
    }
  }

  onDrain(): void {
    this.outbox.onDrain();
  }

  /**
   * The periodic liveness check. It sends a tick if this side has been idle, and returns `silent` if the peer timed
   * out.
   */
  check(nowMs: number, intervalMs: number): PeerVerdict {
    if (this.socket.connection?.isRelayed) return 'fine';
    const verdict = checkPeer(this.#liveness, nowMs, intervalMs, this.socket.receivedBytes, this.outbox.sentBytes);
    if (verdict === 'tick') this.outbox.tick();
    return verdict;
  }
}
