/** What a test says of its cluster, checked before anything starts. */
import { assertKnown, BadArgumentError, describeValue } from '../../../runtime/internal.ts';
import { assertQuorateOptions, type QuorateOptions } from '../../node/quorate-options.ts';
import type { TestNode } from './test-node.ts';

export interface TestClusterOptions extends Pick<
  QuorateOptions,
  'buckets' | 'clusterSize' | 'leaseMs' | 'locks' | 'storage'
> {
  /** How many there are: `n1`, `n2`, ...; default 3. */
  readonly nodes?: number;
  /** Decides everything that is left to chance, as which message comes first. Default 1. */
  readonly seed?: number;
  /** How long a message is under way, in milliseconds; default from 0.1 to 5. */
  readonly latencyMs?: readonly [least: number, most: number];
  /** What the clocks show when the cluster begins; default 2025-01-01T00:00:00Z. */
  readonly startsAt?: Date | string;
  /**
   * What the program of each node does as soon as it is ready, also when it is started again: its schedules, its
   * servers.
   */
  readonly program?: (node: TestNode) => unknown;
}

export interface CheckedOptions extends Pick<Required<TestClusterOptions>, 'nodes' | 'seed' | 'latencyMs' | 'program'> {
  readonly epochMs: number;
  /** For `startQuorate`. */
  readonly own: Pick<QuorateOptions, 'buckets' | 'clusterSize' | 'leaseMs' | 'locks' | 'storage'>;
}

const NAMES: Readonly<Record<keyof TestClusterOptions, true>> = {
  nodes: true,
  seed: true,
  latencyMs: true,
  startsAt: true,
  program: true,
  buckets: true,
  clusterSize: true,
  leaseMs: true,
  locks: true,
  storage: true,
};
/** The network counts them in six bits. */
const NODES_MAX = 64;
export const SEED_MAX: number = 2 ** 32 - 1;

/** @throws `badarg` */
export function checkOptions(options: TestClusterOptions, of: string): CheckedOptions {
  assertKnown(options, NAMES, of);
  const { nodes = 3, seed = 1, latencyMs = [0.1, 5], startsAt = '2025-01-01T00:00:00Z', program, ...own } = options;
  assertWhole(nodes, 1, NODES_MAX, `${of}: nodes`);
  assertWhole(seed, 0, SEED_MAX, `${of}: seed`);
  const [least, most] = Array.isArray(latencyMs) ? (latencyMs as readonly unknown[]) : [];
  if (!(typeof least === 'number' && typeof most === 'number' && least >= 0 && most >= least && most < Infinity))
    throw new BadArgumentError(
      `${of}: latencyMs must be the least and the most, as in [1, 20], not ${String(latencyMs)}`,
    );
  const epochMs = new Date(startsAt).getTime();
  if (Number.isNaN(epochMs))
    throw new BadArgumentError(`${of}: startsAt must be a date as 2025-03-30T00:00:00Z, not ${String(startsAt)}`);
  if (program !== undefined && typeof program !== 'function')
    throw new BadArgumentError(`${of}: program must be a function, which each node calls, not ${typeof program}`);
  assertQuorateOptions({ name: 'n1@127.0.0.1', ...own });
  return {
    nodes,
    seed,
    latencyMs,
    epochMs,
    program: program ?? (() => undefined),
    own: { clusterSize: nodes, ...own },
  };
}

/** @throws `badarg` */
export function assertWhole(value: unknown, least: number, most: number, what: string): asserts value is number {
  if (Number.isInteger(value) && (value as number) >= least && (value as number) <= most) return;
  throw new BadArgumentError(`${what} must be a whole number from ${least} to ${most}, not ${describeValue(value)}`);
}

/** @throws `badarg` */
export function assertMs(value: unknown, what: string): asserts value is number {
  if (typeof value === 'number' && value >= 0 && value < Infinity) return;
  throw new BadArgumentError(`${what} must be a number of milliseconds, not ${describeValue(value)}`);
}
