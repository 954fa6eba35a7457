/** `quorate lock` runs a command only while it holds the lock. Also covers `quorate locks` and `quorate singletons`. */
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { test } from 'node:test';
import type { ClusterStatus } from '../../../../kv/index.ts';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import { LEASE_MS_DEFAULT } from '../../../../kv/coordination/leases/lease.ts';
import { COMMAND } from '../../../kit/package.ts';
import { freePort } from '../../../kit/ports.ts';
import { isAlive, WHOLE_FILE, type Owner } from '../../../kit/programs.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { Machine, type RunningCommand } from './machine.ts';

/** A lease that does not expire on a busy machine. */
const LONG_LEASE = ['--lease', '20000'] as const;
const BUSY = EXIT_CODES.notFree.code;

/** Starts a cluster of one node. */
async function startMachine(context: Owner): Promise<{ machine: Machine; node: RunningCommand }> {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--no-repl', '--cluster-size', '1']);
  await node.until(/\[quorum:yes\]/);
  return { machine, node };
}

/** For tests that leave the cluster as they found it. */
const { machine: shared } = await startMachine(WHOLE_FILE);

const lockShell = (machine: Machine, code: string, ...options: string[]): RunningCommand =>
  machine.start(['lock', 'job', ...options, '--', 'sh', '-c', code]);

test('the command gets the standard streams and the token, and its exit code is passed on', async () => {
  const run = (args: readonly string[], input = ''): ReturnType<Machine['run']> =>
    shared.run(['lock', 'job', ...LONG_LEASE, '--', ...args], input);
  const echo = await run(['sh', '-c', 'cat; echo "$QUORATE_LOCK_TOKEN"; echo bad >&2; exit 7'], 'in\n');
  assert.equal(echo.status, 7);
  assert.match(echo.stdout, /^in\n\d+\n$/);
  assert.equal(echo.stderr, 'bad\n');
  assert.equal((await run(['sh', '-c', 'kill -KILL $$'])).status, 128 + 9);
  assert.equal((await run(['there-is-no-such-program'])).status, 127);
  assert.equal((await run([shared.directory])).status, 126);
});

test('the command gets its arguments and all variables unchanged', async () => {
  const code = `console.log(process.env["log.level"], process.argv[1])`;
  const lock = `'${process.execPath}' '${COMMAND}' lock job ${LONG_LEASE.join(' ')}`;
  const line = `env 'log.level=a b' ${lock} -- '${process.execPath}' -e '${code}' '$HOME; *'`;
  assert.equal((await shared.startShell(line).ended).stdout, 'a b $HOME; *\n');
});

test('a short command releases its lease when it exits', { skip: unlessSoak }, async (context) => {
  const { machine, node } = await startMachine(context);
  assert.equal((await lockShell(machine, 'true', '--lease', '2000').ended).status, 0);
  // A lease that was left behind would expire, with a warning, before this command ends.
  assert.equal((await lockShell(machine, 'sleep 2.5', ...LONG_LEASE).ended).status, 0);
  assert.doesNotMatch(node.output, /lease_expired/);
});

test('--if-available, --wait and --permits on a held lock, and the listing of its holder', async () => {
  const first = lockShell(shared, 'echo has it; read -r line', '--permits', '2', ...LONG_LEASE);
  await first.until(/has it/);
  const run = async (...options: string[]): Promise<number | null> =>
    (await shared.run(['lock', 'job', ...LONG_LEASE, ...options, '--', 'true'])).status;
  assert.equal(await run('--if-available'), BUSY);
  assert.equal(await run('--wait', '0'), BUSY);
  assert.equal(await run('--wait', '200', '--conflict-exit-code', '9'), 9);
  assert.equal(await run('--permits', '2'), 0);
  const listed = JSON.parse((await shared.run(['locks', '--json'])).stdout) as Record<string, unknown[]>[];
  assert.deepEqual([listed[0]?.['name'], listed[0]?.['holders']?.length], ['job', 1]);
  assert.match((await shared.run(['locks'])).stdout, /^job\n {2}held by quorate-\S+ since \S+, one of 2, token \d+\n/);
  first.child.stdin?.end('go on\n');
  assert.equal((await first.ended).status, 0);
  assert.equal(await run('--if-available'), 0);
  assert.equal(await run('--wait', '0'), 0);
});

test('signals are forwarded, and the lock is released when the whole process group has exited', async () => {
  const code = `trap 'echo stops; sleep 0.3; echo stopped; exit 3' TERM; sleep 1000 & echo "child $!"; wait`;
  const first = lockShell(shared, code, ...LONG_LEASE);
  const [, child] = await first.until(/child (\d+)/);
  const second = lockShell(shared, 'echo second', ...LONG_LEASE);
  first.child.kill('SIGTERM');
  await second.until(/second/);
  assert.match(first.output, /stops\nstopped\n$/);
  assert.equal((await first.ended).status, 3);
  assert.equal(isAlive(child), false);
  // This part uses no shell, because a shell may miss SIGINT while it starts a child.
  const third = shared.start(['lock', 'job', ...LONG_LEASE, '--', 'cat']);
  await third.type('third', /third/);
  const waiting = lockShell(shared, 'true', ...LONG_LEASE);
  third.child.kill('SIGINT');
  assert.equal((await third.ended).status, 128 + 2);
  assert.equal((await waiting.ended).status, 0);
});

test(
  'killing quorate kills its command, and the next command gets the lock when the lease expires',
  { skip: unlessSoak },
  async () => {
    const first = lockShell(shared, 'sleep 1000 & echo "$$ $!"; wait');
    const [, ...pids] = await first.until(/(\d+) (\d+)/);
    const second = lockShell(shared, 'echo second');
    const killedMs = performance.now();
    first.child.kill('SIGKILL');
    await second.until(/second/);
    // The exit of quorate does not prove that its command is gone, so it must not expire the lease.
    assert.ok(performance.now() - killedMs > LEASE_MS_DEFAULT / 4);
    assert.deepEqual(
      pids.map((pid) => isAlive(pid)),
      [false, false],
    );
  },
);

for (const signal of ['SIGTERM', 'SIGKILL'] as const)
  test(
    `a child in the separate process group of timeout is stopped too: ${signal}`,
    { skip: unlessSoak || (process.platform !== 'linux' && 'only Linux lists a session') },
    async () => {
      const first = lockShell(shared, `timeout 30 sh -c 'echo "child $$"; exec sleep 30'; true`);
      const [, child] = await first.until(/child (\d+)/);
      first.child.kill(signal);
      await lockShell(shared, 'echo second').until(/second/);
      assert.equal(isAlive(child), false);
    },
  );

test('the port of one member is not used for the other members on its host', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const port = ['--port', String(await freePort())];
  machine.start(['node', '2', '--no-repl']);
  await machine.start(['node', '1', '--no-repl', ...port]).until(/\[quorum:yes\]/);
  const { status, stderr } = await lockShell(
    machine,
    'true',
    '--name',
    'n1@127.0.0.1',
    ...port,
    '--wait',
    '20000',
    ...LONG_LEASE,
  ).ended;
  assert.equal(status, 0, stderr);
});

test(
  '--release stops the command with SIGTERM and then SIGKILL before the next command starts',
  { skip: unlessSoak },
  async () => {
    const first = lockShell(shared, `trap 'echo asked' TERM; echo "child $$"; while :; do sleep 0.01; done`);
    const [, child] = await first.until(/child (\d+)/);
    const second = lockShell(shared, `kill -0 ${child} || echo alone`);
    const release = ['locks', '--release', 'job'];
    const once = await shared.run(release);
    assert.equal(once.status, EXIT_CODES.refused.code);
    assert.match(once.stderr, /--force/);
    const twice = await shared.run([...release, '--force']);
    assert.equal(twice.status, 0, twice.stderr);
    await second.until(/alone/);
    const { status, stdout, stderr } = await first.ended;
    assert.equal(status, 128 + 9);
    assert.match(stdout, /asked/);
    assert.match(stderr, /lock job was lost/);
    await second.ended;
    assert.equal((await shared.run([...release, '--force'])).status, EXIT_CODES.refused.code);
  },
);

test('singletons are listed separately from locks, and can be released', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--cluster-size', '1']);
  await node.type(`const visits = Paxtor.name('visits', (self) => Agent.startLink(() => 7, { self }));`, /^/);
  // The pattern is anchored because an address also contains a 7.
  await node.type('await Agent.get(visits, (count) => count)', /^7$/m);
  const locks = await machine.run(['locks', '--json']);
  assert.equal(locks.stdout, '[]\n', locks.stderr);
  const empty = await machine.run(['locks']);
  assert.deepEqual([empty.stdout, empty.stderr !== ''], ['', true], 'an empty list is reported on stderr');
  assert.match(
    (await machine.run(['singletons'])).stdout,
    /^visits\n {2}held by n1@127\.0\.0\.1 since \S+, token \d+\n$/,
  );
  assert.equal((await machine.run(['singletons', '--release', 'visits', '--force'])).status, 0);
  await node.type('String(await Paxtor.lookup(visits))', /undefined/);
  assert.equal((await machine.run(['singletons'])).stdout, '');
});

test('a string is not listed or released as the key that it looks like', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--cluster-size', '1']);
  const hold = 'new Promise((held) => withLock(key, () => new Promise(held)).catch(String))';
  await node.type(`(await Promise.all([42, '42', '7', 'true'].map((key) => ${hold}))).length`, /^4$/m);
  const names = async (): Promise<unknown> => (await machine.run(['locks'])).stdout.match(/^\S+/gm)?.toSorted();
  assert.deepEqual(await names(), ['"42"', '"7"', '"true"', '42']);
  for (const name of ['"42"', '7', 'true']) await machine.run(['locks', '--release', name, '--force']);
  assert.deepEqual(await names(), ['42']);
});

test('without a quorum the command gets SIGTERM and then SIGKILL', { skip: unlessSoak }, async (context) => {
  const { machine, node } = await startMachine(context);
  const first = lockShell(machine, `trap 'echo asked' TERM; echo begins; while :; do sleep 0.01; done`);
  await first.until(/begins/);
  node.child.kill('SIGSTOP');
  await first.until(/asked[^]*was lost/);
  node.child.kill('SIGCONT');
  assert.equal((await first.ended).status, 128 + 9);
});

test('a longer --lease lets the command survive a longer stall', { skip: unlessSoak }, async (context) => {
  const { machine, node } = await startMachine(context);
  const first = machine.start(['lock', 'job', '--lease', '20000', '--', 'cat']);
  await first.type('begins', /begins/);
  node.child.kill('SIGSTOP');
  await delay(1.5 * LEASE_MS_DEFAULT);
  node.child.kill('SIGCONT');
  assert.equal((await machine.run(['lock', 'job', '--if-available', '--', 'true'])).status, BUSY);
  first.child.stdin?.end('goes on\n');
  assert.deepEqual(await first.ended, { status: 0, stdout: 'begins\ngoes on\n', stderr: '' });
});

test('a lock command never becomes a voter, even if a vote is vacant', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const peers = ['--peers', 'n1@127.0.0.1,n2@127.0.0.1', '--cluster-size', '3'];
  const nodes = [1, 2].map((number) => machine.start(['node', String(number), '--no-repl', ...peers]));
  await Promise.all(nodes.map((node) => node.until(/\[quorum:yes\]/)));
  const holder = lockShell(machine, 'echo has it; read -r line', ...LONG_LEASE);
  await holder.until(/has it/);
  const status = JSON.parse((await machine.run(['status', '--json'])).stdout) as ClusterStatus;
  assert.deepEqual([status.members, status.nonVoters], [['n1@127.0.0.1', 'n2@127.0.0.1'], []]);
  const [, guest = ''] = /held by (\S+)/.exec((await machine.run(['locks'])).stdout) ?? [];
  assert.match(guest, /^quorate-/);
  const replaced = await machine.run(['replace', 'n2@127.0.0.1', guest, '--wait', '300']);
  assert.equal(replaced.status, EXIT_CODES.refused.code, replaced.stdout);
  assert.doesNotMatch(nodes.map((node) => node.output).join(), /quorate-/);
});

test('--wait is also the timeout for a quorum', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const start = (number: string): RunningCommand => machine.start(['node', number, '--no-repl']);
  // The first node serves as EPMD, so it must not be the one that is paused.
  const first = start('1');
  await first.until(/node_started/);
  const nodes = [first, start('2')];
  await Promise.all(nodes.map((node) => node.until(/\[quorum:yes\]/)));
  nodes[1]?.child.kill('SIGSTOP');
  const ask = (...options: string[]): RunningCommand =>
    lockShell(machine, 'true', '--name', 'n1@127.0.0.1', ...LONG_LEASE, ...options);
  const longWait = ask('--wait', '60000');
  assert.equal((await ask('--wait', '7000').ended).status, EXIT_CODES.unreachable.code);
  nodes[1]?.child.kill('SIGCONT');
  const { status, stderr } = await longWait.ended;
  assert.equal(status, 0, stderr);
});

test('--wait is also the timeout for the cluster to bootstrap', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  await machine.start(['node', '1', '--no-repl']).until(/node_started/);
  const longWait = lockShell(machine, 'true', ...LONG_LEASE, '--wait', '60000');
  assert.match((await lockShell(machine, 'true').ended).stderr, /no cluster yet/);
  machine.start(['node', '2', '--no-repl']);
  const { status, stderr } = await longWait.ended;
  assert.equal(status, 0, stderr);
});

test(
  'a command that has filled the pipe of its stderr is still killed in time',
  { skip: unlessSoak },
  async (context) => {
    const { machine } = await startMachine(context);
    const code = `trap "" TERM; yes >&2 & echo "child $$"; wait`;
    const lock = `'${process.execPath}' '${COMMAND}' lock job -- sh -c '${code}'`;
    const [, child] = await machine.startShell(`{ ${lock} 2>&1 >&3 | sleep 1000; } 3>&1`).until(/child (\d+)/);
    await machine.run(['locks', '--release', 'job', '--force']);
    assert.equal(isAlive(child), false);
  },
);

test('a lock that is taken away is kept for the lease duration of its holder', { skip: unlessSoak }, async () => {
  await lockShell(shared, 'echo has it; sleep 1000', '--lease', '4000').until(/has it/);
  const sinceMs = performance.now();
  assert.match((await shared.run(['locks', '--release', 'job', '--force'])).stderr, /Holding job for 4 s/);
  assert.ok(performance.now() - sinceMs > 4000);
});

test('a lock that is taken away stays blocked if the releasing command is killed', { skip: unlessSoak }, async () => {
  await lockShell(shared, 'echo has it; sleep 1000', '--lease', '10000').until(/has it/);
  const sinceMs = performance.now();
  const release = shared.start(['locks', '--release', 'job', '--force']);
  await release.until(/Holding job/);
  release.kill('SIGKILL');
  assert.equal((await lockShell(shared, 'true', ...LONG_LEASE, '--wait', '60000').ended).status, 0);
  assert.ok(performance.now() - sinceMs > 10_000);
});

test('--release reports when the lock is taken away from it in turn', { skip: unlessSoak }, async (context) => {
  const { machine } = await startMachine(context);
  await lockShell(machine, 'echo has it; sleep 1000', '--lease', '30000').until(/has it/);
  const release = (): RunningCommand => machine.start(['locks', '--release', 'job', '--force']);
  const first = release();
  await first.until(/Holding job/);
  release();
  await first.until(/Lost job early/);
});

test("an empty QUORATE_DATA_DIR directory does not fall back to the user's cluster", async () => {
  const line = `QUORATE_DATA_DIR='${shared.directory}/typo' '${process.execPath}' '${COMMAND}' lock job -- true`;
  assert.equal((await shared.startShell(line).ended).status, EXIT_CODES.unreachable.code);
});

test('--port applies only to the node that listens there', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const port = ['--port', String(await freePort())];
  machine.start(['node', '1', '--no-repl', ...port]);
  await machine.start(['node', '2', '--no-repl']).until(/node_ready/);
  const { status, stderr } = await machine.run(['lock', 'job', ...port, ...LONG_LEASE, '--', 'true']);
  assert.equal(status, 0, stderr);
});
