/** Negative controls of limits, cancellation and erasure. Each one breaks a rule of PROTOCOL.md, 11. */
import { actorControl as control } from './actor-controls.ts';
import type { ClusterControl } from './controls.ts';

const [KILLS, LIMITS, CANCELS, ERASURES] = ['jobs/kills', 'jobs/limits', 'jobs/cancels', 'jobs/erasures'];

export const JOB_CONTROLS: readonly ClusterControl[] = [
  control('grants-before-commit', 'the limiter answers after its grants are durable', KILLS, [
    'hosting/limiter-site',
    'this.rows.after(this.rows.latest, () => answer(grants))',
    'answer(grants)',
  ]),
  control('limiter-starts-empty', 'a new limiter continues from the rows of the former one', KILLS, [
    'limits/limiter',
    'scanRows(host.rows.page, rangeOfPrefix(LIMITER))',
    '[]',
  ]),
  control('departed-starts-uncounted', 'the starts that a departed host has held count against the rate', KILLS, [
    'limits/limiter',
    'this.#forgetAllBut(client, new Set());',
    'for (const [name, { held }] of client.shares) this.#update(client, [name, [0, 0], [0, 0], held[1]]);',
  ]),
  control(
    'permits-freed-on-disconnect',
    'the permits of a host are freed only after it has left',
    'jobs/splits',
    ['hosting/limiter-site', '!members.has(one)', '!members.isConnected(one)'],
    ['hosting/limiter-site', 'isAlive || limiter.drop(host)', 'limiter.drop(host)'],
  ),
  control('departed-permits-kept', 'the permits of a host that has left are freed', LIMITS, [
    'hosting/limiter-site',
    'isAlive || limiter.drop(host)',
    'isAlive',
  ]),
  control('throttling-uses-attempt', 'a message that waits for a permit uses no attempt', LIMITS, [
    'messages/deliverer',
    'return permit === undefined ? null',
    'if (permit === undefined) inbox.replace(row.key, encodeMessage({ ...message, attempts: 1 })); return permit === undefined ? null',
  ]),
  control('cancel-without-abort', 'a cancellation aborts the task that is running', CANCELS, [
    'messages/decisions',
    'record.mail.running?.get(key)?.abort();',
    '',
  ]),
  control('ended-task-emits', 'a task stores no event after it has been removed', CANCELS, [
    'messages/task-attempt',
    'this.#write(event.length);',
    '',
  ]),
  control('ended-task-saves', 'a task stores no progress after it has been removed', CANCELS, [
    'messages/task-attempt',
    'this.#write(progress.length);',
    '',
  ]),
  control('cancels-running-message', 'a message that is running cannot be canceled', CANCELS, [
    'messages/decisions',
    'all.has(runningId)',
    'false',
  ]),
  control('progress-not-stored', 'the progress of a task commits with its events', CANCELS, [
    'messages/task-attempt',
    'record.mail.tasks.replace(this.#row, encodeMessage({ ...this.message, starts: this.#starts }));',
    '',
  ]),
  control('erases-without-flush', 'the outboxes of all types are delivered before an erasure', ERASURES, [
    'client/logs',
    'whenSent(key), flushLogs(at, false)]',
    'whenSent(key)]',
  ]),
  control('erasure-leaves-logs', 'the logs are cleared after an erasure', ERASURES, [
    'client/logs',
    'await flushLogs(at, true);',
    '',
  ]),
  control('erases-without-drain', 'an erasure drains the mailbox', ERASURES, [
    'hosting/run-repair',
    'const isDrained = await shard.intake.drain();',
    'const isDrained = true;',
  ]),
];
