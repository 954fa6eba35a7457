/** A named pipe. Opening it for reading blocks the calling thread without using CPU, like a disk that hangs. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Owner } from './programs.ts';

export interface NamedPipe {
  readonly path: string;
  /** Waits for a reader and unblocks it. The reader finds the pipe empty. */
  unblock(): void;
}

export function createFifo(test: Owner): NamedPipe {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-fifo-'));
  test.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'fifo');
  execFileSync('mkfifo', [path]);
  return { path, unblock: () => writeFileSync(path, '') };
}
