/** What a Redis server reports about itself. */
import type { Config } from '../../paxos/messages.ts';

export const INDEX_BUILT = 'built';

export interface Status {
  /** Identifies the server's OS process. All of its databases and addresses have the same run id. */
  readonly run: string;
  readonly claim: string;
  /** Empty if the server is not a member of any configuration. */
  readonly id: string;
  readonly syncedEpoch: number;
  readonly config: Config | null;
  /** False after a restart, because the server may have started from a backup. */
  readonly isTrusted: boolean;
  /** Whether the server has accepted a successor of its configuration. */
  readonly hasProposal: boolean;
  /** Whether the data has the format of an earlier version. */
  readonly needsUpgrade: boolean;
  /** Changes when the server restarts, becomes another member or continues from its own files. */
  readonly session: string;
  /** See progress.ts. */
  readonly progress: string;
  /** The progress with which the server last continued from its own files. Empty if it has never done so. */
  readonly resumedAt: string;
  /** The progress that the last writer knew of, by address. */
  readonly witnessed: Readonly<Record<string, string>>;
  /** The server has been running for at least this long. */
  readonly uptimeMs: number;
  /** `INDEX_BUILT`, or how far the index has been built (key-index.ts). Empty if the server is not a member. */
  readonly index: string;
  /** The highest round that the server has seen. It is the only sign of the writes of version 0.1.0. */
  readonly clock: string;
  readonly systemMs: number;
  /** The error with which the server refuses writes for lack of memory or disk space. Empty if it accepts them. */
  readonly refusal: string;
}

/** The statuses by address. Servers that are unavailable have no entry. */
export type Statuses = ReadonlyMap<string, Status>;

export function decodeStatus(reply: readonly string[]): Status {
  const [run = '', claim = '', id = '', synced, config, trusted, proposal, old, ...rest] = reply;
  const [session = '', progress = '', resumedAt = '', witnessed = '', uptime, index = '', clock = '', ...last] = rest;
  const [refusal = '', micros] = last;
  return {
    run,
    claim,
    id,
    syncedEpoch: Number(synced),
    config: config ? (JSON.parse(config) as Config) : null,
    isTrusted: trusted === '1',
    hasProposal: proposal === '1',
    needsUpgrade: old === '1',
    session,
    progress,
    resumedAt,
    witnessed: JSON.parse(witnessed) as Status['witnessed'],
    // Redis subtracts two times that it has rounded down to seconds.
    uptimeMs: Math.max(0, Number(uptime) - 1) * 1000,
    index,
    clock,
    systemMs: Number(micros) / 1000,
    refusal,
  };
}
