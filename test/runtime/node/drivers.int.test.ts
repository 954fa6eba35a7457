/** Packages are found however the application is started. */
import assert from 'node:assert/strict';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '../../kit/directories.ts';
import { packageRoot } from '../../kit/package.ts';
import { startProgram } from '../../kit/programs.ts';

/** Only the application can see `own`. Only quorate can see `pg`, as when pnpm has installed it for another package. */
const FILES = {
  'app/package.json': '{ "type": "module", "main": "main.js" }',
  'app/node_modules/own/package.json': '{}',
  'app/node_modules/own/index.js': '',
  'app/main.js': `import { LocalNode } from 'quorate/runtime';
    const node = await LocalNode.start({ threads: 0, logger: false });
    for (const name of ['own', 'pg']) await node.scheduler.spawner.loadExport(name, 'default', 'test');
    console.log('found');
    await node.stop();`,
  'pm2/ProcessContainerFork.js': 'import(process.env.pm_exec_path);',
};

test('packages are found from a directory, a symbolic link and the wrapper of PM2', async (t) => {
  const root = temporaryDirectory();
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  symlinkSync(packageRoot, join(root, 'app/node_modules/quorate'));
  symlinkSync(join(root, 'app/main.js'), join(root, 'command'));
  for (const script of ['app', 'command', 'pm2/ProcessContainerFork.js']) {
    const program = startProgram(t, process.execPath, [join(root, script)], {
      pm_exec_path: join(root, 'app/main.js'),
    });
    await program.ended();
    assert.equal(program.output(), 'found\n', script);
  }
});
