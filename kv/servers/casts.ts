/** The registered names of the store's node-wide processes, and helpers that send casts and log messages to them. */
import { hasCode, type Atom, type Self } from '../../runtime/index.ts';
import { GEN_CAST, nameAtom, placeholderPid, tuple2, type Scheduler } from '../../runtime/internal.ts';
import { bucketAsSubject } from '../errors.ts';

/** The registered name of the cluster service. */
export const CLUSTER: Atom = nameAtom('$cluster.Acceptor');
/** This name is registered when the node begins to stop, which all threads can see immediately. */
export const STOPPING = 'Paxtor.Stopping';

/** The log codes of the store's subsystems. The reporting code supplies the message text. */
export const STORE_LOG_CODES = ['bucket_error', 'cluster_error', 'watch_error'] as const;
export type StoreLogCode = (typeof STORE_LOG_CODES)[number];

/**
 * Runs the handler of a message from another node. A message that is malformed or has another protocol version is
 * dropped and logged, because it must not crash a process that votes.
 */
export function handleOrDrop(self: Self, bucket: string, handle: () => void): void {
  try {
    handle();
  } catch (error) {
    if (!hasCode(error, 'bad_frame')) throw error;
    castTo(self, CLUSTER, {
      kind: 'trouble',
      code: 'bucket_error',
      text: `${bucketAsSubject(bucket)} ignored a message: ${(error as Error).message}`,
    });
  }
}

/** The term that `GenServer.cast` sends, for senders that deliver it themselves. */
export function castTerm(message: unknown): unknown {
  return tuple2(GEN_CAST, message);
}

/** Casts to a registered name. The message is dropped if the name is not registered. */
export function castTo(self: Self, name: Atom, message: unknown): void {
  const pid = self.whereis(name);
  if (pid !== undefined) self.send(pid, castTerm(message));
}

/** Logs a problem through the cluster service, which limits repeated messages. The caller need not be a process. */
export function logStoreError(at: Scheduler, code: StoreLogCode, text: string): void {
  const to = at.whereis(CLUSTER);
  if (to !== undefined) at.send(placeholderPid(at), to, castTerm({ kind: 'trouble', code, text }));
}

export const START_WATCH: Atom = nameAtom('$start');

/**
 * Reports to node/start-watch.ts that startup has reached a step that waits for `what`. After startup it does nothing.
 */
export function reportStartStep(at: Scheduler, what: string): void {
  const watch = at.whereis(START_WATCH);
  if (watch !== undefined) at.send(placeholderPid(at), watch, what);
}
