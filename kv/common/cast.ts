/** Helpers for the messages that the processes of the store receive from other nodes and send within their node. */
import { hasCode, type Atom, type Self } from '../../runtime/index.ts';
import { GEN_CAST, nameAtom, nobodyOf, tuple2, type Scheduler } from '../../runtime/internal.ts';

/** The registered name of the cluster service. */
export const CLUSTER: Atom = nameAtom('$cluster.Acceptor');
/** Registered when the node begins to stop: all threads see it at once. */
export const STOPPING = 'Paxtor.Stopping';

/** The store writes its own messages, and logs them under a code for the subsystem. */
export const STORE_LOG_CODES = ['bucket_error', 'cluster_error', 'watch_error'] as const;
export type StoreLogCode = (typeof STORE_LOG_CODES)[number];

/**
 * Takes a message from another node. One that is malformed, or of another version of the protocol, is dropped and said
 * so once: it must not end a process that holds votes.
 */
export function takeOrDrop(self: Self, bucket: string, take: () => void): void {
  try {
    take();
  } catch (error) {
    if (!hasCode(error, 'bad_frame')) throw error;
    castTo(self, CLUSTER, {
      kind: 'trouble',
      code: 'bucket_error',
      text: `bucket ${bucket}: ${(error as Error).message}`,
    });
  }
}

/** As a process sends it that has no `self` at hand. */
export function castTerm(message: unknown): unknown {
  return tuple2(GEN_CAST, message);
}

/** Dropped when nobody has the name: whoever takes it asks again when it is back. */
export function castTo(self: Self, name: Atom, message: unknown): void {
  const pid = self.whereis(name);
  if (pid !== undefined) self.send(pid, castTerm(message));
}

/** For the log of the node, sparingly, from code without a process. */
export function tellTrouble(at: Scheduler, code: StoreLogCode, text: string): void {
  const to = at.whereis(CLUSTER);
  if (to !== undefined) at.send(nobodyOf(at), to, castTerm({ kind: 'trouble', code, text }));
}

export const START_WATCH: Atom = nameAtom('$start');

/** Reports to node/start-watch.ts that the start has reached a step that waits for `what`. It has no effect later. */
export function reportStartStep(at: Scheduler, what: string): void {
  const watch = at.whereis(START_WATCH);
  if (watch !== undefined) at.send(nobodyOf(at), watch, what);
}
