/** A disk that fails at the worst moment of a save. */
import type { TestContext } from 'node:test';
import { io } from '../../../runtime/io/io.ts';

/** The next boot record gets into its place, but is neither synced nor taken back. Gives what heals the disk. */
export function failAfterRename(t: TestContext, dataDir: string): () => void {
  const { open, rename } = io;
  const fail = (): Promise<never> => Promise.reject(new Error('EIO'));
  const mocks = [
    t.mock.method(io, 'open', (path: string, flags: string, mode?: number) =>
      path === dataDir ? fail() : open(path, flags, mode),
    ),
    t.mock.method(io, 'rename', (from: string, to: string) => (from.endsWith('.former') ? fail() : rename(from, to))),
  ];
  return () => {
    for (const { mock } of mocks) mock.restore();
  };
}
