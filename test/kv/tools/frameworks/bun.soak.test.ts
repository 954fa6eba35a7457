/** A smoke test: Bun runs a program like the README's first example from the installed package. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { installWith } from '../../../kit/installed.ts';
import { startProgram, type Program } from '../../../kit/programs.ts';

/** The package with the binary for this platform. The `bun` package only selects it, in an install script. */
const BUN = `@oven/bun-${process.platform}-${process.arch === 'arm64' ? 'aarch64' : process.arch}`;
const QUICK_START = `
  import { cron, startQuorate } from 'quorate';
  const quorate = await startQuorate();
  cron('report', '* * * * * *', ({ tick }) => console.log('Running', tick));
  console.log('Dashboard:', (await quorate.observe()).url);
`;

test('Bun runs the quick start, and a second instance takes over at SIGTERM', async (t) => {
  const application = await installWith(t, [`${BUN}@1.5.0`]);
  if (application === null) return;
  const { directory } = application;
  const file = application.write('app.mts', QUICK_START);
  const env = { QUORATE_DATA_DIR: join(directory, 'data'), BUN_RUNTIME_TRANSPILER_CACHE_PATH: '0', DO_NOT_TRACK: '1' };
  const start = (): Program =>
    startProgram(t, join(directory, 'node_modules', BUN, 'bin', 'bun'), [file], env, directory);
  const ticksOf = (program: Program): string[] => program.output().match(/^Running .*/gm) ?? [];

  const first = start();
  await first.printed(/^Running /m);
  const second = start();
  const [, url = ''] = await second.printed(/^Dashboard: (\S+)\n/m);
  assert.match(await (await fetch(url)).text(), /<html/i);
  first.kill('SIGTERM');
  assert.equal(await first.ended(), 'SIGTERM', first.output());
  await second.printed(new RegExp(`(?:^Running [^]*){${ticksOf(second).length + 1}}`, 'm'));
  const ticks = [...ticksOf(first), ...ticksOf(second)];
  assert.deepEqual(ticks, [...new Set(ticks)]);
});
