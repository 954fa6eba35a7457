/** Each foreseeable failure of the CLI prints one line that names the remedy, and has its own exit code. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import type { ExitName } from '../../../../kv/tools/cli/exit-codes.ts';
import { nodeDirectory } from '../../../../kv/tools/cli/local-directories.ts';
import { lockDirectory } from '../../../../kv/storage/directory-lock.ts';
import { ourFlags } from '../../../../runtime/codec/flags.ts';
import { withLength16 } from '../../../../runtime/dist/byte-fields.ts';
import { askRegister } from '../../../../runtime/dist/epmd-client.ts';
import { createEpmdDirectory } from '../../../../runtime/dist/epmd-directory.ts';
import { startEpmdServer } from '../../../../runtime/dist/epmd-server.ts';
import { encodeChallenge, encodeStatus } from '../../../../runtime/dist/handshake-messages.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { LocalNode } from '../../../../runtime/index.ts';
import { tcpTransport } from '../../../../runtime/transport/tcp.ts';
import { skipWithoutMounts } from '../../../kit/privileged.ts';
import { COMMAND } from '../../../kit/package.ts';
import { Machine } from './machine.ts';
import { makeCertificates, skipWithoutOpenssl } from '../../../kit/certificates.ts';
import type { Ended } from './machine.ts';

function assertFailure({ status, stdout, stderr }: Ended, exit: ExitName, pattern: RegExp): void {
  const complaint = stderr.trim().split('\n').at(-1) ?? '';
  assert.deepEqual({ status, stdout }, { status: EXIT_CODES[exit].code, stdout: '' }, stderr);
  assert.match(complaint, pattern);
  assert.match(complaint, /^quorate: /);
  assert.doesNotMatch(stderr, /^\s+at /m, 'stderr must not contain a stack trace');
}

test('--help prints the usage to stdout and exits with 0', async (context) => {
  const { status, stdout, stderr } = await (await Machine.create(context)).run(['--help']);
  assert.deepEqual([status, stderr], [0, '']);
  assert.match(stdout, /^Usage: quorate \[command\] \[options\]\n/);
});

test('a command exits with 0 if the reader of its stdout closes the pipe', async (context) => {
  const machine = await Machine.create(context);
  for (const args of [['--help'], ['node', '1', '--cluster-size', '1', '--eval', '1']]) {
    const command = machine.start(args);
    command.child.stdout?.destroy();
    const { status, stderr } = await command.ended;
    assert.equal(status, 0, stderr);
  }
});

test('--version prints the version of the package', async (context) => {
  const { status, stdout } = await (await Machine.create(context)).run(['--version']);
  assert.equal(status, 0);
  assert.match(stdout, /^\d+\.\d+\.\d+\n$/);
});

test('invalid arguments exit with 2 before anything has started', async (context) => {
  const machine = await Machine.create(context);
  assertFailure(await machine.run(['node', 'one']), 'usage', /node number.*see --help/);
  assertFailure(await machine.run(['node', '1', '--clustersize', '3']), 'usage', /Unknown option '--clustersize'/);
});

test('a port that is in use gives exit code 3', async (context) => {
  const machine = await Machine.create(context);
  const other = createServer();
  await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve));
  context.after(() => other.close());
  const { port } = other.address() as AddressInfo;
  const ended = await machine.run(['node', '1', '--port', String(port), '--eval', '1']);
  assertFailure(ended, 'portInUse', new RegExp(`127.0.0.1:${port}`));
});

test('a listen address that the machine does not have is a usage error', async (context) => {
  const machine = await Machine.create(context);
  assertFailure(await machine.run(['node', '1', '--listen', '192.0.2.1', '--eval', '1']), 'usage', /192\.0\.2\.1/);
});

test('an invalid certificate is a usage error', async (context) => {
  const machine = await Machine.create(context);
  const variables = 'QUORATE_TLS_CERT=x QUORATE_TLS_KEY=x QUORATE_TLS_CA=x';
  assertFailure(await inShell(machine, `${variables} QUORATE node 1 --eval 1`), 'usage', /cert/);
});

test('the name of a running node gives exit code 4', async (context) => {
  const machine = await Machine.create(context);
  const first = machine.start(['node', '1', '--no-repl']);
  await first.until(/node_started: n1@/);
  assertFailure(await machine.run(['node', '1', '--eval', '1']), 'nameTaken', /n1@127\.0\.0\.1/);
  // With a separate data directory, only EPMD can detect that the name is taken.
  const elsewhere = ['--data-dir', join(machine.directory, 'elsewhere'), '--eval', '1'];
  assertFailure(await machine.run(['node', '1', ...elsewhere]), 'nameTaken', /n1/);
});

test('a wrong cookie gives exit code 5', async (context) => {
  const machine = await Machine.create(context);
  const first = machine.start(['node', '1', '--no-repl', '--cookie', 'right']);
  await first.until(/node_started/);
  const ended = await machine.run(['node', '2', '--cookie', 'wrong', '--eval', '1']);
  assertFailure(ended, 'wrongCookie', /n1@127\.0\.0\.1 has a different cookie.*--cookie/);
  first.child.kill('SIGTERM');
  assert.equal((await first.ended).status, 0, 'the first node must keep running');
});

test('a restarted member keeps running even if the only peer that answers has a different cookie', async (context) => {
  const machine = await Machine.create(context);
  const member = ['--cookie', 'right', '--no-repl'];
  const members = ['1', '2'].map((number) => machine.start(['node', number, ...member]));
  for (const one of members) await one.until(/node_ready/);
  for (const one of members) one.kill('SIGKILL');
  for (const one of members) await one.ended;
  const alone = ['--cluster-size', '1', '--peers', 'n3@127.0.0.1'];
  await machine.start(['node', '3', '--no-repl', '--cookie', 'wrong', ...alone]).until(/node_started/);
  const first = machine.start(['node', '1', ...member]);
  await first.until(/node_started/);
  await first.until(/n3@.*cookie/);
  machine.start(['node', '2', ...member]);
  await first.until(/node_ready/);
});

test('a node keeps running if one peer accepts its cookie and another peer rejects it', async (context) => {
  const machine = await Machine.create(context);
  await machine.start(['node', '1', '--no-repl', '--cookie', 'right']).until(/node_started/);
  const alone = ['--cluster-size', '1', '--peers', 'n3@127.0.0.1'];
  await machine.start(['node', '3', '--no-repl', '--cookie', 'wrong', ...alone]).until(/node_started/);
  const { status, stderr } = await machine.run(['node', '2', '--cookie', 'right', '--eval', '1']);
  assert.equal(status, 0, stderr);
});

test(
  'status suggests TLS when the node requires it, and accepts an IPv6 address as the host',
  { skip: skipWithoutOpenssl() },
  async (context) => {
    const machine = await Machine.create(context);
    const tls = makeCertificates(context).node;
    const node = await LocalNode.start({
      name: 'n1@127.0.0.1',
      cookie: 's',
      tls,
      resolve: () => null,
      threads: 0,
      logger: false,
    });
    context.after(() => node.stop());
    const status = ['status', '--cookie', 's', '--port', String(node.port), '--name'];
    assertFailure(await machine.run([...status, node.name]), 'unreachable', /TLS/);
    assertFailure(await machine.run([...status, 'n1@::1']), 'unreachable', /tried n1@::1/);
  },
);

test('a command sends no proof of the cookie to an impostor that has the name of a node', async (context) => {
  const machine = await Machine.create(context);
  const received: string[] = [];
  const claim = { name: 'n1@127.0.0.1', creation: 9, flags: ourFlags({ hidden: true }), hello: new Uint8Array(0) };
  const impostor = createServer((socket) => {
    socket.on('error', () => undefined).on('data', (bytes) => received.push(bytes.toString('latin1', 2, 3)));
    for (const reply of [encodeStatus('ok'), encodeChallenge({ ...claim, challenge: 7 })])
      socket.once('data', () => socket.write(withLength16(reply)));
  });
  context.after(() => impostor.close());
  await once(impostor.listen(0, '127.0.0.1'), 'listening');
  const epmd = createEpmdDirectory({ transport: tcpTransport, env: realEnv, port: machine.epmdPort });
  const registration = await epmd.register(claim.name, (impostor.address() as AddressInfo).port, true);
  context.after(() => registration.close());
  context.after(() => epmd.close());
  assertFailure(await machine.run(['status', '--name', claim.name, '--cookie', 'secret']), 'unreachable', /n1@/);
  assert.deepEqual([...new Set(received)], ['N'], 'the command must send its name but no challenge reply');
});

test('a data directory that is a file gives exit code 6', async (context) => {
  const machine = await Machine.create(context);
  const file = join(machine.directory, 'file');
  writeFileSync(file, '');
  assertFailure(await machine.run(['node', '1', '--data-dir', file, '--eval', '1']), 'state', new RegExp(file));
});

test('the cookie file is readable only by its owner, and an empty cookie file gives exit code 6', async (context) => {
  const machine = await Machine.create(context);
  const directory = join(machine.directory, 'own');
  assert.equal((await machine.run(['node', '1', '--data-dir', directory, '--eval', '1', '--wait', '0'])).status, 0);
  assert.equal(statSync(join(directory, 'cookie')).mode & 0o777, 0o600);
  chmodSync(join(directory, 'cookie'), 0o600);
  writeFileSync(join(directory, 'cookie'), '\n');
  assertFailure(await machine.run(['node', '1', '--data-dir', directory, '--eval', '1']), 'state', /cookie is empty/);
});

/** Runs a shell command line, in which `QUORATE` stands for the `quorate` command. */
function inShell(machine: Machine, line: string): Promise<Ended> {
  return machine.startShell(line.replace(/\bQUORATE\b/, `'${process.execPath}' '${COMMAND}'`)).ended;
}

test('ignored variables are reported, and invalid variables are usage errors', async (context) => {
  const machine = await Machine.create(context);
  const { stderr } = await inShell(machine, 'QUORATE_STORAGE=disk QUORATE node 1 --eval 1 --wait 0');
  assert.match(stderr, /warn variables_ignored: .*QUORATE_STORAGE/);
  assertFailure(await inShell(machine, 'QUORATE_TLS_CA=x QUORATE status --cookie c'), 'usage', /QUORATE_TLS_KEY/);
  const missing = 'QUORATE_TLS_CA=x QUORATE_TLS_CERT=x QUORATE_TLS_KEY=x QUORATE status --cookie c';
  assertFailure(await inShell(machine, missing), 'usage', /cert/);
});

test('a node that the arguments name takes precedence over the store in the environment', async (context) => {
  const machine = await Machine.create(context);
  const named = 'QUORATE_REDIS=redis://a QUORATE status --name n1@127.0.0.1 --cookie c';
  assertFailure(await inShell(machine, named), 'unreachable', /n1@127/);
});

test('a cookie may come through a pipe whose writer is slow', async (context) => {
  const machine = await Machine.create(context);
  const pipe = join(machine.directory, 'pipe');
  // The writer opens the pipe when the command has opened it, and then waits before it writes.
  const writer = `mkfifo -m 600 '${pipe}'; (sleep 0.2; echo secret) > '${pipe}' &`;
  assertFailure(
    await inShell(machine, `${writer} QUORATE status --cookie-file '${pipe}'`),
    'unreachable',
    /No running node/,
  );
});

test(
  'a user without a home directory is asked for --data-dir only if the command needs a directory',
  { skip: skipWithoutMounts() },
  async (context) => {
    const machine = await Machine.create(context);
    const homeless = 'env -u HOME -u XDG_STATE_HOME unshare --map-user=54321 QUORATE';
    assertFailure(await inShell(machine, `${homeless} node 1 --eval 1`), 'state', /no home.* --data-dir/);
    assertFailure(
      await inShell(machine, `${homeless} status --name n1@127.0.0.1 --cookie c`),
      'unreachable',
      /tried n1@/,
    );
  },
);

test(
  'reset leaves a directory locked if it cannot check the lock because /proc is missing',
  { skip: skipWithoutMounts() },
  async (context) => {
    const machine = await Machine.create(context);
    const directory = mkdtempSync(join(tmpdir(), 'long'.repeat(25)));
    const lock = await lockDirectory(directory);
    context.after(() => lock.release().then(() => rmSync(directory, { recursive: true })));
    writeFileSync(join(directory, 'hard-state'), '');
    const blind = `unshare --mount sh -c 'mount -t tmpfs none /proc && exec "$@"' sh QUORATE`;
    assertFailure(await inShell(machine, `${blind} reset --data-dir ${directory}`), 'state', /\/proc/);
    assert.ok(await lock.isHeld());
  },
);

test('a node whose cluster service does not answer gives exit code 7', async (context) => {
  const machine = await Machine.create(context);
  const options = { name: 'plain@127.0.0.1', cookie: 'c', threads: 0, epmd: { port: machine.epmdPort } };
  const node = await LocalNode.start(options);
  context.after(() => node.stop());
  assertFailure(await machine.run(['status', '--name', node.name, '--cookie', 'c']), 'unreachable', /does not answer/);
});

test('a full EPMD gives exit code 71', async (context) => {
  const machine = await Machine.create(context);
  const ask = { transport: tcpTransport, env: realEnv, address: { host: '127.0.0.1', port: machine.epmdPort } };
  const epmd = await startEpmdServer(ask.transport, ask.env, ask.address);
  context.after(() => epmd.close());
  for (let i = 0; i < 600; i++) await askRegister(ask, `idle${i}`, 1, true);
  assertFailure(await machine.run(['node', '1', '--eval', '1']), 'systemLimit', /ERL_EPMD_PORT/);
});

test('an EPMD that does not answer is distinguished from an EPMD that is not running', async (context) => {
  const machine = await Machine.create(context);
  const mute = createServer((socket) => socket.resetAndDestroy()).listen(machine.epmdPort, '127.0.0.1');
  context.after(() => mute.close());
  await once(mute, 'listening');
  const status = await machine.run(['status', '--name', 'n1@127.0.0.1', '--cookie', 'c']);
  assertFailure(status, 'unreachable', /owns the EPMD port/);
  assertFailure(await machine.run(['node', '1', '--eval', '1']), 'portInUse', /EPMD/);
});

test('switching a node from disk to memory, or an unreadable hard state, gives exit code 6', async (context) => {
  const machine = await Machine.create(context);
  const directory = join(machine.directory, 'own');
  const node = ['node', '1', '--cluster-size', '1', '--data-dir', directory, '--eval', '1'];
  assert.equal((await machine.run(node)).status, 0);
  assertFailure(await machine.run([...node, '--storage', 'memory']), 'state', /--data-dir \S*n1%40/);
  const hardState = join(nodeDirectory(directory, 'n1@127.0.0.1'), 'hard-state');
  rmSync(hardState);
  mkdirSync(hardState);
  assertFailure(await machine.run(node), 'state', /EISDIR/);
});

test('a tour without a temporary directory gives exit code 6', async (context) => {
  const { ended } = (await Machine.create(context)).startShell(`TMPDIR=/dev/null ${process.execPath} ${COMMAND} tour`);
  assertFailure({ ...(await ended), stdout: '' }, 'state', /Cannot create a directory .* \/dev\/null .*Set TMPDIR/);
});

test('a node in a deleted working directory gives exit code 2', async (context) => {
  const line = `cd "$(mktemp -d)" && rmdir "$PWD" && ${process.execPath} ${COMMAND} node 1 --cluster-size 1 --eval 1`;
  assertFailure(
    await (await Machine.create(context)).startShell(line).ended,
    'usage',
    /working directory has been removed/,
  );
});

test('an unexpanded ~ is refused before anything is created, unless it follows ./', async (context) => {
  const machine = await Machine.create(context);
  const run = (line: string): Promise<Ended> => inShell(machine, `cd '${machine.directory}' && QUORATE ${line}`);
  for (const command of ['node 1 --eval 1', 'status', 'reset'])
    assertFailure(await run(`${command} '--data-dir=~/x'`), 'state', /~\/x/);
  assert.ok(!readdirSync(machine.directory).includes('~'));
  assert.equal((await run('node 1 --eval 1 --wait 0 --data-dir=./~/x')).status, 0);
});
