/** The options of `startQuorate`, checked before anything starts. */
import { isAtom, type Atom, type Logger, type NodeOptions } from '../../runtime/index.ts';
import {
  assertFlags,
  assertHost,
  assertKnown,
  invalidArgument,
  invalidType,
  NODE_OPTIONS,
  runtimeError,
  stderrLogger,
} from '../../runtime/internal.ts';
import type { PostgresOption } from '../backends/postgres/config.ts';
import { checkBucketOptions, type CheckedBucketOptions } from '../bucket/bucket.ts';
import { LOCK_BUCKET } from '../coordination/lock-server/messages.ts';
import { isNodeName, type ClusterOptions } from '../membership/options.ts';
import { peerName } from '../membership/peer-names.ts';
import { DEFAULT_BUCKET } from '../bucket/operations/kv-options.ts';
import type { StorageKind } from '../storage/hard-state.ts';
import type { BucketSpec } from './cluster-tree.ts';
import type { Discovery } from './discovery.ts';
import { nodeError } from './error-messages.ts';
import type { HealthListen } from './health-server.ts';
import type { BucketsByStorage } from './log-messages.ts';

/** A bucket with its options, as an entry of `QuorateOptions.buckets`. */
export type NodeBucket = Pick<CheckedBucketOptions, 'bucket' | 'ephemeral'>;

/**
 * The options of `startQuorate`.
 *
 * `local`, `peers`, `postgres` and `redis` each select a deployment mode. In development, the default is local mode. A
 * mode option that is empty or undefined is an error, unless another mode is selected. Some options can also come from
 * a `QUORATE_*` environment variable; docs/reference/options.md lists them. An option in code takes precedence.
 */
export interface QuorateOptions extends Omit<ClusterOptions, 'peers'>, NodeOptions {
  /**
   * Selects local mode, which is the default only in development. With false, a start without `peers`, `postgres` or
   * `redis` is refused.
   */
  readonly local?: boolean;
  /** Selects Postgres mode: the URL of a database that all instances share, or the settings of `pg.Client`. */
  readonly postgres?: PostgresOption | undefined;
  /** Selects Redis mode: the URLs of three or more independent Redis or Valkey servers, as an array or a list. */
  readonly redis?: readonly string[] | string | undefined;
  /**
   * Separates applications that share a Postgres database or Redis servers. It consists of up to 100 letters, digits
   * and the characters `_.:-`. Default: `'default'`.
   */
  readonly namespace?: string;
  /**
   * Selects Paxos mode, which also needs `cookie`. It is the list of initial members, the same on all nodes, or a
   * lookup that finds all nodes. The list is an array, or a string with commas. An entry is `host:port` or a node name.
   * The default port is `listen.port`, or 4370.
   * Without `name`, the node finds its own entry. A node that is not in the list only joins.
   */
  readonly peers?: readonly string[] | Discovery | (string & {}) | undefined;
  /** Buckets to start besides the default one, as names or with options. The list may include the default one. */
  readonly buckets?: readonly (string | Atom | NodeBucket)[];
  /**
   * With false, this node has no locks, leaders, singletons, cron jobs or `{ global }` names. Default: true. Use the
   * same value on all voters.
   */
  readonly locks?: boolean;
  /**
   * Starts an HTTP server for `/live`, `/started`, `/ready` and `/metrics`. The server listens before the node starts.
   * Default: no server.
   */
  readonly health?: HealthListen;
  /**
   * Whether SIGTERM and SIGINT shut the node down gracefully before they end the application. It has no effect while
   * the application has its own listener for the signal, which must then call `stop`. Default: true.
   */
  readonly stopOnSignals?: boolean;
  /**
   * Receives log lines and crash reports. It is a function, or a logger object such as pino's. With false, nothing is
   * logged. Default: lines are written to stderr.
   */
  readonly logger?: Logger | false;
  /**
   * Where the node keeps its keys and locks. `'disk'`, the default, syncs each write below `dataDir`, so the data
   * survives a restart of all nodes. With `'memory'`, the data is lost when a majority restarts at once. A node
   * without a data directory (`dataDir: null`) defaults to `'memory'`. Use the same value on all nodes.
   */
  readonly storage?: StorageKind;
}

const NAMES: Readonly<Record<keyof QuorateOptions, true>> = {
  local: true,
  postgres: true,
  redis: true,
  namespace: true,
  clusterSize: true,
  peers: true,
  dataDir: true,
  bootstrap: true,
  buckets: true,
  leaseMs: true,
  locks: true,
  health: true,
  storage: true,
  replaceAfterMs: true,
  stopOnSignals: true,
  ...NODE_OPTIONS,
};

/** Catches `postgresUrl` and `datadir`, even if their value is undefined. @throws `badarg` */
export function assertSpelling(options: object): void {
  for (const argument of Object.keys(options).filter((one) => !(one in NAMES))) {
    const plain = argument.toLowerCase().replace(/[_-]|url$|ms$/g, '');
    const expected = Object.keys(NAMES).find((known) => known.toLowerCase().replace(/ms$/, '') === plain);
    if (expected !== undefined) throw nodeError('misspelled_option', { argument, expected });
  }
}

/** @throws `badarg` */
export function assertQuorateOptions(options: QuorateOptions): void {
  assertKnown(options, NAMES, 'startQuorate');
  const { name } = options;
  if (name !== undefined && !isNodeName(name) && (options.peers === undefined || peerName(name) === null))
    throw invalidArgument('startQuorate', 'name', 'a node name such as n1@127.0.0.1, or host:port with peers', name);
  const { buckets, health, storage = 'disk' } = options;
  if (!['memory', 'disk'].includes(storage))
    throw (typeof storage === 'string' ? invalidArgument : invalidType)(
      'startQuorate',
      'storage',
      "'memory' or 'disk'",
      storage,
    );
  if (buckets !== undefined && !(Array.isArray(buckets) && buckets.every((one) => one != null)))
    throw invalidArgument('startQuorate', 'buckets', "an array such as ['sessions']", buckets);
  assertFlags(options, ['local', 'locks', 'stopOnSignals'], 'startQuorate');
  if (health !== undefined) assertHealth(health);
}

function assertHealth(health: HealthListen): void {
  if (typeof health !== 'object' || (health as unknown) === null)
    throw invalidArgument('startQuorate', 'health', 'an address such as { port: 9000 }', health);
  assertKnown(health, { port: true, host: true }, 'startQuorate: health');
  const { port, host } = health;
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw invalidArgument('startQuorate', 'health.port', 'a port from 0 to 65535', port);
  assertHost('startQuorate', 'health.host', host);
}

/** The options that are passed on to `LocalNode.start`. */
export function nodeOptionsOf(options: QuorateOptions): NodeOptions {
  return Object.fromEntries(Object.entries(options).filter(([name]) => name in NODE_OPTIONS));
}

/** @throws `badarg` */
export function nodeBuckets(given: readonly (string | Atom | NodeBucket)[]): readonly BucketSpec[] {
  const all = given.map((one) => checkBucketOptions(typeof one === 'string' || isAtom(one) ? { bucket: one } : one));
  const twice = all.find(({ bucket }, i) => all.findIndex((other) => other.bucket === bucket) !== i);
  if (twice?.bucket === LOCK_BUCKET) throw nodeError('reserved_bucket', { bucket: LOCK_BUCKET });
  if (twice !== undefined) throw nodeError('duplicate_bucket', { bucket: twice.bucket });
  if (!all.some(({ bucket }) => bucket === DEFAULT_BUCKET)) all.unshift({ bucket: DEFAULT_BUCKET });
  return all;
}

/** The `storage` option with its default: a node that has a data directory uses it. */
export function nodeStorage({ storage, dataDir }: QuorateOptions): StorageKind {
  if (storage === 'disk' && dataDir === null)
    throw runtimeError('option_requires', {
      operation: 'startQuorate',
      argument: "storage: 'disk'",
      requires: 'a dataDir',
    });
  return storage ?? (dataDir === null ? 'memory' : 'disk');
}

export function loggerOf({ logger, env }: QuorateOptions): Logger | false {
  return logger ?? stderrLogger(env);
}

export function bucketsByStorage(buckets: readonly NodeBucket[], storage: StorageKind): BucketsByStorage {
  return { memory: [], disk: [], [storage]: buckets.map(({ bucket }) => bucket) };
}
