/** File system calls that run on the I/O thread. They behave and fail like their namesakes in `node:fs/promises`. */
import type { BigIntStats, Stats } from 'node:fs';
import { hasCode } from '../errors.ts';
import type { IoConnection } from './connection.ts';
import { ioConnection } from './io-thread.ts';

const call = async <T = void>(name: string, ...args: unknown[]): Promise<T> => ioConnection().call<T>(name, ...args);

export const io = {
  access: (path: string): Promise<void> => call('access', path),
  link: (from: string, to: string): Promise<void> => call('link', from, to),
  mkdir: (path: string, mode: number): Promise<void> => call('mkdir', path, mode),
  readdir: (path: string): Promise<string[]> => call('readdir', path),
  readlink: (path: string): Promise<string> => call('readlink', path),
  /** Only for small files, because all other calls wait meanwhile. */
  readText: (path: string): Promise<string> => call('readFile', path, 'utf8'),
  rename: (from: string, to: string): Promise<void> => call('rename', from, to),
  rmdir: (path: string): Promise<void> => call('rmdir', path),
  stat: (path: string): Promise<Pick<Stats, 'mode' | 'ino' | 'mtimeMs'>> => call('stat', path),
  /** Like `stat`, with exact numbers. */
  statExactly: (path: string): Promise<Pick<BigIntStats, 'dev' | 'ino'>> => call('stat', path, { bigint: true }),
  utimes: (path: string, accessed: Date, modified: Date): Promise<void> => call('utimes', path, accessed, modified),

  /** Deletes a file if it exists. */
  async remove(path: string): Promise<void> {
    try {
      await call('unlink', path);
    } catch (error) {
      if (!hasCode(error, 'ENOENT')) throw error;
    }
  },

  async open(path: string, flags: string, mode?: number): Promise<IoFile> {
    const connection = ioConnection();
    return new IoFile(connection, await connection.call<number>('open', path, flags, mode));
  },
};

export class IoFile {
  readonly #connection: IoConnection;
  /** Null once closed, because the number may then belong to another file. */
  #fd: number | null;

  constructor(connection: IoConnection, fd: number) {
    this.#connection = connection;
    this.#fd = fd;
  }

  /** Writes all of `bytes`. With `sync`, the same round trip also makes the file's data durable. */
  write(bytes: Uint8Array, position: number, { sync = false }: { readonly sync?: boolean } = {}): Promise<void> {
    // Sending a view would clone the whole buffer behind it.
    const exact = bytes.byteLength === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes);
    return this.#call('write', exact, position, sync);
  }

  datasync(): Promise<void> {
    return this.#call('fdatasync');
  }

  sync(): Promise<void> {
    return this.#call('fsync');
  }

  stat(): Promise<Pick<Stats, 'ino'>> {
    return this.#call('fstat');
  }

  close(): Promise<void> {
    if (this.#fd === null) return Promise.resolve();
    const closed = this.#call('close');
    this.#fd = null;
    return closed;
  }

  #call<T = void>(name: string, ...args: unknown[]): Promise<T> {
    if (this.#fd === null) return Promise.reject(Object.assign(new Error('file closed'), { code: 'EBADF' }));
    return this.#connection.call(name, this.#fd, ...args);
  }
}
