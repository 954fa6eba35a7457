/** Paxos mode with `host:port` entries on one machine, from the library and from the command. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { connect } from 'node:net';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { startQuorate } from '../../../../kv/index.ts';
import { Journal, PROGRAM } from '../../../deployments/journal.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { badarg } from '../../../kit/errors.ts';
import { COMMAND } from '../../../kit/package.ts';
import { freePort } from '../../../kit/ports.ts';
import { startProgram, type Program } from '../../../kit/programs.ts';

test('three instances with the same settings start at once on one machine, and the command reaches them', async (t) => {
  const [journal, home, epmdPort] = [new Journal(t), temporaryDirectory(t), await freePort()];
  const ports = [await freePort(), await freePort(), await freePort()];
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const names = ports.map((port) => `quorate-${port}@127.0.0.1`).sort();
  const common = { QUORATE_COOKIE: 'secret', XDG_STATE_HOME: home, ERL_EPMD_PORT: String(epmdPort) };
  const withPeers = { ...common, QUORATE_PEERS: peers.join(), ...journal.environment };
  const run = (args: string[], environment: Record<string, string>): Program =>
    startProgram(t, process.execPath, args, environment);
  const succeed = async (args: string[], environment: Record<string, string>): Promise<string> => {
    const command = run([COMMAND, ...args], environment);
    assert.equal(await command.ended(), 0, command.output());
    return command.output();
  };

  const instances = ports.map(() => run([PROGRAM], withPeers));
  await journal.untilWorking(instances.map(({ child }) => child.pid));
  assert.deepEqual(readdirSync(join(home, 'quorate')).map(decodeURIComponent).sort(), names);
  await assert.rejects(once(connect(epmdPort, '127.0.0.1'), 'connect'), { code: 'ECONNREFUSED' });

  const elsewhere = { XDG_STATE_HOME: temporaryDirectory(t) };
  const asked = await succeed(['status', peers[1] ?? '', '--json'], { ...common, ...elsewhere });
  assert.match(asked, new RegExp(`"node":"quorate-${ports[1]}@`));
  await succeed(['lock', 'job', '--', 'true'], { ...withPeers, ...elsewhere });
  const joiner = ['node', '--peers', peers.join(), '--port', String(await freePort())];
  assert.match(await succeed([...joiner, '--wait', '60000', '--eval', "await kv.get('count') > 0"], common), /^true$/m);

  const fourth = run([PROGRAM], withPeers);
  assert.equal(await fourth.ended(), 1);
  assert.match(fourth.output(), /port_in_use/);
  for (const instance of instances) instance.kill();
  await Promise.all(instances.map((instance) => instance.ended()));
  journal.assertCorrect(3);
});

test('peers without a cookie is refused', async () => {
  await assert.rejects(startQuorate({ peers: ['127.0.0.1:4370'] }), badarg({ condition: 'missing_cookie' }));
});
