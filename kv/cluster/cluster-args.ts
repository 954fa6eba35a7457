/** What the cluster's process of a node is started with. */
import type { Env } from '../../runtime/env.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import type { RunningBucket, Settings } from './messages/hello.ts';
import type { CheckedClusterOptions } from './options.ts';
import type { RecordStorage } from './record/record-storage.ts';

export interface ClusterArgs {
  readonly options: CheckedClusterOptions;
  readonly locks?: Settings['locks'];
  readonly storage: RecordStorage;
  readonly env: Env;
  readonly log: (level: 'info' | 'error', text: string) => void;
  /**
   * Kept by whoever supervises this process: the buckets that run on the node do not end with it, and nobody may be
   * told that they did.
   */
  readonly running: Map<string, RunningOn>;
}

/** A bucket that runs on this node, and the process with which its tables end. */
export interface RunningOn {
  readonly bucket: RunningBucket;
  readonly owner: Pid;
}
