/** Fixtures and helpers for the tests of singletons. */
import { acquire } from '../../../../kv/coordination/locks/acquire.ts';
import { liveEntries } from '../../../../kv/coordination/lock-server/client.ts';
import { singletonKey } from '../../../../kv/coordination/singletons/messages.ts';
import type { Hold } from '../../../../kv/index.ts';
import type { TestCluster, TestNode } from '../../../../kv/tools/testing/index.ts';
import type { Pid, Self } from '../../../../runtime/index.ts';
import { innerOf } from '../../../../runtime/internal.ts';
import { GenServer, Next, type Call, type CallResult, type InitResult } from '../../../../supervisors/index.ts';
import { LogRecorder } from '../../../kit/log.ts';

/** Replies with its pid, and traps exits. */
export class Where extends GenServer<null, Call<null, Pid>> {
  static readonly module: string = import.meta.url;

  override init(): InitResult<null> {
    this.self.trapExit(true);
    return Next.ok(null);
  }

  override handleCall(): CallResult<null, Pid> {
    return Next.reply(this.self.pid, null);
  }
}

export function never(): Promise<never> {
  return new Promise(() => undefined);
}

/** On a simulated node, this uses the simulated clock. */
export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export function nodeOf(cluster: TestCluster, pid: Pid): TestNode {
  return cluster.node(pid.node.split('@')[0] as string);
}

export function recordLog(cluster: TestCluster): LogRecorder {
  const log = new LogRecorder();
  for (const { quorate } of cluster.nodes) quorate.on('log', log.logger);
  return log;
}

/** Takes the lock of a singleton, which the public API cannot do. */
export function lockSingleton(self: Self, name: unknown, mode: 'wait' | 'steal'): Promise<Hold> {
  const acquisition = { operation: 'test', kind: 'singleton', name, mode, onLost: () => undefined } as const;
  return acquire(innerOf(self).scheduler, acquisition) as Promise<Hold>;
}

/** Counts the nodes that run a singleton or wait for its lock. */
export async function countRunners(self: Self, name: unknown): Promise<number> {
  return (await liveEntries(innerOf(self).scheduler, singletonKey('test', name))).length;
}
