/**
 * Failure detection for one connection, as pure functions of byte counters and time. Source: `net_ticktime` in OTP's
 * kernel documentation.
 *
 * A connection is checked at least four times per silence timeout. If nothing was sent since the last check, a tick
 * (heartbeat) is sent. If nothing was received for the whole timeout, the peer is considered dead. Bytes count as
 * received at the next check, so detection takes 1 to 1.25 timeouts.
 *
 * Erlang nodes all share one timeout. Each quorate node announces its own in the handshake, and the shortest timeout
 * determines the check interval.
 */

export const CHECKS_PER_TICK_TIME = 4;

export interface PeerLiveness {
  /** How long the peer may be silent. */
  readonly silenceMs: number;
  /** The time of the last check. */
  checkedAtMs: number;
  /** The time of the last check that found new bytes. */
  receivedAtMs: number;
  receivedBytes: number;
  sentBytes: number;
}

export type PeerVerdict = 'fine' | 'tick' | 'silent';

export function createPeerLiveness(silenceMs: number, nowMs: number): PeerLiveness {
  return { silenceMs, checkedAtMs: nowMs, receivedAtMs: nowMs, receivedBytes: 0, sentBytes: 0 };
}

/** Returns the interval at which to call `checkPeer` for a given silence timeout. */
export function checkIntervalMs(silenceMs: number): number {
  return silenceMs / CHECKS_PER_TICK_TIME;
}

/**
 * Performs one check, and returns whether to send a tick or to disconnect. Call it every `intervalMs`.
 *
 * @param receivedBytes The total number of bytes received.
 * @param sentBytes The total number of bytes written to the socket.
 */
export function checkPeer(
  peer: PeerLiveness,
  nowMs: number,
  intervalMs: number,
  receivedBytes: number,
  sentBytes: number,
): PeerVerdict {
  const { silenceMs } = peer;
  if (receivedBytes !== peer.receivedBytes) peer.receivedAtMs = nowMs;
  // This check is late because this node was paused, for example by a blocked event loop. The peer's data may not have
  // been read yet, so the peer gets one more interval.
  else if (nowMs - peer.checkedAtMs > 2 * intervalMs) {
    peer.receivedAtMs = Math.max(peer.receivedAtMs, nowMs - silenceMs + intervalMs);
  }
  const quiet = sentBytes === peer.sentBytes;
  peer.checkedAtMs = nowMs;
  peer.receivedBytes = receivedBytes;
  peer.sentBytes = sentBytes;
  if (nowMs - peer.receivedAtMs >= silenceMs) return 'silent';
  return quiet ? 'tick' : 'fine';
}
