/**
 * Runs the code for Windows on POSIX, with a false `process.platform`. There the name of a pipe is a relative path, so
 * a Unix socket in the working directory stands in for the pipe. This shows nothing about Windows itself.
 */
import assert from 'node:assert/strict';
import { chmodSync, cpSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '../../kit/directories.ts';
import { startProgram, type Program } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';

/** Worker threads load this file too. */
const PRETEND = `
  Object.defineProperty(process, 'platform', { value: 'win32' });
  process.getuid = undefined;
`;
const APPLICATION = `
  import { kv, startQuorate } from '${new URL('../../../kv/index.js', import.meta.url).href}';
  const quorate = await startQuorate({ dataDir: process.argv[2], logger: false });
  await quorate.ready();
  console.log('start', await kv.update('starts', (count) => (count ?? 0) + 1));
`;

test('local mode locks its directory with a named pipe', async (t) => {
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, 'pretend.cjs'), PRETEND);
  writeFileSync(join(cwd, 'app.mjs'), APPLICATION);
  const pipes = (): string[] => readdirSync(cwd).filter((name) => name.startsWith('\\\\.\\pipe\\'));
  const programs: Program[] = [];
  const start = async (dataDir: string): Promise<number> => {
    const program = startProgram(t, process.execPath, ['--require', './pretend.cjs', 'app.mjs', dataDir], {}, cwd);
    programs.push(program);
    return Number((await program.printed(/^start (\d+)\n/m))[1]);
  };

  assert.equal(await start('data'), 1);
  // Windows reports every writable file with this mode.
  chmodSync(join(cwd, 'data', 'cookie'), 0o666);
  symlinkSync('data', join(cwd, 'link'));
  assert.equal(await start('link'), 2);
  const [pipe = '', ...others] = pipes();
  assert.deepEqual([pipe.includes(`-lock-${programs[0]?.child.pid}-`), others], [true, []]);

  cpSync(join(cwd, 'data'), join(cwd, 'copy'), { recursive: true });
  assert.equal(await start('copy'), 3);

  programs[0]?.kill();
  await programs[0]?.ended();
  rmSync(join(cwd, pipe));
  await until(() => pipes().some((name) => name.includes(`-lock-${programs[1]?.child.pid}-`)));
  assert.equal(await start('data'), 3);
  for (const program of programs) program.kill();
  await Promise.all(programs.map((program) => program.ended()));
});
