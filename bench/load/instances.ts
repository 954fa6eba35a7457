/** Forks OS processes that share a store, and runs the commands of instance-peer.ts in them. */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expose, wrap, type Endpoint, type Remote } from 'comlink';
import type { Commands } from './instance-peer.ts';

export type Instance = Remote<Commands>;

/** A `light` instance has no worker thread. A `plain` instance writes through `pg` instead of quorate. */
export type InstanceKind = 'default' | 'light' | 'plain';

type Channel = Pick<NodeJS.Process, 'send'> & NodeJS.EventEmitter;

export async function forkInstance(url: string, kind: InstanceKind, name?: string): Promise<Instance> {
  const instance = forkEmpty();
  await instance.start(url, kind, name);
  return instance;
}

/** Forks an OS process that has not started a node yet. It exits with this OS process. */
export function forkEmpty(): Instance {
  const child = fork(fileURLToPath(new URL('./instance-peer.js', import.meta.url)));
  process.prependOnceListener('exit', () => child.kill('SIGKILL'));
  child.once('exit', (code, signal) => {
    throw new Error(`an instance ended with ${signal ?? code}`);
  });
  return wrap<Commands>(endpointOf(child as Channel));
}

export function serveParent(commands: Commands): void {
  process.on('disconnect', () => process.exit(0));
  expose(commands, endpointOf(process));
}

function endpointOf(channel: Channel): Endpoint {
  const target = new EventTarget();
  channel.on('message', (data: unknown) => target.dispatchEvent(Object.assign(new Event('message'), { data })));
  return Object.assign(target, { postMessage: (message: unknown) => void channel.send?.(message) });
}
