/** The options of a simulated cluster. They are validated before anything starts. */
import { assertKnown, BadArgumentError, describeValue } from '../../../runtime/internal.ts';
import { assertQuorateOptions, type QuorateOptions } from '../../node/quorate-options.ts';
import type { TestNode } from './test-node.ts';

/**
 * The options of a simulated cluster. The inherited options are passed to `startQuorate` on every node, and
 * `clusterSize` defaults to `nodes`.
 */
export interface TestClusterOptions extends Pick<
  QuorateOptions,
  'buckets' | 'clusterSize' | 'leaseMs' | 'locks' | 'storage'
> {
  /** The number of nodes, from 1 to 64. They are named `n1`, `n2` and so on. Default: 3. */
  readonly nodes?: number;
  /** The seed of all random choices, such as the order of messages. An integer from 0 to 2^32 - 1. Default: 1. */
  readonly seed?: number;
  /** The minimum and maximum network latency, in milliseconds. Default: `[0.1, 5]`. */
  readonly latencyMs?: readonly [least: number, most: number];
  /** The system time at which the cluster starts. Default: `2025-01-01T00:00:00Z`. */
  readonly startsAt?: Date | string;
  /**
   * The application's startup code, which may define schedules or start servers. It runs on each node as soon as the
   * node is ready, and again after every restart.
   */
  readonly program?: (node: TestNode) => unknown;
}

export interface CheckedOptions extends Pick<Required<TestClusterOptions>, 'nodes' | 'seed' | 'latencyMs' | 'program'> {
  readonly epochMs: number;
  /** The options that are passed to `startQuorate`. */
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
/** The simulated network encodes the index of a machine in six bits. */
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
      `${of}: latencyMs must be a minimum and a maximum, such as [1, 20], not ${String(latencyMs)}`,
    );
  const epochMs = new Date(startsAt).getTime();
  if (Number.isNaN(epochMs))
    throw new BadArgumentError(`${of}: startsAt must be a date such as 2025-03-30T00:00:00Z, not ${String(startsAt)}`);
  if (program !== undefined && typeof program !== 'function')
    throw new BadArgumentError(`${of}: program must be a function, not ${typeof program}`);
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
