/**
 * A start takes as long as there is to read, and as slow as the disk is: what is limited is the time of one step, so
 * that no program waits for ever for what went wrong.
 */
import type { QuorateError, Self } from '../../runtime/index.ts';
import { innerOf } from '../../runtime/internal.ts';
import { POLL_MS } from '../storage/timeout.ts';
import { nodeError } from './error-messages.ts';
import type { Log } from './log-messages.ts';

const STEP_MS = 60_000;
const SAY_MS = 10_000;

/** Of the root, or about its end. */
type Answer = readonly unknown[];

function isAnswer(message: unknown): message is Answer {
  return Array.isArray(message);
}

function isNews(message: unknown): message is Answer | string {
  return isAnswer(message) || typeof message === 'string';
}

/** Runs in the process registered as `START_WATCH`. Resolves with the answer, or with the error for a timeout. */
export async function watchStart(self: Self, log?: Log): Promise<Answer | QuorateError> {
  const { env } = innerOf(self).scheduler;
  const beganMs = env.now();
  let sayAtMs = beganMs + SAY_MS;
  let what = 'its data directory';
  // looks are counted: the time in which the program stood still is not that of the step
  for (let looks = 0; looks < STEP_MS / POLL_MS;) {
    const news = await self.receive(isNews, { timeoutMs: POLL_MS, otherwise: null });
    if (isAnswer(news)) return news;
    what = news ?? what;
    looks = news === null ? looks + 1 : 0;
    if (env.now() < sayAtMs) continue;
    log?.({ code: 'store_start_slow', elapsedMs: Math.round(env.now() - beganMs), step: what });
    sayAtMs = env.now() + SAY_MS;
  }
  return nodeError('store_start_timeout', { node: self.node, timeoutMs: STEP_MS, waitingFor: what });
}
