/** PID 1 of a container has no default signal handlers, so the node itself must exit on SIGTERM. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { QuorateOptions } from '../../../kv/index.ts';
import { IN_PID_NAMESPACE, skipWithoutPidNamespaces } from '../../kit/privileged.ts';
import { freePort } from '../../kit/ports.ts';
import { startProgram } from '../../kit/programs.ts';

async function optionsOf(t: TestContext): Promise<QuorateOptions> {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-start-'));
  t.after(() => rmSync(dataDir, { recursive: true }));
  return { name: 'n1@127.0.0.1', cookie: 'long', clusterSize: 1, epmd: { port: await freePort() }, dataDir };
}

const IN_CONTAINER = `
import { startQuorate } from '${new URL('../../../kv/index.js', import.meta.url).href}';
const [options, when] = process.argv.slice(1);
setTimeout(() => process.exit(0), 30_000);
const started = startQuorate(JSON.parse(options));
await (when === 'runs' ? started : new Promise(setImmediate));
process.kill(1, 'SIGTERM');
`;

for (const when of ['starts', 'runs']) {
  test(
    `SIGTERM terminates PID 1 of a container while its node ${when}`,
    { skip: skipWithoutPidNamespaces() },
    async (t) => {
      const [command = '', ...own] = IN_PID_NAMESPACE;
      const args = ['--input-type=module', '--eval', IN_CONTAINER, JSON.stringify(await optionsOf(t)), when];
      const program = startProgram(t, command, [...own, process.execPath, ...args]);
      assert.equal(await program.ended(), 143, program.output());
    },
  );
}
