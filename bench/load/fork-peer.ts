/** Forks a script from this directory and waits for it to report its port. The script exits with its parent. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

export interface Peer {
  readonly port: number;
  stop(): void;
  kill(): void;
}

export async function forkPeer(program: string, args: readonly string[] = []): Promise<Peer> {
  const child = fork(fileURLToPath(new URL(`./${program}`, import.meta.url)), args, { execArgv: ['--expose-gc'] });
  const ended = once(child, 'exit').then(([code]: unknown[]) => {
    throw new Error(`${program} ended with ${String(code)} before it reported its port`);
  });
  ended.catch(() => undefined);
  const [port] = (await Promise.race([once(child, 'message'), ended])) as [number];
  return { port, stop: () => child.connected && child.disconnect(), kill: () => child.kill('SIGKILL') };
}
