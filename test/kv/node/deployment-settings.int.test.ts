/** Mistakes in node options that come from environment files, secrets and process managers. */
import assert from 'node:assert/strict';
import cluster from 'node:cluster';
import { once } from 'node:events';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { hasReason } from '../../kit/log.ts';
import { freePort } from '../../kit/ports.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import { badarg } from '../../kit/errors.ts';
import { unlessSoak } from '../../kit/soak.ts';

test('an empty host and a data directory that starts with ~ are rejected', () =>
  withCluster(async (nodes) => {
    for (const mistake of [
      { listen: { host: '' } },
      { epmd: { host: '' } },
      { health: { port: 0, host: '' } },
      { dataDir: '~/state' },
    ])
      await assert.rejects(nodes.start(1, mistake), badarg({ argument: 'dataDir' in mistake ? 'dataDir' : /\.host$/ }));
  }));

test('a cookie with a trailing newline and wrongly inferred initial members are reported', () =>
  withCluster(async (nodes) => {
    const web = await nodes.start(1, { name: 'web01@127.0.0.1', cookie: 'secret\n' });
    assert.ok(nodes.logged.has('cookie_has_whitespace'));
    await assert.rejects(web.waitForQuorum({ timeoutMs: 100 }), { code: 'timeout' });
    assert.ok(hasReason(web, 'cluster_not_found', { nodes: /^web1@/ }));
  }));

test('workers of node:cluster do not share their health and dashboard ports', { skip: unlessSoak }, async (t) => {
  cluster.setupPrimary({ exec: fileURLToPath(new URL('../kit/forked-program.js', import.meta.url)), execArgv: [] });
  const [EPMD, taken] = [await freePort(), await freePort()];
  const fork = async (HEALTH: number): Promise<unknown> => {
    const worker = cluster.fork({ EPMD, HEALTH });
    t.after(() => void worker.process.kill('SIGKILL'));
    return (await once(worker, 'message'))[0];
  };
  const pages = [await fork(taken), await fork(await freePort())];
  assert.match(pages.join(), /^\d+,\d+$/);
  assert.notEqual(pages[0], pages[1]);
  assert.equal(await fork(taken), 'port_in_use');
});
