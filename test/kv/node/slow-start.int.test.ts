/** A real node whose start waits at a named pipe, as it would for a disk. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { PaxosKV, startQuorate, type QuorateOptions } from '../../../kv/index.ts';
import { OWN_PIDS, skipWithoutPidNamespaces } from '../../kit/machine.ts';
import { freePort } from '../../kit/ports.ts';
import { startProgram } from '../../kit/programs.ts';
import { unlessSoak } from '../../kit/soak.ts';
import { until } from '../../kit/wait.ts';

const PATIENCE_MS = 60_000;

async function optionsOf(t: TestContext): Promise<QuorateOptions & { readonly dataDir: string }> {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-start-'));
  t.after(() => rmSync(dataDir, { recursive: true }));
  return { name: 'n1@127.0.0.1', cookie: 'long', clusterSize: 1, epmd: { port: await freePort() }, dataDir };
}

/** Who opens it waits, until the result is called. */
function layPipe(path: string): () => void {
  mkdirSync(dirname(path), { recursive: true });
  execFileSync('mkfifo', [path]);
  return () => {
    const handle = openSync(path, 'r+');
    rmSync(path);
    closeSync(handle);
  };
}

test(
  'after the loss of its thread a node that starts is live, and names what it waits for while others write',
  { skip: unlessSoak },
  async (t) => {
    const options = await optionsOf(t);
    const log: string[] = [];
    const quorate = await startQuorate({
      ...options,
      threads: 1,
      storage: 'disk',
      buckets: ['PaxosKV', 'jobs'],
      logger: (_, _text, { code, step }) => log.push(`${code} ${step}`),
    });
    await quorate.ready();
    const open = layPipe(join(options.dataDir, 'buckets', 'jobs', 'checkpoint-99'));
    try {
      quorate.node.killThread(1);
      await until(() => !quorate.health().ready, 'the loss', PATIENCE_MS);
      // more than a file of the node's log takes
      for (let i = 0; i < 200; i++) await PaxosKV.put(i, 'x'.repeat(30_000));
      assert.equal(quorate.health().live, true);
      log.length = 0;
      await until(() => log.some((line) => line.startsWith('store_start_slow')), 'a line', PATIENCE_MS);
      assert.match(log.join('\n'), /^store_start_slow the values in \S+jobs$/m);
    } finally {
      open();
      await quorate.stop();
    }
  },
);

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
    `SIGTERM ends the first process of a container while its node ${when}`,
    { skip: skipWithoutPidNamespaces() },
    async (t) => {
      const [command = '', ...own] = OWN_PIDS;
      const args = ['--input-type=module', '--eval', IN_CONTAINER, JSON.stringify(await optionsOf(t)), when];
      const program = startProgram(t, command, [...own, process.execPath, ...args]);
      assert.equal(await program.ended(), 143, program.output());
    },
  );
}
