/** A disk that fails at the worst moment of a save. */
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import type { TestContext } from 'node:test';

/** The next boot record gets into its place, but is neither synced nor taken back. Gives what heals the disk. */
export function failAfterRename(t: TestContext, dataDir: string): () => void {
  const { open, rename } = files;
  const fail = (): Promise<never> => Promise.reject(new Error('EIO'));
  const mocks = [
    t.mock.method(files, 'open', (path: string, flags: string, mode?: number) =>
      path === dataDir ? fail() : open(path, flags, mode),
    ),
    t.mock.method(files, 'rename', (from: string, to: string) =>
      from.endsWith('.former') ? fail() : rename(from, to),
    ),
  ];
  syncBuiltinESMExports();
  return () => {
    for (const { mock } of mocks) mock.restore();
    syncBuiltinESMExports();
  };
}
