/** Builds examples/nextjs with the real Next.js, and ends `next start` with SIGTERM. */
import assert from 'node:assert/strict';
import { cpSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { installWith, NEXT } from '../../../kit/installed.ts';
import { freePort } from '../../../kit/ports.ts';
import { startProgram, type Program } from '../../../kit/programs.ts';
import { repositoryRoot } from '../../../../scripts/repository.ts';

test('Next.js shuts the node down only with NEXT_MANUAL_SIG_HANDLE, and the log says so', async (t) => {
  const application = await installWith(t, [...NEXT, 'typescript@5', '@types/node@20', '@types/react@19']);
  if (application === null) return;
  const { directory } = application;
  // Next.js type-checks every file below its directory.
  rmSync(join(directory, 'staged'), { recursive: true, force: true });
  cpSync(join(repositoryRoot, 'examples', 'nextjs'), directory, { recursive: true });
  const next = (args: readonly string[], env = {}): Program => {
    const own = {
      NODE_ENV: 'production',
      QUORATE_LOCAL: 'true',
      NEXT_TELEMETRY_DISABLED: '1',
      QUORATE_DATA_DIR: join(directory, 'data'),
      XDG_CONFIG_HOME: directory,
    };
    return startProgram(
      t,
      process.execPath,
      ['node_modules/next/dist/bin/next', ...args],
      { ...own, ...env },
      directory,
    );
  };
  const serveOneVisit = async (env: object): Promise<object> => {
    const port = await freePort();
    const server = next(['start', '--hostname', '127.0.0.1', '--port', String(port)], env);
    await server.printed(/^report at /m);
    const visits: unknown = await (await fetch(`http://127.0.0.1:${port}/visits`, { method: 'POST' })).json();
    server.kill('SIGTERM');
    await server.ended();
    const isUnlocked = !readdirSync(join(directory, 'data')).some((name) => name.startsWith('lock-'));
    return { visits, isUnlocked, hasWarned: server.output().includes('shutdown_skipped') };
  };

  const build = next(['build']);
  assert.equal(await build.ended(), 0, build.output());
  assert.deepEqual(await serveOneVisit({}), { visits: 1, isUnlocked: false, hasWarned: true });
  assert.deepEqual(await serveOneVisit({ NEXT_MANUAL_SIG_HANDLE: 'true' }), {
    visits: 2,
    isUnlocked: true,
    hasWarned: false,
  });
});
