/** `quorate observe` serves the dashboard for a cluster that does not serve one itself. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import type { ClusterResponse } from '../../../../kv/tools/dashboard/api-types.ts';
import { freePort } from '../../../kit/ports.ts';
import { Machine } from './machine.ts';

test('observe shows the running nodes but not itself, exits with 0 on SIGINT, and reports a port in use', async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--no-repl', '--cluster-size', '1']);
  await node.until(/\[quorum:yes\]/);
  const port = await freePort();
  const observing = machine.start(['observe', '--json', '--serve', String(port)]);
  const [, url = ''] = await observing.until(/"url":"(http:[^"]+)"/);
  assert.equal(new URL(url).port, String(port));
  const read = async <T>(path: string): Promise<T> => (await (await fetch(`${url}data/${path}`)).json()) as T;
  const { nodes, seenFrom, status } = await read<ClusterResponse>('cluster');
  assert.deepEqual(
    [nodes.map((one) => [one.node, one.failure]), seenFrom, status?.hasQuorum],
    [[['n1@127.0.0.1', null]], 'n1@127.0.0.1', true],
  );
  assert.deepEqual(await read('keys'), { shown: [], next: null });
  const second = await machine.run(['observe', '--serve', String(port)]);
  assert.deepEqual([second.status, second.stderr.includes(`:${port}`)], [EXIT_CODES.portInUse.code, true]);
  observing.child.kill('SIGINT');
  assert.equal((await observing.ended).status, 0);
});
