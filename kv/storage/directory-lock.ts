/**
 * An exclusive lock on a directory. The holder listens on a Unix socket in it, and the kernel closes the socket when
 * the holder exits. So the lock needs no cleanup after `kill -9`, and works between containers that share a volume,
 * where process ids mean nothing. It does not work between machines that share a network drive.
 *
 * A contender publishes its own socket and then looks for others, so of two concurrent contenders at least one sees the
 * other. A socket is renamed to its public name only when it is listening, and names are never reused. A socket that
 * refuses connections is therefore permanently dead, and can be removed. macOS also refuses connections while the
 * backlog of a paused holder is full, so there the holder's process must have ended as well.
 *
 * On Windows, a socket cannot be a file. There the holder listens on a named pipe, and an empty file stands in for it.
 */
import { createHash } from 'node:crypto';
import { mkdtemp, open, realpath, rm, symlink } from 'node:fs/promises';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { hasCode } from '../../runtime/index.ts';
import { io, isFileAt, onAbort, realEnv, sleep } from '../../runtime/internal.ts';
import { randomId } from '../random-id.ts';
import { hasRunSince } from './process-age.ts';

const PREFIX = 'lock-';
/** Only such files are removed, because the application may keep its own files in the directory. */
const SOCKET_NAME = /^lock-\d+-[\da-f]{16}$/;
/** How long to wait for the lock. A killed process can take seconds to exit if it is large or the machine is busy. */
const TIMEOUT_MS = 4000;
const RETRY_MS = 50;
const CONTEND_MS = 10;
/** The wait for a contender is limited, because the other socket may be that of the holder, which never steps back. */
const CONTEND_POLLS = 30;
/** The longest socket path that works on every platform. */
const ADDRESS_MAX = 100;

export interface DirectoryLock {
  /** The file name of the socket. */
  readonly name: string;
  /** False if the directory has been removed, replaced or unmounted. Another process can then lock its path. */
  isHeld(): Promise<boolean>;
  release(): Promise<void>;
}

export class DirectoryInUse extends Error {
  /** The process id of the holder, in its own container. */
  readonly pid: string;
  constructor(pid: string) {
    super(`in use by process ${pid}`);
    this.pid = pid;
  }
}

/**
 * Rejects with `DirectoryInUse` if another process or thread still holds the lock after a few seconds, and with errors
 * of the file system. A caller that passes its name as `holder` shares the directory with others that use
 * `followHolder`, and is rejected without a wait.
 */
export async function lockDirectory(directory: string, holder?: string): Promise<DirectoryLock> {
  const deadline = realEnv.now() + (holder === undefined ? TIMEOUT_MS : 0);
  for (;;) {
    let other = await findOther(directory, null);
    if (other === null) {
      const lock = await publishSocket(directory, holder);
      other = await contend(directory, lock.name).catch(async (error: unknown) => {
        await lock.release();
        throw error;
      });
      if (other === null) return lock;
      await lock.release();
    }
    if (realEnv.now() >= deadline) throw new DirectoryInUse(pidIn(other));
    // The delay is random, so that two contenders that saw each other do not collide again.
    await sleep(realEnv, RETRY_MS * (0.5 + realEnv.random()));
  }
}

/**
 * Resolves to the socket that keeps `own` from being the lock, or null. Of contenders that see each other, the one with
 * the lowest name waits for the others to step back. If all stepped back, a busy machine could keep them colliding.
 */
async function contend(directory: string, own: string): Promise<string | null> {
  for (let poll = 1; ; poll++) {
    const other = await findOther(directory, own);
    if (other === null || other < own || poll === CONTEND_POLLS) return other;
    await sleep(realEnv, CONTEND_MS);
  }
}

export async function isLocked(directory: string): Promise<boolean> {
  return (await findOther(directory, null)) !== null;
}

/** Reports the name of the current holder, and resolves when the lock may be free or the signal aborts. */
export async function followHolder(
  directory: string,
  onHolder: (name: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const name = await findOther(directory, null);
  if (name !== null && !signal.aborted)
    await atAddress(directory, name, (address) => follow(address, onHolder, signal));
}

function follow(address: string, onHolder: (name: string) => void, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect(address).setEncoding('utf8');
    const unlisten = onAbort(signal, () => socket.destroy());
    // The name is one short write, so it arrives in one piece.
    socket.once('data', onHolder).on('error', () => undefined);
    socket.once('close', () => resolve(unlisten()));
  });
}

/** Followers stay connected, so that they notice the end of the holder without polling. */
function createLockServer(holder: string | undefined): { server: Server; close: () => Promise<unknown> } {
  const followers = new Set<Socket>();
  const server = createServer((socket) => {
    socket.on('error', () => undefined).once('close', () => followers.delete(socket));
    followers.add(socket.unref().resume());
    if (holder !== undefined) socket.write(holder);
  });
  const close = (): Promise<unknown> => {
    for (const socket of followers) socket.destroy();
    return new Promise((resolve) => server.close(resolve));
  };
  return { server, close };
}

async function publishSocket(directory: string, holder: string | undefined): Promise<DirectoryLock> {
  const id = `${process.pid}-${randomId(realEnv, 8)}`;
  const name = `${PREFIX}${id}`;
  const path = join(directory, name);
  const { server, close } = createLockServer(holder);
  // Binding is synchronous. On a disk that hangs, this write blocks the I/O thread first, so the caller can time out.
  await remove(join(directory, `new-${id}`));
  await atAddress(directory, isWindows() ? name : `new-${id}`, (address) => listen(server, address));
  try {
    if (isWindows()) await (await io.open(path, 'wx')).close();
    else await io.rename(join(directory, `new-${id}`), path);
    const { ino } = await io.stat(path);
    return {
      name,
      isHeld: () => isFileAt(path, ino),
      async release() {
        // The removal runs on the I/O thread, so a write that is in progress there ends before the lock is free.
        await remove(path);
        await close();
      },
    };
  } catch (error) {
    server.close();
    throw error;
  }
}

/** A socket that cannot be removed, as on a read-only disk, is harmless once it is closed. */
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

/** Returns the lowest name of a live socket other than `own`, and removes dead sockets. */
async function findOther(directory: string, own: string | null): Promise<string | null> {
  for (const name of (await io.readdir(directory)).sort()) {
    if (!SOCKET_NAME.test(name) || name === own) continue;
    try {
      if (await atAddress(directory, name, isListening)) return name;
      if (process.platform === 'darwin' && (await isOwnerRunning(directory, name))) return name;
    } catch (error) {
      if (!hasCode(error, 'ENOENT')) throw error;
      // If the socket still exists, it is /proc that is missing.
      if ((await io.readdir(directory)).includes(name))
        throw new Error(`the path of ${name} is too long for a socket, and /proc is not mounted`, { cause: error });
    }
    await remove(join(directory, name));
  }
  return null;
}

function pidIn(name: string): string {
  return name.split('-')[1] ?? '';
}

/** This process is not paused, so a socket of its own that refuses connections is that of a thread that has ended. */
async function isOwnerRunning(directory: string, name: string): Promise<boolean> {
  const pid = Number(pidIn(name));
  return pid !== process.pid && hasRunSince(pid, (await io.stat(join(directory, name))).mtimeMs);
}

function isListening(path: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const socket = connect(path);
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', (error) => {
      // A named pipe disappears with its holder.
      if (hasCode(error, 'ECONNREFUSED') || (isWindows() && hasCode(error, 'ENOENT'))) resolve(false);
      // The holder is too busy to accept, or is just exiting. The next attempt probes it again.
      else if (hasCode(error, 'EAGAIN') || hasCode(error, 'ECONNRESET')) resolve(true);
      else reject(error);
    });
  });
}

/** A path that is too long for a socket is reached through /proc on Linux, and through a symlink elsewhere. */
async function atAddress<T>(directory: string, name: string, use: (address: string) => Promise<T>): Promise<T> {
  if (isWindows()) return use(await pipeOf(directory, name));
  const path = join(directory, name);
  if (Buffer.byteLength(path) <= ADDRESS_MAX) return use(path);
  if (process.platform !== 'linux') return byLink(directory, (link) => use(join(link, name)));
  const handle = await open(directory, 'r');
  try {
    return await use(`/proc/self/fd/${handle.fd}/${name}`);
  } finally {
    await handle.close();
  }
}

async function byLink<T>(directory: string, use: (link: string) => Promise<T>): Promise<T> {
  // On macOS, `tmpdir()` alone takes half of a socket address.
  const own = await mkdtemp('/tmp/quorate-');
  try {
    await symlink(await realpath(directory), join(own, 'state'));
    return await use(join(own, 'state'));
  } finally {
    await rm(own, { recursive: true }).catch(() => undefined);
  }
}

/**
 * Returns the name of the Windows pipe that locks a directory. The name depends on the real path, so that a copy of a
 * locked directory is not locked too.
 */
async function pipeOf(directory: string, name: string): Promise<string> {
  const hash = createHash('sha256').update(await realpath(directory));
  return `\\\\.\\pipe\\quorate-${hash.digest('hex').slice(0, 16)}-${name}`;
}

function isWindows(): boolean {
  return process.platform === 'win32';
}
