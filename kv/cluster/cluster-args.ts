/** What the cluster's process of a node is started with. */
import type { Env, Pid } from '../../runtime/index.ts';
import type { NodeName } from '../paxos/messages.ts';
import type { RunningBucket, Settings } from './messages/hello.ts';
import type { CheckedClusterOptions } from './options.ts';
import type { RecordStorage } from './record/record-storage.ts';
import type { ClusterLogEvent } from './status-line.ts';

export interface ClusterArgs {
  readonly options: CheckedClusterOptions;
  readonly locks?: Settings['locks'];
  readonly silenceMs?: Settings['silenceMs'];
  /** Those that are started after this process, whenever it is. */
  readonly buckets?: readonly string[];
  /** Whether a bucket without the `ephemeral` option is kept on disk. */
  readonly keepsByDefault?: boolean | undefined;
  readonly storage: RecordStorage;
  readonly env: Env;
  readonly log: (event: ClusterLogEvent) => void;
  /**
   * Kept by whoever supervises this process: the buckets that run on the node do not end with it, and nobody may be
   * told that they did.
   */
  readonly running: Map<string, RunningOn>;
  /** Kept likewise: nodes that have spoken to it and are still connected. They do not notice that it starts again. */
  readonly heard: Set<NodeName>;
}

/** One for all starts of the process by its supervisor. */
export const createKept = (): Pick<ClusterArgs, 'running' | 'heard'> => ({ running: new Map(), heard: new Set() });

/** A bucket that runs on this node, and the process with which its tables end. */
export interface RunningOn {
  readonly bucket: RunningBucket;
  readonly owner: Pid;
}
