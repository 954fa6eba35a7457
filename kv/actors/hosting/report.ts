/** Answers an operator's question about what a host is doing. */
import { describeValue } from '../../../runtime/internal.ts';
import { decodeValue } from '../../key.ts';
import type { HostReport, RunningTask } from '../host-report.ts';
import type { Message } from '../message.ts';
import type { Engine } from './engine.ts';
import type { ActorMetrics } from './metrics.ts';

const TASKS_MAX = 100;
const VALUE_LENGTH_MAX = 200;

/** With a key, it lists only the tasks of that actor. */
export function reportOf(engine: Engine | null, metrics: ActorMetrics, only: string | null): HostReport {
  const actors = (engine?.activations.all ?? []).filter(({ record }) => only === null || record.key === only);
  const running = actors
    .filter(({ record }) => record.hasMail && (record.mail.running?.size ?? 0) > 0)
    .flatMap(({ record, tasks }) => Array.from(tasks.attempts, (attempt) => [record.key, attempt] as const))
    .sort(([, a], [, b]) => a.startedMs - b.startedMs);
  return {
    activeActors: metrics.activeActors,
    oldestMessageMs: metrics.oldestMessageMs,
    runningTasks: running.length,
    tasks: running.slice(0, TASKS_MAX).map(([key, { message, startedMs }]) => describeTask(key, message, startedMs)),
    messageId: only === null ? null : (actors[0]?.runner.messageId ?? null),
    throttled: engine?.throttled ?? [],
  };
}

function describeTask(key: string, task: Message, startedMs: number): RunningTask {
  const { id, method, attempts = 0 } = task;
  const describe = (value: unknown): string => describeValue(value, VALUE_LENGTH_MAX);
  const args = (decodeValue(task.args) as unknown[]).map(describe);
  const progress = task.progress === undefined ? null : describe(decodeValue(task.progress));
  return { key, id, method, args, progress, attempt: attempts + 1, startedMs };
}
