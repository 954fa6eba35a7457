/** Collects the statistics and the process list of one thread. */
import { getHeapStatistics } from 'node:v8';
import { busyMs, takeLoopDelay } from '../env.ts';
import type { Scheduler } from '../process/scheduler.ts';
import type { ProcessInfo } from '../process/self.ts';
import type { ThreadStats } from '../thread/control.ts';
import type { NodeThread } from '../thread/node-thread.ts';

export function statsOf({ scheduler, network }: NodeThread): ThreadStats {
  let mailboxMax = 0;
  for (const { mailCount } of scheduler.processes()) if (mailCount > mailboxMax) mailboxMax = mailCount;
  return {
    thread: scheduler.thread,
    processes: scheduler.processCount,
    mailboxMax,
    exits: scheduler.exits,
    // `process.memoryUsage()` would need a file descriptor.
    heapUsedBytes: getHeapStatistics().used_heap_size,
    busyMs: busyMs(),
    loopDelayMs: takeLoopDelay(),
    queuedBytes: network?.queuedBytes() ?? {},
  };
}

/** Summarizes the processes of a thread, without the contents of their mailboxes. */
export function processList(scheduler: Scheduler): ProcessInfo[] {
  return Array.from(scheduler.processes(), (process) => ({ ...process.info(), messages: [] }));
}
