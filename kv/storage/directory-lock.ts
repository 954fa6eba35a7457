/**
 * One process at a time has a folder: the one that listens on a socket there. Whether somebody listens is for the
 * kernel to say, and it closes the socket with its process: so it holds where process ids mean nothing, as between
 * containers that share a volume, and nothing has to be cleaned up first after a `kill -9`. Between machines that share
 * a network drive it does not hold.
 *
 * Whoever wants the folder shows its own socket first and looks for others then: of two that come at once at least one
 * sees the other. A socket gets its visible name when it listens already, and no name comes twice: one that does not
 * answer is dead for ever, and is removed.
 */
import { mkdtemp, open, realpath, rm, symlink } from 'node:fs/promises';
import { connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { hasCode, realEnv } from '../../runtime/index.ts';
import { io, sleep } from '../../runtime/internal.ts';
import { randomId } from '../server/random-id.ts';

const SHOWN = 'lock-';
/** Nothing else is removed: the folder may have the application's files too. */
const SHOWN_NAME = /^lock-\d+-[\da-f]{16}$/;
/** A process that was killed is gone in a moment; one that has much memory, or a busy machine, takes longer. */
const PATIENCE_MS = 4000;
const AGAIN_MS = 50;
/** What fits into the address of a socket, on every system. */
const ADDRESS_MAX = 100;

export interface DirectoryLock {
  /** Of its socket. */
  readonly name: string;
  release(): Promise<void>;
}

export class DirectoryInUse extends Error {
  /** As its own container counts it. */
  readonly pid: string;
  constructor(pid: string) {
    super(`in use by process ${pid}`);
    this.pid = pid;
  }
}

/**
 * Rejects with `DirectoryInUse` when another process, or thread, still has it after some seconds, and with what the system
 * says, as `ENOENT`.
 */
export async function lockDirectory(folder: string): Promise<DirectoryLock> {
  const giveUpAt = realEnv.now() + PATIENCE_MS;
  for (;;) {
    let other = await findOther(folder, null);
    if (other === null) {
      const lock = await showSocket(folder);
      other = await findOther(folder, lock.name).catch(async (error: unknown) => {
        await lock.release();
        throw error;
      });
      if (other === null) return lock;
      await lock.release();
    }
    if (realEnv.now() >= giveUpAt) throw new DirectoryInUse(other.split('-')[1] ?? '');
    // at random, so that two that saw each other do not meet again
    await sleep(realEnv, AGAIN_MS * (0.5 + realEnv.random()));
  }
}

async function showSocket(folder: string): Promise<DirectoryLock> {
  const id = `${process.pid}-${randomId(realEnv, 8)}`;
  const name = `${SHOWN}${id}`;
  const server = createServer((socket) => socket.on('error', () => undefined).destroy());
  await atAddress(folder, `new-${id}`, (address) => listen(server, address));
  try {
    await io.rename(join(folder, `new-${id}`), join(folder, name));
  } catch (error) {
    server.close();
    throw error;
  }
  return {
    name,
    async release() {
      // The removal runs on the I/O thread, so a write that is in progress there ends before the lock is free.
      await remove(join(folder, name));
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

/** False when the folder was removed, or another one is in its place: a disk that is not mounted any more. */
export function isLockThere(folder: string, name: string): Promise<boolean> {
  return io.access(join(folder, name)).then(
    () => true,
    (error: unknown) => !hasCode(error, 'ENOENT') && !hasCode(error, 'ENOTDIR'),
  );
}

/** One that stays, as in a folder that is read-only now, does not answer. */
function remove(socket: string): Promise<void> {
  return io.remove(socket).catch(() => undefined);
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject).listen({ path, exclusive: true }, () => {
      server.off('error', reject).on('error', () => undefined);
      server.unref();
      resolve();
    });
  });
}

/** The name of another's socket that answers. */
async function findOther(folder: string, own: string | null): Promise<string | null> {
  for (const name of await io.readdir(folder)) {
    if (!SHOWN_NAME.test(name) || name === own) continue;
    try {
      if (await atAddress(folder, name, answers)) return name;
    } catch (error) {
      if (!hasCode(error, 'ENOENT')) throw error;
      // it may be the way there that is missing
      if (await isLockThere(folder, name))
        throw new Error(`without /proc its path is too long to ask who has ${name}; mount /proc`, { cause: error });
    }
    await remove(join(folder, name));
  }
  return null;
}

function answers(path: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const socket = connect(path);
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', (error) => {
      if (hasCode(error, 'ECONNREFUSED')) resolve(false);
      // nobody takes its connections: it is there, and very busy; or it ended just now, and is asked again
      else if (hasCode(error, 'EAGAIN') || hasCode(error, 'ECONNRESET')) resolve(true);
      else reject(error);
    });
  });
}

/** A long path is given by way of its open folder, where the system has that (Linux); else by a short link. */
async function atAddress<T>(folder: string, name: string, use: (address: string) => Promise<T>): Promise<T> {
  const path = join(folder, name);
  if (Buffer.byteLength(path) <= ADDRESS_MAX) return use(path);
  if (process.platform !== 'linux') return byLink(folder, (link) => use(join(link, name)));
  const handle = await open(folder, 'r');
  try {
    return await use(`/proc/self/fd/${handle.fd}/${name}`);
  } finally {
    await handle.close();
  }
}

async function byLink<T>(folder: string, use: (link: string) => Promise<T>): Promise<T> {
  // not `tmpdir()`, which on macOS takes half of an address
  const own = await mkdtemp('/tmp/quorate-');
  try {
    await symlink(await realpath(folder), join(own, 'state'));
    return await use(join(own, 'state'));
  } finally {
    await rm(own, { recursive: true }).catch(() => undefined);
  }
}
