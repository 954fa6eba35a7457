/** The three ways into a store: through its running voters, through its backend, or as the voter of its directory. */
import { LocalNode, type Self } from '../../../runtime/index.ts';
import { machineTag, realEnv, sleep } from '../../../runtime/internal.ts';
import { listBuckets } from '../../backends/buckets/names.ts';
import { EXTERNAL_MODE } from '../../bucket/external.ts';
import { DEFAULT_BUCKET } from '../../bucket/operations/kv-options.ts';
import { LEASE_MS_DEFAULT } from '../../coordination/leases/lease.ts';
import { LOCK_BUCKET } from '../../coordination/lock-server/messages.ts';
import type { ClusterStatus } from '../../membership/status.ts';
import type { StoreOptions } from '../../node/cluster-tree.ts';
import { guestTag } from '../../node/instances/guest-name.ts';
import { externalStores, type ExternalStore } from '../../node/instances/store.ts';
import { uniqueName, type Deployment } from '../../node/modes/deployment.ts';
import { planExternal } from '../../node/modes/external.ts';
import { planLocal } from '../../node/modes/local.ts';
import { findSurroundings } from '../../node/modes/surroundings.ts';
import type { QuorateOptions } from '../../node/quorate-options.ts';
import { standIn } from '../../node/store-manager.ts';
import { castTo, CLUSTER } from '../../servers/casts.ts';
import { inspectDataDirectory } from '../../storage/data-directory.ts';
import { followHolder } from '../../storage/directory-lock.ts';
import { storageAt } from '../../storage/replica.ts';
import { pause } from '../../waiting.ts';
import type { TargetNode } from './commands.ts';
import { connectToCluster, statusAt, type Connection } from './connection.ts';
import { givenCookie } from './cookie.ts';
import { CommandError } from './exit-codes.ts';
import { printNotice } from './print.ts';
import { externalOptionsOf, isLocalNamed, stoppedDirectoryOf } from './target.ts';

const POLL_MS = 200;

export interface Entry {
  readonly node: LocalNode;
  readonly store: StoreOptions;
  /** Whether the guest can use any bucket, and not only those that other nodes run. */
  readonly ownsBuckets: boolean;
  /** A node of the application, if one is running, and otherwise the guest itself. */
  contact(): string;
  /** The buckets that can be used. */
  buckets(): Promise<string[]>;
  /** Called when the guest's own cluster service runs. */
  onStarted?(): void;
  stop(): Promise<void>;
}

export interface EntryOptions {
  /** Default: that of the store's mode. */
  readonly leaseMs: number | undefined;
  readonly quorumMs: number;
  /** Whether the store may be new. */
  readonly mayCreate: boolean;
  /** Whether a stopped directory is refused unless it has been named. The application may have moved away from it. */
  readonly mustBeNamed: boolean;
}

/** Rejects as `connectToCluster` does, and with the errors of `startQuorate`. */
export async function enterStore(target: TargetNode, options: EntryOptions): Promise<Entry> {
  const external = externalOptionsOf(target);
  if (external !== null) return enterBackend(external, options);
  let connection: Connection;
  try {
    connection = await connectToCluster(target);
  } catch (error) {
    const isDown = error instanceof CommandError && error.exit === 'unreachable';
    const dataDir = isDown ? await stoppedDirectoryOf(target, options.mayCreate) : null;
    if (dataDir === null) throw error;
    if (!isLocalNamed(target)) {
      const remedy = 'Pass --local to use it, or --postgres or --redis if the data has moved.';
      if (options.mustBeNamed) throw new CommandError('usage', `No application uses ${dataDir}. ${remedy}`);
      printNotice(`Using ${dataDir}, where no application is running.`);
    }
    return enterDirectory(dataDir, givenCookie(target), options);
  }
  return joinVoters(connection, options).catch((error: unknown) =>
    connection.stop().then(() => Promise.reject(error as Error)),
  );
}

function startNode({ node }: Deployment, { tls }: QuorateOptions = {}): Promise<LocalNode> {
  return LocalNode.start({ ...node, ...(tls && { tls }), logger: false, threads: 0 });
}

async function enterBackend(options: QuorateOptions, { leaseMs, mayCreate }: EntryOptions): Promise<Entry> {
  const name = await uniqueName('127.0.0.1', 0, guestTag(machineTag(), process.pid));
  const deployment = await planExternal({ ...options, name, ...(leaseMs !== undefined && { leaseMs }) });
  const store = deployment.store as Extract<StoreOptions, { external: unknown }>;
  const node = await startNode(deployment, options);
  node.spawn(standIn, { name: EXTERNAL_MODE });
  const running = (): ExternalStore => externalStores.get(node.scheduler) as ExternalStore;
  return {
    node,
    store: { ...store, external: { ...store.external, mustExist: !mayCreate } },
    ownsBuckets: true,
    contact: () => running().instances.ofApplication()[0] ?? name,
    buckets: async () => withStandard(await listBuckets(running().backend)),
    stop: () => node.stop(),
  };
}

/** An application that starts meanwhile joins the guest, and takes the directory over when the guest has stopped. */
async function enterDirectory(dataDir: string, cookie: string | null, { leaseMs }: EntryOptions): Promise<Entry> {
  if ((await inspectDataDirectory(dataDir))?.isOutdated === true)
    throw new CommandError(
      'state',
      `${dataDir} has the format of an earlier release. Take a backup with that release, and upgrade the application first.`,
    );
  const options = {
    local: true,
    dataDir,
    ...(leaseMs !== undefined && { leaseMs }),
    ...(cookie !== null && { cookie }),
  };
  const deployment = await planLocal(options, findSurroundings(process.env));
  const node = await startNode(deployment);
  return {
    node,
    store: deployment.store,
    ownsBuckets: true,
    contact: () => node.name,
    buckets: async () => withStandard([...(storageAt(node.scheduler)?.tables.keys() ?? [])]),
    stop: () => node.stop(),
  };
}

const withStandard = (buckets: readonly string[]): string[] =>
  [...new Set([DEFAULT_BUCKET, LOCK_BUCKET, ...buckets])].sort();

/** The guest never becomes a voter. It talks to all members, so it does not depend on the node that it contacted. */
async function joinVoters(connection: Connection, { leaseMs, quorumMs }: EntryOptions): Promise<Entry> {
  const { node, dataDir } = connection;
  const { clusterSize, members, buckets, isLocal = false } = await waitForBootstrap(connection, quorumMs);
  const options = {
    clusterSize,
    initialMembers: [],
    join: members,
    dataDir: null,
    mayBootstrap: false,
    replaceAfterMs: Infinity,
    takesAnySize: true,
    isLocal,
  };
  let contact = connection.name;
  return {
    node,
    store: { options, storage: 'memory', leaseMs: leaseMs ?? LEASE_MS_DEFAULT },
    ownsBuckets: false,
    contact: () => contact,
    buckets: async () => buckets.flatMap(({ bucket, nodes }) => (nodes.length > 0 ? bucket : [])),
    onStarted() {
      if (isLocal && dataDir !== undefined)
        node.spawn((self) => followVoter(self, dataDir, (name) => (contact = name)));
    },
    stop: () => connection.stop(),
  };
}

/**
 * Finds the voter of local mode through the data directory. After a restart of the application, all nodes have new
 * names, and no old node is left to tell the guest about them.
 */
async function followVoter(self: Self, dataDir: string, onVoter: (name: string) => void): Promise<void> {
  const announce = (name: string): void => {
    castTo(self, CLUSTER, { kind: 'discovered', names: [name], failure: null });
    onVoter(name);
  };
  while (!self.signal.aborted) {
    await followHolder(dataDir, announce, self.signal).catch(() => undefined);
    await pause(realEnv, POLL_MS, self.signal);
  }
}

/**
 * Waits until the cluster has members. In a first deployment, the command may start before the nodes have bootstrapped
 * the cluster.
 */
async function waitForBootstrap(connection: Connection, timeoutMs: number): Promise<ClusterStatus> {
  for (const until = realEnv.now() + timeoutMs; ; await sleep(realEnv, POLL_MS)) {
    const status = await statusAt(connection);
    if (status.members.length > 0) return status;
    if (realEnv.now() >= until) throw new CommandError('unreachable', status.waits.join('; '));
  }
}
