/**
 * Tests nodes on separate hosts, simulated by network namespaces without Erlang. The nodes know only each other's
 * names, and find each other through the built-in EPMD server.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { NamespaceNetwork, skipWithoutNamespaces } from '../../faults/namespaces.ts';
import { skipWithoutMounts } from '../../kit/privileged.ts';
import { COMMAND, testProgram } from '../../kit/package.ts';
import { freePort } from '../../kit/ports.ts';
import { startProgram, type Program } from '../../kit/programs.ts';

const TIMEOUT_MS = 90_000;
const HOST_PROGRAM = testProgram('fixtures/host-program.js');

const skip = skipWithoutNamespaces();
/** A shell script that mounts its first argument over /etc/hosts and runs the remaining arguments as a command. */
const WITH_HOSTS = 'mount --bind "$1" /etc/hosts && shift && exec "$@"';

interface Hosts {
  /** Runs `node ...args` on the host with the given number. */
  start(number: number, ...args: readonly string[]): Program;
  readonly directory: string;
  readonly network: NamespaceNetwork;
  address(number: number): string;
}

/** Kills the OS processes, and removes the directory once they can no longer write to it. */
async function cleanUp(directory: string, programs: readonly Program[]): Promise<void> {
  for (const program of programs) program.kill();
  await Promise.all(programs.map((program) => program.ended()));
  rmSync(directory, { recursive: true });
}

async function openHosts(t: TestContext, numbers: readonly number[]): Promise<Hosts> {
  const network = await NamespaceNetwork.open(numbers);
  const directory = mkdtempSync(join(tmpdir(), 'quorate-hosts-'));
  const programs: Program[] = [];
  t.after(async () => {
    await cleanUp(directory, programs);
    // Close the network last, because a namespace exists for as long as an OS process runs in it.
    await network.close();
  });
  return {
    directory,
    network,
    address: (number) => network.placeOf(number).listen.host,
    start(number, ...args) {
      const { execPath = '', execArgv = [] } = network.placeOf(number);
      const program = startProgram(t, execPath, [...execArgv, ...args], { ERL_EPMD_PORT: '', HOME: directory });
      programs.push(program);
      return program;
    },
  };
}

test('three hosts form a cluster through startQuorate and the CLI', { skip }, async (t) => {
  const hosts = await openHosts(t, [1, 2, 3]);
  const names = [1, 2, 3].map((number) => `n${number}@${hosts.address(number)}`);
  const run = (number: number): Program =>
    hosts.start(number, HOST_PROGRAM, names[number - 1] as string, names.join(','), join(hosts.directory, `${number}`));
  const [first, second] = [run(1), run(2)];
  await Promise.all([first, second].map((program) => program.printed(/^put true$/m, TIMEOUT_MS)));
  const options = ['--name', names[2] as string, '--cookie', 'secret', '--peers', names.join(','), '--wait', '60000'];
  const third = hosts.start(3, COMMAND, 'node', '3', ...options, '--eval', `await get('${names[0]}')`);
  await third.printed(/^\{ ok: true, value: 'was here' \}$/m, TIMEOUT_MS);
  assert.equal(await third.ended(), 0, third.output());
});

test(
  'three hosts need only one fixed port, and a host that starts later discovers the cluster',
  { skip },
  async (t) => {
    const hosts = await openHosts(t, [1, 2, 3]);
    const names = [1, 2, 3].map((number) => `app@${hosts.address(number)}`);
    const shared = ['--cookie', 'secret', '--port', '7000', '--no-epmd', '--wait', '60000'];
    const peers = ['--peers', names.slice(0, 2).join(','), '--cluster-size', '3'];
    const start = (number: number, ...more: readonly string[]): Program =>
      hosts.start(number, COMMAND, 'node', String(number), '--name', names[number - 1] as string, ...shared, ...more);
    const first = start(1, ...peers, '--no-repl');
    const second = start(2, ...peers, '--eval', "console.log(await put('apple', 1)); await new Promise(() => {})");
    await second.printed(/^\{ ok: true/m, TIMEOUT_MS);
    // The third node knows only a DNS name that resolves to the first host.
    const found = `dns:${hosts.address(1)}`;
    const third = start(3, '--cluster-size', '3', '--peers', found, '--eval', "await get('apple')");
    await third.printed(/^\{ ok: true, value: 1 \}$/m, TIMEOUT_MS);
    // No EPMD server is listening.
    const asked = hosts.start(2, ...EVAL, ASK_EPMD, hosts.address(1));
    await asked.ended();
    assert.match(asked.output(), /names "ECONNREFUSED"/);
    const status = hosts.start(
      2,
      COMMAND,
      'status',
      '--name',
      names[0] as string,
      '--port',
      '7000',
      '--cookie',
      'secret',
    );
    assert.equal(await status.ended(), 0, status.output());
    for (const program of [first, second]) program.kill();
  },
);

test('an initial member with an empty directory is found by its cluster before it bootstraps', { skip }, async (t) => {
  const hosts = await openHosts(t, [1, 2]);
  const [blue, green] = [`blue@${hosts.address(1)}`, `green@${hosts.address(2)}`];
  const start = (number: number, name: string, directory: string, code: string): Program => {
    const shared = ['--cookie', 'secret', '--cluster-size', '1', '--peers', blue, '--wait', '60000'];
    const own = ['--name', name, '--data-dir', join(hosts.directory, directory), '--eval', code];
    return hosts.start(number, COMMAND, 'node', String(number), ...shared, ...own);
  };
  const stay = "console.log(await put('colour', 'first')); await new Promise(() => {})";
  const [first, successor] = [start(1, blue, 'lost', stay), start(2, green, 'kept', stay)];
  await Promise.all([first, successor].map((program) => program.printed(/^\{ ok: true/m, TIMEOUT_MS)));
  first.kill('SIGTERM');
  await first.ended();
  const again = start(1, blue, 'empty', "await put('colour', 'second')");
  const [, value] = await again.printed(/^\{ ok: true, value: '(\w+)'/m, TIMEOUT_MS);
  assert.equal(value, 'first', again.output());
});

/** Simulates a NAT router by forwarding its port 7000 to the host behind it. */
const RELAY = `
  const { connect, createServer } = require('node:net');
  createServer((outside) => {
    const inside = connect(7000, process.argv[1]);
    for (const [one, other] of [[outside, inside], [inside, outside]]) one.pipe(other).on('error', () => one.destroy());
  }).listen(7000, '0.0.0.0', () => console.log('relays'));
`;

test('a node behind NAT is reachable at the address in its name', { skip }, async (t) => {
  const hosts = await openHosts(t, [1, 2, 3, 4]);
  const relay = hosts.start(4, '--eval', RELAY, hosts.address(1));
  await relay.printed(/relays/, TIMEOUT_MS);
  const names = [4, 2, 3].map((number) => `n${number}@${hosts.address(number)}`);
  const shared = ['--cookie', 'secret', '--port', '7000', '--no-epmd', '--wait', '60000', '--peers', names.join(',')];
  const start = (number: number, name: string | undefined, ...more: readonly string[]): Program =>
    hosts.start(number, COMMAND, 'node', String(number), '--name', name as string, ...shared, ...more);
  const behind = start(
    1,
    names[0],
    '--listen',
    '0.0.0.0',
    '--eval',
    "await put('apple', 1); await new Promise(() => {})",
  );
  start(2, names[1], '--no-repl');
  const third = start(3, names[2], '--eval', "while (!(await get('apple')).ok); await get('apple')");
  await third.printed(/^\{ ok: true, value: 1 \}$/m, TIMEOUT_MS);
  assert.doesNotMatch(behind.output(), /listening_on_loopback|epmd_unreachable/);
});

test('hosts whose names resolve only to IPv6 addresses form a cluster', { skip: skipWithoutMounts() }, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-hosts-'));
  const programs: Program[] = [];
  t.after(() => cleanUp(directory, programs));
  const hostsFile = join(directory, 'hosts');
  writeFileSync(hostsFile, '127.0.0.1 localhost\n::1 six\n');
  const names = ['n1@six', 'n2@six', 'n3@six'];
  const epmd = { ERL_EPMD_PORT: String(await freePort()) };
  for (const name of names) {
    const args = [hostsFile, process.execPath, HOST_PROGRAM, name, names.join(','), join(directory, name)];
    programs.push(startProgram(t, 'unshare', ['--mount', 'sh', '-c', WITH_HOSTS, 'sh', ...args], epmd));
  }
  await Promise.all(programs.map((program) => program.printed(/^put true$/m, TIMEOUT_MS)));
});

const BESIDE_LOCALHOST = `
import { once } from 'node:events';
import { createServer } from 'node:net';
import { LocalNode } from '${new URL('../../../runtime/index.js', import.meta.url).href}';
const ports = process.argv.slice(1).map(Number);
const options = { cookie: 'secret', threads: 0, epmd: { port: ports[0] } };
await LocalNode.start({ name: 'a@localhost', listen: { port: ports[1] }, ...options });
for (const port of ports) await once(createServer((socket) => socket.destroy()).listen(port, '::1'), 'listening');
const b = await LocalNode.start({ name: 'b@localhost', ...options });
console.log('connected', await b.connect('a@localhost'));
`;

test(
  'a node does not dial an unrelated server on the other address of localhost',
  { skip: skipWithoutMounts() },
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'quorate-hosts-'));
    const hostsFile = join(directory, 'hosts');
    writeFileSync(hostsFile, '::1 localhost\n127.0.0.1 localhost\n');
    const ports = [await freePort(), await freePort()].map(String);
    const args = [hostsFile, process.execPath, '--input-type=module', '-e', BESIDE_LOCALHOST, ...ports];
    const program = startProgram(t, 'unshare', ['--mount', 'sh', '-c', WITH_HOSTS, 'sh', ...args]);
    t.after(() => cleanUp(directory, [program]));
    await program.printed(/^connected/m, TIMEOUT_MS);
    assert.match(program.output(), /^connected true/m);
  },
);

const ONE_NODE = `
import { LocalNode } from '${new URL('../../../runtime/index.js', import.meta.url).href}';
const [name, listen] = process.argv.slice(1);
await LocalNode.start({ name, cookie: 'secret', threads: 1, ...(listen === undefined ? {} : { listen: { host: listen } }) });
console.log('started', name);
`;
/** Sends EPMD a REGISTER request for the name `evil` and a NAMES request, and prints both replies. */
const ASK_EPMD = `
import { connect } from 'node:net';
const ask = (request) => new Promise((resolve) => {
  let answer = '';
  const socket = connect(4369, process.argv[1], () => socket.write(Buffer.from(request, 'hex')));
  socket.on('data', (bytes) => (answer += bytes.toString('latin1')) && (request[4] === '7') && socket.end()).on('close', () => resolve(answer));
  socket.on('error', (error) => (answer = error.code));
});
console.log('register', Buffer.from(await ask('001178123448000006000500046576696c0000'), 'latin1').toString('hex'));
console.log('names', JSON.stringify(await ask('00016e')));
`;
const EVAL: readonly string[] = ['--input-type=module', '--eval'];

test(
  'other hosts can look up names but not register them, even if the first node listens on loopback',
  { skip },
  async (t) => {
    const hosts = await openHosts(t, [1, 2]);
    const at = hosts.address(1);
    for (const name of ['local@127.0.0.1', `open@${at}`, `second@${at}`]) {
      await hosts.start(1, ...EVAL, ONE_NODE, name).printed(/^started/m, TIMEOUT_MS);
    }
    const asked = hosts.start(2, ...EVAL, ASK_EPMD, at);
    await asked.ended();
    assert.match(asked.output(), /^register 7601/m);
    assert.match(asked.output(), /names .*name open at port \d+.*name second at port \d+/);
    assert.doesNotMatch(asked.output(), /evil/);
  },
);

test('a node that other hosts cannot reach reports the reason', { skip }, async (t) => {
  const hosts = await openHosts(t, [1]);
  const [own, foreign] = [`n1@${hosts.address(1)}`, 'n2@10.77.9.9'];
  const inward = hosts.start(1, ...EVAL, ONE_NODE, own, '127.0.0.1');
  await inward.printed(/warn listening_on_loopback: .*127\.0\.0\.1/, TIMEOUT_MS);
  const member = ['node', '1', '--name', `m1@${hosts.address(1)}`, '--listen', '127.0.0.1', '--no-repl'];
  await hosts.start(1, COMMAND, ...member).printed(/warn listening_on_loopback:/, TIMEOUT_MS);
  const elsewhere = hosts.start(1, ...EVAL, ONE_NODE, foreign);
  await elsewhere.printed(/code: 'bad_address'/, TIMEOUT_MS);
  const behind = hosts.start(1, ...EVAL, ONE_NODE, foreign, '0.0.0.0');
  await behind.printed(/warn epmd_unreachable: .*10\.77\.9\.9:4369/, TIMEOUT_MS);
});

test('the log distinguishes a peer whose packets are dropped from a peer without a DNS record', { skip }, async (t) => {
  const hosts = await openHosts(t, [1, 2]);
  await hosts.network.cut([1], [2], 'both ways').begin();
  const own = `n1@${hosts.address(1)}`;
  const node = hosts.start(1, HOST_PROGRAM, own, `${own},n2@${hosts.address(2)},n3@nowhere.invalid`, hosts.directory);
  await node.printed(/peer_unreachable: .*n3@nowhere\.invalid.*DNS/, TIMEOUT_MS);
  await node.printed(/peer_unreachable: .*n2@[\d.]+.*EPMD/, TIMEOUT_MS);
});
