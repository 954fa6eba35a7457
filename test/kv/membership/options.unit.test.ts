/** Tests the validation of the options of `startQuorate`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startQuorate, type QuorateOptions } from '../../../kv/index.ts';
import { badarg } from '../../kit/errors.ts';
import { withCluster } from '../kit/in-process-cluster.ts';

test('invalid options are refused before anything starts', async () => {
  await withCluster(async (cluster) => {
    const refused = (options: Partial<QuorateOptions>, details: Record<string, unknown>): Promise<void> =>
      assert.rejects(cluster.start(1, options), badarg(details));
    await refused({ clusterSize: 0 }, { argument: 'clusterSize' });
    await refused({ peers: ['n1@127.0.0.1', 'n1@127.0.0.1'] }, { argument: 'peers' });
    await refused({ peers: [] }, { argument: 'peers' });
    await refused({ name: 'one@127.0.0.1', clusterSize: 3 }, { argument: 'name' });
    await refused({ threads: 1 }, { requires: 'threads: 0' });
    await refused({ peers: 'n2@127.0.0.1:7000' }, { argument: 'peers' });
    await refused({ clusterSise: 1 } as never, { condition: 'unknown_option', argument: 'clusterSise' });
    await refused({ port: 4000 } as never, { condition: 'misplaced_option', argument: 'port' });
    // If this typo were treated as 'new', the node would bootstrap a second cluster.
    await refused({ bootstrap: 'joyn' as never }, { argument: 'bootstrap' });
    await refused({ peers: ['n1@127.0.0.1:7000'] }, { argument: 'peers' });
    await refused({ peers: ['"n1@127.0.0.1'] }, { argument: 'peers' });
    await refused({ name: '127.0.0.1:7000', clusterSize: 3 }, { argument: 'name' });
    await refused({ buckets: 'sessions' as never }, { argument: 'buckets' });
    await refused({ health: 9000 as never }, { argument: 'health' });
    await refused({ health: { prot: 1 } as never }, { condition: 'unknown_option', argument: 'prot' });
    await refused({ health: { port: 'http' as never } }, { argument: 'health.port' });
    await refused({ locks: 'slow' as never }, { argument: 'locks' });
    await refused({ peers: ['n1@[::1]'] }, { argument: 'peers' });
    await refused({ peers: ['nä@127.0.0.1'] }, { argument: 'peers' });
    await refused({ buckets: [null as never] }, { argument: 'buckets' });
    await refused({ preload: 'setup.js' as never }, { argument: 'preload' });
    await refused({ resolve: 5 as never }, { argument: 'resolve' });
    await refused({ dataDir: false as never }, { argument: 'dataDir' });
    // A value from an environment variable is a string.
    await refused({ silenceMs: '5' as never }, { argument: 'silenceMs', received: '"5"' });
    await assert.rejects(startQuorate(null as never), { code: 'badarg' });
    await refused({ locks: { fenceMs: 100 } as never }, {});
    await refused({ listen: { prot: 4000 } } as never, { condition: 'unknown_option', argument: 'prot' });
  });
});
