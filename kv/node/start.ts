/**
 * Starts a node together with its cluster service, buckets and lock server. They form one
 * supervision tree on the node's system thread (cluster-tree.ts). modes/ turns the options into a deployment.
 *
 * A start that fails stops everything that it has started.
 */
import type { Server } from 'node:http';
import { hasCode, LocalNode, type QuorateError } from '../../runtime/index.ts';
import {
  assertNodeOptions,
  assertOptions,
  asSystemLimit,
  logLine,
  reserveNames,
  writeLog,
} from '../../runtime/internal.ts';
import { LOCK_BUCKET } from '../coordination/lock-server/messages.ts';
import { hasLocks, type TreeOptions } from './cluster-tree.ts';
import { GLOBAL_NAMES_ENTRY } from './coordination.ts';
import { nodeError } from './error-messages.ts';
import { serveHealth } from './health-server.ts';
import { STARTING } from './health.ts';
import { NODE_LOG, type NodeLogEvent } from './log-messages.ts';
import type { Deployment } from './modes/deployment.ts';
import { planDeployment } from './modes/select.ts';
import { findSurroundings } from './modes/surroundings.ts';
import type { CreateObserver } from './observer.ts';
import {
  assertQuorateOptions,
  assertSpelling,
  bucketsByStorage,
  loggerOf,
  nodeBuckets,
  nodeOptionsOf,
  type QuorateOptions,
} from './quorate-options.ts';
import { isRestoreIncomplete } from './restored.ts';
import { readSettings, type Settings } from './settings.ts';
import { exitOnSignals, stopOnExit } from './signals.ts';
import { startOnce } from './start-once.ts';

import { RunningQuorate, type Quorate } from './quorate.ts';

const PORT_ATTEMPTS = 3;

/** Implements `startQuorate` (kv/tools/start.ts). */
export async function startObserved(options: QuorateOptions, createObserver: CreateObserver): Promise<Quorate> {
  assertOptions(options, 'startQuorate');
  assertSpelling(options);
  const settings = readSettings(options, process.env);
  assertQuorateOptions(settings.options);
  return startOnce(settings.options, () => deploy(settings, createObserver));
}

async function deploy({ options, warnings }: Settings, createObserver: CreateObserver): Promise<RunningQuorate> {
  const { buckets = [], locks = true } = options;
  const own = nodeBuckets(locks ? [LOCK_BUCKET, ...buckets] : buckets);
  const surroundings = findSurroundings(process.env);
  let deployment = await planDeployment(options, surroundings);
  for (let attempt = 1; ; attempt++) {
    try {
      const planned = { ...deployment, warnings: [...warnings, ...deployment.warnings] };
      return await startNode(options, planned, own, createObserver);
    } catch (error) {
      const isTaken = hasCode(error, 'port_in_use')
        ? (error as QuorateError).details['port'] !== options.health?.port
        : hasCode(error, 'name_taken');
      const mayRetry = deployment.ifTaken !== undefined || (deployment.hasRandomPort && attempt < PORT_ATTEMPTS);
      if (!isTaken || !mayRetry) throw error;
      deployment = await (deployment.ifTaken?.() ?? planDeployment(options, surroundings));
    }
  }
}

async function startNode(
  options: QuorateOptions,
  deployment: Deployment,
  own: TreeOptions['buckets'],
  createObserver: CreateObserver,
): Promise<RunningQuorate> {
  const { locks = true, health, stopOnSignals: isStoppedBySignals = true } = options;
  const { finder, store, warnings } = deployment;
  const nodeOptions = { ...nodeOptionsOf(options), ...deployment.node };
  const tree = { ...store, buckets: own };
  assertNodeOptions(nodeOptions, 'startQuorate');
  for (const event of warnings) writeLog(loggerOf(options), logLine(NODE_LOG, nodeOptions.name, event));
  for (const { bucket } of tree.buckets) reserveNames(bucket);
  let running: RunningQuorate | null = null;
  const probed = {
    health: () => running?.health() ?? STARTING,
    metricsText: () => running?.metricsText() ?? Promise.reject(new Error(STARTING.waits[0]?.message)),
  };
  let probes: Server | null = null;
  // The signals of this OS process do not concern simulated nodes.
  const takesSignals = isStoppedBySignals && options.env === undefined;
  const onStarted = takesSignals ? exitOnSignals() : null;
  try {
    if (health !== undefined) probes = await serveHealth(health, probed);
    // A thread never reloads a module that failed to load. A failed preload replaces the thread instead.
    const preload = [...(locks ? [GLOBAL_NAMES_ENTRY] : []), ...(nodeOptions.preload ?? [])];
    const node = await LocalNode.start({ ...nodeOptions, preload });
    running = new RunningQuorate(node, tree, options, probes, finder, createObserver);
    await running.start();
    const mustVote = !('external' in tree || tree.options.isLocal === true);
    if (!mustVote && (await isRestoreIncomplete(node, hasLocks(tree)))) throw nodeError('restore_incomplete', {});
    writeLog(loggerOf(options), logLine(NODE_LOG, node.name, startedEvent(node.name, tree)));
    onStarted?.();
    if (options.env === undefined) stopOnExit(running, takesSignals);
  } catch (error) {
    await running?.stop();
    probes?.close();
    onStarted?.();
    throw asSystemLimit(error);
  }
  return running;
}

function startedEvent(node: string, tree: TreeOptions): NodeLogEvent {
  if ('external' in tree) {
    const { backend, namespace } = tree.external;
    return { code: 'node_started', node, memory: [], disk: [], backend: backend.kind, namespace };
  }
  const { isLocal, dataDir } = tree.options;
  const stored = bucketsByStorage(tree.buckets, tree.storage);
  return { code: 'node_started', node, ...stored, ...(isLocal ? { isLocal, ...(dataDir ? { dataDir } : {}) } : {}) };
}
