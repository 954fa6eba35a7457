/**
 * The lower bound for a one-round put, which needs all three votes. Each of three OS processes stores the key in a Map,
 * and also on disk if a directory is given. There are no ballots, validation, checksums or timeouts.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { realEnv } from '../../runtime/env.ts';
import { openDirectory } from '../../runtime/files.ts';
import { forkPeer } from './fork-peer.ts';

/** Returns a function that stores lines of `key=value` in order. `onKept` receives the number of newly stored lines. */
export async function openCopy(
  directory: string | undefined,
  onKept: (count: number) => void,
): Promise<(lines: string) => void> {
  const values = new Map<string, string>();
  const log =
    directory === undefined ? null : await openDirectory(directory, () => realEnv.now()).create(`${process.pid}`, true);
  let waiting = { text: '', count: 0 };
  let isWriting = false;
  const write = async (): Promise<void> => {
    for (isWriting = true; waiting.count > 0;) {
      const { text, count } = waiting;
      waiting = { text: '', count: 0 };
      await log?.write(Buffer.from(text, 'latin1'));
      await log?.sync();
      onKept(count);
    }
    isWriting = false;
  };
  return (text) => {
    let count = 0;
    for (let at = 0; at < text.length; count++) {
      const middle = text.indexOf('=', at);
      const end = text.indexOf('\n', middle);
      values.set(text.slice(at, middle), text.slice(middle + 1, end));
      at = end + 1;
    }
    if (log === null) return onKept(count);
    waiting = { text: waiting.text + text, count: waiting.count + count };
    if (!isWriting) void write();
  };
}

export interface Copies {
  put(key: string, value: string): Promise<void>;
  stop(): void;
}

export async function startCopies(directory?: string): Promise<Copies> {
  const peers = await Promise.all(
    [1, 2].map(() => forkPeer('copy-peer.js', directory === undefined ? [] : [directory])),
  );
  const waiting = new Map<number, () => void>();
  const kept = [0, 0, 0];
  let [asked, answered, batch] = [0, 0, ''];
  const onKept = (member: number, count: number): void => {
    kept[member] = (kept[member] as number) + count;
    for (const all = Math.min(...kept); answered < all; waiting.delete(answered++)) waiting.get(answered)?.();
  };
  const keepHere = await openCopy(directory, (count) => onKept(2, count));
  const sockets = peers.map(({ port }, member) =>
    connect({ host: '127.0.0.1', port, noDelay: true }).on('data', (bytes: Buffer) => onKept(member, bytes.length)),
  );
  await Promise.all(sockets.map((socket) => once(socket, 'connect')));
  const flush = (): void => {
    for (const socket of sockets) socket.write(batch, 'latin1');
    keepHere(batch);
    batch = '';
  };
  return {
    put: (key, value) =>
      new Promise((resolve) => {
        if (batch === '') realEnv.endOfTurn(flush);
        batch += `${key}=${value}\n`;
        waiting.set(asked++, resolve);
      }),
    stop: () => peers.forEach((peer) => peer.stop()),
  };
}
