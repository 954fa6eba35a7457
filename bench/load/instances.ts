/** Forks OS processes that share a store, and runs commands in them. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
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
  return forkCommands<Commands>('instance-peer.js').commands;
}

export interface Forked<Served> {
  readonly commands: Remote<Served>;
  /** Lets the OS process exit by itself, so that Node.js writes its profiles. */
  stop(): Promise<void>;
}

/** Forks a program of this directory that calls `serveParent`. */
export function forkCommands<Served>(program: string): Forked<Served> {
  const child = fork(fileURLToPath(new URL(program, import.meta.url)));
  process.prependOnceListener('exit', () => child.kill('SIGKILL'));
  const fail = (code: number | null, signal: string | null): never => {
    throw new Error(`an instance ended with ${signal ?? code}`);
  };
  child.once('exit', fail);
  return {
    commands: wrap<Served>(endpointOf(child as Channel)),
    async stop() {
      child.off('exit', fail).disconnect();
      await once(child, 'exit');
    },
  };
}

export function serveParent(commands: object): void {
  process.on('disconnect', () => process.exit(0));
  expose(commands, endpointOf(process));
}

function endpointOf(channel: Channel): Endpoint {
  const target = new EventTarget();
  channel.on('message', (data: unknown) => target.dispatchEvent(Object.assign(new Event('message'), { data })));
  return Object.assign(target, { postMessage: (message: unknown) => void channel.send?.(message) });
}
