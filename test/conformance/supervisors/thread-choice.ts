/** Chooses the worker thread for a process of a scenario. Consecutive starts of an id go to different threads. */
import type { LogRef } from './reporter.ts';

export function placeOf(log: LogRef, id: string, count: number): { thread?: number } {
  const workers = log.agents.length - 1;
  if (workers < 1) return {};
  let sum = count;
  for (const letter of id) sum += letter.charCodeAt(0);
  return { thread: 1 + (sum % workers) };
}
