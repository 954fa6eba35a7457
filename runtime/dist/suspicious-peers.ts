/** Patterns of handshakes that are harmless one at a time, but show an attack or a misconfiguration together. */
import type { QuorateError } from '../errors.ts';
import { connectionError } from '../transport/transport.ts';
import type { Established } from './connection.ts';
import type { NodeSocket } from './node-socket.ts';

const PERIOD_MS = 60_000;
const ABANDONED_MAX = 200;

/**
 * Counts incoming handshakes that were abandoned before the cookie was proved. A single one is normal, for example
 * after simultaneous dials. Many suggest an attacker waiting for a challenge whose response it already knows.
 */
export class AbandonedHandshakes {
  #sinceMs = -Infinity;
  #count = 0;

  /** Records a socket that ended without an error. Returns an error, at most once per period, if there are too many. */
  onEnded({ dialled, proved, node, connection }: NodeSocket, reason: string, nowMs: number): QuorateError | null {
    // A client that disconnects without sending a name is a health check. It counts only if it stayed until it was
    // evicted.
    if (dialled || proved || (node === null && reason !== 'too_many_handshakes')) return null;
    if (nowMs - this.#sinceMs >= PERIOD_MS) [this.#sinceMs, this.#count] = [nowMs, 0];
    if (++this.#count !== ABANDONED_MAX) return null;
    return connectionError({ code: 'no_proof', count: ABANDONED_MAX }, connection?.remote ?? '?', node);
  }
}

const REPLACED_MAX = 1000;

/**
 * Detects two live nodes with the same name. A restarted node replaces the connection of its previous incarnation. If
 * the replaced incarnation connects again, both are alive.
 */
export class DuplicateNames {
  readonly #replaced: Set<string> = new Set();

  /**
   * Returns an error if a completed handshake shows that two live nodes have the same name. `current` is the existing
   * connection for that name, if there is one.
   */
  onProved(incoming: Established, current: Established | null): QuorateError | null {
    if (current === null || current.info.creation === incoming.info.creation) return null;
    const node = incoming.info.node.name;
    if (this.#replaced.size >= REPLACED_MAX) this.#replaced.clear();
    this.#replaced.add(`${node} ${current.info.creation}`);
    if (!this.#replaced.has(`${node} ${incoming.info.creation}`)) return null;
    const remoteOf = ({ socket }: Established): string => socket.connection?.remote ?? '?';
    return connectionError({ code: 'name_twice', otherRemote: remoteOf(current) }, remoteOf(incoming), node);
  }
}
