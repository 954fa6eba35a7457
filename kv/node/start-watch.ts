/**
 * Waits for the store to start, and logs a slow start. The total time depends on the amount of data and the speed of
 * the disk, so the timeout applies to each step instead.
 */
import type { QuorateError, Self } from '../../runtime/index.ts';
import { innerOf } from '../../runtime/internal.ts';
import { POLL_MS } from '../storage/timeout.ts';
import { nodeError } from './error-messages.ts';
import type { Log } from './log-messages.ts';

const STEP_TIMEOUT_MS = 60_000;
const LOG_INTERVAL_MS = 10_000;

/** A message from the root process, or the DOWN message about it. */
type Answer = readonly unknown[];

function isAnswer(message: unknown): message is Answer {
  return Array.isArray(message);
}

function isProgress(message: unknown): message is Answer | string {
  return isAnswer(message) || typeof message === 'string';
}

/** Runs in the process registered as `START_WATCH`. Resolves with the answer, or with the error for a timeout. */
export async function watchStart(self: Self, log?: Log): Promise<Answer | QuorateError> {
  const { env } = innerOf(self).scheduler;
  const beganMs = env.now();
  let logAtMs = beganMs + LOG_INTERVAL_MS;
  let currentStep = 'its data directory';
  // The timeout counts polls instead of time, so that a pause of the OS process is not charged to the step.
  for (let polls = 0; polls < STEP_TIMEOUT_MS / POLL_MS;) {
    const message = await self.receive(isProgress, { timeoutMs: POLL_MS, otherwise: null });
    if (isAnswer(message)) return message;
    currentStep = message ?? currentStep;
    polls = message === null ? polls + 1 : 0;
    if (env.now() < logAtMs) continue;
    log?.({ code: 'store_start_slow', elapsedMs: Math.round(env.now() - beganMs), step: currentStep });
    logAtMs = env.now() + LOG_INTERVAL_MS;
  }
  return nodeError('store_start_timeout', { node: self.node, timeoutMs: STEP_TIMEOUT_MS, waitingFor: currentStep });
}
