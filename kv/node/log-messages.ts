/** The level and text of every log line and health reason of a node, by code. */
import { error, info, logTextOf, warn, type EventOf, type LogTable } from '../../runtime/internal.ts';
import { bucketAsSubject } from '../errors.ts';
import { unhostedText } from '../coordination/log-messages.ts';
import {
  CONDITIONS,
  labelled,
  MEMBERSHIP_EVENTS,
  STORE_MESSAGES,
  type ClusterLogFields,
  type ConditionFields,
} from '../membership/log-messages.ts';

/** The names of the node's buckets, by where they are stored. */
export type BucketsByStorage = Readonly<Record<'memory' | 'disk', readonly string[]>>;

export interface Blocked {
  readonly thread: number;
  /** The pid of the process that blocks the thread, if it is known. */
  readonly blockedBy: string | null;
}

/** These conditions are logged when they begin, and are health reasons while they last. */
export interface StoreFailureFields {
  store_exited: { reason: string; willRestart: boolean };
  store_restart_failed: { detail: string };
}

export interface NodeLogFields extends ClusterLogFields, StoreFailureFields {
  node_started: BucketsByStorage & {
    node: string;
    isLocal?: true;
    dataDir?: string;
    backend?: string;
    namespace?: string;
  };
  local_in_container: object;
  node_ready: { node: string };
  store_start_slow: { elapsedMs: number; step: string };
  store_thread_killed: Blocked;
  handoff_skipped: object;
  handoff_interrupted: object;
  shutdown_skipped: object;
  discovery_failed: { detail: string };
  unknown_variable: { variable: string; suggestion: string };
  cookie_has_whitespace: object;
  cookie_not_utf8: object;
  variables_ignored: { variables: readonly string[] };
  shell_restarted: { reason: string };
  ready_timed_out: { detail: string };
}

export interface HealthReasonFields extends StoreFailureFields, ConditionFields {
  node_starting: object;
  node_stopping: object;
  store_down: object;
  store_restarting: { waits: readonly string[] };
  store_thread_down: { detail: string };
  store_thread_blocked: Blocked;
  bucket_restarting: { bucket: string };
  actors_blocked: { type: string; count: number };
  actors_unhosted: { type: string };
  actors_paused: { type: string };
}

export type NodeLogEvent = EventOf<NodeLogFields>;
export type Log = (event: NodeLogEvent) => void;

/** One reason why a node is not healthy. docs/reference/log-codes.md lists the codes and their fields. */
export type HealthReason = EventOf<HealthReasonFields> & { readonly message: string };

export function healthReason(event: EventOf<HealthReasonFields>): HealthReason {
  return { ...event, message: logTextOf(HEALTH_REASONS, event) };
}

const detail = (fields: { detail: string }): string => fields.detail;
const blocked = ({ blockedBy }: Blocked): string => (blockedBy === null ? 'blocked' : `blocked by ${blockedBy}`);

function describeStorage({ memory, isLocal, dataDir, backend, namespace }: NodeLogFields['node_started']): string {
  if (backend !== undefined) return `Its data is in ${backend}, in the namespace ${namespace}.`;
  if (dataDir !== undefined) return `Local mode, with the data directory ${dataDir}.`;
  if (isLocal) return 'Local mode. Its data is in memory, and is lost when it stops.';
  if (memory.length === 0) return 'Its data is on disk.';
  return 'Its data is in memory, and is lost if a majority of the members stops.';
}

const STORE_FAILURES: LogTable<StoreFailureFields> = {
  store_exited: error(
    (f) => `The store exited: ${f.reason}. ${f.willRestart ? 'It restarts with its thread.' : 'Restart the node.'}`,
  ),
  store_restart_failed: error((f) => `Cannot restart the store, and the node keeps retrying: ${f.detail}`),
};

export const NODE_LOG: LogTable<NodeLogFields> = {
  node_started: info((f) => `${f.node} has started. ${describeStorage(f)}`),
  local_in_container: warn(
    () =>
      'Local mode coordinates only the processes in this container, so each further container runs every job again. Set postgres, redis or peers. If there is only one container, set local: true (QUORATE_LOCAL=true).',
  ),
  ...CONDITIONS,
  ...MEMBERSHIP_EVENTS,
  ...STORE_FAILURES,
  store_start_slow: info(
    (f) => `The store has been starting for ${Math.round(f.elapsedMs / 1000)} s. It is waiting for ${f.step}.`,
  ),
  store_thread_killed: error(
    (f) =>
      `Thread ${f.thread}, which runs the store, is ${blocked(f)} during shutdown. The node terminates it and stops without a handoff.`,
  ),
  handoff_skipped: error(
    () =>
      'The store does not respond, so the node stops without a handoff. Check whether the disk of the data directory hangs.',
  ),
  handoff_interrupted: error(
    () =>
      'The application is exiting during the handoff, which the cluster treats as a crash. Await stop() before process.exit().',
  ),
  shutdown_skipped: warn(
    () =>
      'The application is exiting after a signal without a graceful shutdown, which the cluster treats as a crash. Await stop() before process.exit(). With Next.js, set NEXT_MANUAL_SIG_HANDLE=true.',
  ),
  discovery_failed: error((f) => `Node discovery failed (${f.detail}). The node keeps retrying.`),
  unknown_variable: warn((f) => `Unknown environment variable ${f.variable}. Did you mean ${f.suggestion}?`),
  cookie_has_whitespace: warn(
    () =>
      'The cookie is surrounded by whitespace or quotes, which this node ignores. A node that takes them literally, such as an Erlang node, cannot connect. Remove them.',
  ),
  cookie_not_utf8: warn(
    () =>
      'The cookie is not valid UTF-8. All invalid bytes count as the same character, which makes it easier to guess. Use a base64 cookie.',
  ),

  // Only the `quorate node` command logs these.
  node_ready: info((f) => `${f.node} is ready.`),
  ready_timed_out: warn(detail),
  shell_restarted: warn((f) => `The shell process exited and was restarted: ${f.reason}`),
  variables_ignored: warn(
    (f) => `This command ignores ${f.variables.join(', ')}. Use its arguments instead (see --help).`,
  ),

  ...STORE_MESSAGES,
};

export const HEALTH_REASONS: LogTable<HealthReasonFields> = {
  ...CONDITIONS,
  node_starting: info(() => 'The node is starting.'),
  node_stopping: info(() => 'The node is shutting down.'),
  ...STORE_FAILURES,
  store_down: error(() => 'The store exited and has not restarted yet. See health() and the log for the cause.'),
  store_restarting: warn((f) => ['The store is restarting.', ...labelled('Waiting', f.waits)].join(' ')),
  store_thread_down: error((f) => `The store is waiting for its thread to restart: ${f.detail}`),
  store_thread_blocked: warn((f) => `Thread ${f.thread}, which runs the store and the connections, is ${blocked(f)}.`),
  bucket_restarting: warn(
    (f) => `${bucketAsSubject(f.bucket)} is restarting on this node. If this lasts, see the log.`,
  ),
  actors_blocked: warn(
    (f) => `Parked messages block ${f.count} of the actors of type ${f.type}. Retry or discard them.`,
  ),
  actors_unhosted: warn(unhostedText),
  actors_paused: warn((f) => `The actor type ${f.type} is paused, so its messages, tasks and timers wait. Resume it.`),
};
