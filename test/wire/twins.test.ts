/** Two nodes under one name, as when a container is scaled with its variables. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalNode } from '../../runtime/index.ts';
import { until } from '../kit/wait.ts';

test('two nodes of one name are named in the log; a new life that takes over is not', async (t) => {
  const log: string[] = [];
  const start = async (name: string): Promise<LocalNode> => {
    const resolve = (): { host: string; port: number } => ({ host: '127.0.0.1', port: hub.port as number });
    const node = await LocalNode.start({ name, cookie: 's', threads: 0, resolve, logger: (_, line) => log.push(line) });
    t.after(() => node.stop());
    return node;
  };
  const hub = await start('hub@127.0.0.1');
  const [first, second] = [await start('web@127.0.0.1'), await start('web@127.0.0.1')];
  for (const node of [first, second]) assert.ok(await node.connect(hub.name));
  await until(() => first.nodes().length === 0);
  assert.doesNotMatch(log.join(), /name_twice/);
  assert.ok(await first.connect(hub.name));
  assert.match(log.join(), /name_twice: two nodes run as web@127.0.0.1, at 127/);
});
