/**
 * Handshakes that others began and left without a proof. One is nothing: two nodes dialled each other, or one was
 * stopped just then. Many are somebody who waits for a challenge that he has the proof for.
 */
import type { QuorateError } from '../errors.ts';
import { connectionError } from '../transport/transport.ts';
import type { NodeSocket } from './node-socket.ts';

const PERIOD_MS = 60_000;
const USUAL_MAX = 200;

export class Unanswered {
  #sinceMs = -Infinity;
  #count = 0;

  /** A socket ended without an error. Gives one when that makes too many, once in a period. */
  onEnded({ dialled, proved, node, connection }: NodeSocket, reason: string, nowMs: number): QuorateError | null {
    // who says nothing and leaves is a probe of health; who stays takes the room of others
    if (dialled || proved || (node === null && reason !== 'too_many_handshakes')) return null;
    if (nowMs - this.#sinceMs >= PERIOD_MS) [this.#sinceMs, this.#count] = [nowMs, 0];
    if (++this.#count !== USUAL_MAX) return null;
    return connectionError({ code: 'no_proof', count: USUAL_MAX }, connection?.remote ?? '?', node);
  }
}
