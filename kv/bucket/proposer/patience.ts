/**
 * Replies wait behind each other. While large ones arrive, an attempt that has none yet is slow and not lost: to make
 * it again would put its value on the wire once more, and the line would never get shorter.
 */
import type { RegisterReply } from '../../paxos/messages.ts';
import type { Proposer } from '../../paxos/proposer-state.ts';
import { quorumSize } from '../../paxos/quorum.ts';

const LARGE_BYTES = 16 * 1024;
/** After so long it is lost, whatever else arrives. */
const ATTEMPT_MS_MAX = 20_000;

export function waitBehind({ running, config, limits }: Proposer, reply: RegisterReply, nowMs: number): void {
  const value = reply.kind === 'state' || reply.kind === 'promise' ? reply.cell?.value : undefined;
  if (typeof value !== 'string' || value.length < LARGE_BYTES || config === null) return;
  for (const operation of running.values()) {
    const { phase, refused, answeredCount, sentAtMs, wakeAtMs } = operation;
    const isAsking = (phase === 'reading' || phase === 'preparing') && answeredCount < quorumSize(config.seats);
    if (refused === 0 && (isAsking || phase === 'accepting'))
      operation.wakeAtMs = Math.max(wakeAtMs, Math.min(nowMs + limits.attemptMs, sentAtMs + ATTEMPT_MS_MAX));
  }
}
