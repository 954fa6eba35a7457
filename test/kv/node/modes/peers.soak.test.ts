/** Paxos mode with `host:port` entries on one machine, from the library and from the command. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import dns from 'node:dns';
import { readdirSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { startQuorate, type Quorate } from '../../../../kv/index.ts';
import { planPeers } from '../../../../kv/node/modes/peers.ts';
import { findSurroundings } from '../../../../kv/node/modes/surroundings.ts';
import { Journal, PROGRAM } from '../../../deployments/journal.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { badarg } from '../../../kit/errors.ts';
import { COMMAND } from '../../../kit/package.ts';
import { freePort } from '../../../kit/ports.ts';
import { startProgram, type Program } from '../../../kit/programs.ts';

test('three instances with the same settings share one machine, and the command reaches them', async (t) => {
  const [journal, home, epmdPort] = [new Journal(), temporaryDirectory(), await freePort()];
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

  const instances: Program[] = [];
  while (instances.length < 3) {
    instances.push(run([PROGRAM], withPeers));
    await instances.at(-1)?.printed(/node_started/);
  }
  await journal.untilWorking(instances.map(({ child }) => child.pid));
  assert.deepEqual(readdirSync(join(home, 'quorate')).map(decodeURIComponent).sort(), names);
  await assert.rejects(once(connect(epmdPort, '127.0.0.1'), 'connect'), { code: 'ECONNREFUSED' });

  const elsewhere = { XDG_STATE_HOME: temporaryDirectory() };
  const asked = await succeed(['status', peers[1] ?? '', '--json'], { ...common, ...elsewhere });
  assert.match(asked, new RegExp(`"node":"quorate-${ports[1]}@`));
  await succeed(['lock', 'job', '--', 'true'], { ...withPeers, ...elsewhere });
  const joiner = ['node', '--peers', peers.join(), '--port', String(await freePort())];
  assert.match(await succeed([...joiner, '--wait', '60000', '--eval', "await kv.get('count') > 0"], common), /^true$/m);

  for (const instance of instances) instance.kill();
  await Promise.all(instances.map((instance) => instance.ended()));
  journal.assertCorrect(3);
});

test('a node that loses the race for an entry skips the other entries that are taken', async (t) => {
  const [first, second, third] = [await freePort(), await freePort(), await freePort()];
  const occupy = async (port: number): Promise<void> => {
    const server = createServer().listen(port, '127.0.0.1');
    t.after(() => server.close());
    await once(server, 'listening');
  };
  const peers = [first, second, third].map((port) => `127.0.0.1:${port}`);
  const plan = await planPeers({ peers, cookie: 'secret', dataDir: temporaryDirectory() }, findSurroundings({}));
  await occupy(first);
  await occupy(second);
  assert.equal((await plan.ifTaken?.())?.node.name, `quorate-${third}@127.0.0.1`);
});

/** Answers SRV questions with one target per port, A questions with 127.0.0.1, and others with nothing (RFC 1035). */
function dnsReply(query: Buffer, ports: readonly number[]): Buffer {
  const word = (value: number): number[] => [value >> 8, value & 255];
  const question = query.subarray(12, query.indexOf(0, 12) + 5);
  const type = question.readUInt16BE(question.length - 4);
  const targets = ports.map((port) => [0, 0, 0, 0, ...word(port), ...Buffer.from('\x03pod\x04test\0')]);
  const records = type === 33 ? targets : type === 1 ? [[127, 0, 0, 1]] : [];
  const answers = records.flatMap((data) => [0xc0, 12, ...word(type), 0, 1, 0, 0, 0, 0, ...word(data.length), ...data]);
  const header = [...query.subarray(0, 2), 0x81, 0x80, 0, 1, ...word(records.length), 0, 0, 0, 0];
  return Buffer.from([...header, ...question, ...answers]);
}

test('nodes without names bootstrap a cluster from an SRV record', async (t) => {
  const ports = [await freePort(), await freePort(), await freePort()];
  const server = createSocket('udp4', (query, from) => server.send(dnsReply(query, ports), from.port, from.address));
  await once(server.bind(0, '127.0.0.1'), 'listening');
  dns.setServers([`127.0.0.1:${server.address().port}`]);
  const nodes: Quorate[] = [];
  t.after(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    server.close();
  });
  const directory = temporaryDirectory();
  const options = { peers: 'srv:_quorate._tcp.app.test', cookie: 'secret', threads: 0, logger: false } as const;
  for (const port of ports) nodes.push(await startQuorate({ ...options, dataDir: join(directory, `${port}`) }));
  await Promise.all(nodes.map((node) => node.ready()));
  assert.deepEqual(nodes[0]?.status?.members.toSorted(), ports.map((port) => `quorate-${port}@127.0.0.1`).sort());
});

test('peers without a cookie is refused', async () => {
  await assert.rejects(startQuorate({ peers: ['127.0.0.1:4370'] }), badarg({ condition: 'missing_cookie' }));
});
