/** What a host tells an operator about the things that are only in its memory. */

/** The options that can hold work back. */
export type LimitName = 'rate' | 'globalConcurrency' | 'groupRate' | 'groupConcurrency';

export interface RunningTask {
  readonly key: string;
  readonly id: string;
  readonly method: string;
  /** Short descriptions of the values. */
  readonly args: readonly string[];
  readonly progress: string | null;
  readonly attempt: number;
  readonly startedMs: number;
}

export interface HostReport {
  readonly activeActors: number;
  readonly oldestMessageMs: number;
  readonly runningTasks: number;
  /** Those that have run longest. */
  readonly tasks: readonly RunningTask[];
  /** The running message of the actor that the request has named. */
  readonly messageId: string | null;
  /** The groups whose work waits for a limit. Only the host that runs the limiter lists any. */
  readonly throttled: readonly (readonly [group: string, LimitName])[];
}
