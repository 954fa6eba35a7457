/** `quorate lock`: a program runs while its lock is held, and never longer. */
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { test } from 'node:test';
import type { ClusterStatus } from '../../../kv/index.ts';
import { EXIT_CODES } from '../../../kv/cli/exit-codes.ts';
import { TAKEOVER_MS } from '../../../kv/cli/guest.ts';
import { COMMAND } from '../../kit/package.ts';
import { freePort } from '../../kit/ports.ts';
import { isAlive, WHOLE_FILE, type Owner } from '../../kit/programs.ts';
import { unlessSoak } from '../../kit/soak.ts';
import { Machine, type RunningCommand } from './command.ts';

/** For what is not about losing the lock, which a busy machine may bring about. */
const PATIENT = ['--takeover', '20000'] as const;
const BUSY = EXIT_CODES.notFree.code;

/** A machine with a cluster of one. */
async function startMachine(context: Owner): Promise<{ machine: Machine; node: RunningCommand }> {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--no-repl', '--cluster-size', '1']);
  await node.until(/\[quorum:yes\]/);
  return { machine, node };
}

/** For tests after which it is as before. */
const { machine: shared } = await startMachine(WHOLE_FILE);

const lockShell = (machine: Machine, code: string, ...options: string[]): RunningCommand =>
  machine.start(['lock', 'job', ...options, '--', 'sh', '-c', code]);

/**
 * `quorate lock` tells its watchdog about the command just after the command has started, and a kill in between is a
 * known issue (docs/guarantees.md). Running another command takes far longer than that step.
 */
const untilGuarded = (): Promise<unknown> => shared.run(['locks']);

test('the command has the streams and the token, and its exit code is ours', async () => {
  const run = (args: readonly string[], input = ''): ReturnType<Machine['run']> =>
    shared.run(['lock', 'job', ...PATIENT, '--', ...args], input);
  const echo = await run(['sh', '-c', 'cat; echo "$QUORATE_LOCK_TOKEN"; echo bad >&2; exit 7'], 'in\n');
  assert.equal(echo.status, 7);
  assert.match(echo.stdout, /^in\n[\da-f]{42}\n$/);
  assert.equal(echo.stderr, 'bad\n');
  assert.equal((await run(['sh', '-c', 'kill -KILL $$'])).status, 128 + 9);
  assert.equal((await run(['there-is-no-such-program'])).status, 127);
  assert.equal((await run([shared.folder])).status, 126);
  assert.equal((await run([`${process.execPath}/x`])).status, 126);
});

test('a lock that is not free: at once, in time, together, and who holds it', async () => {
  const first = lockShell(shared, 'echo has it; read -r line', '--permits', '2', ...PATIENT);
  await first.until(/has it/);
  const run = async (...options: string[]): Promise<number | null> =>
    (await shared.run(['lock', 'job', ...PATIENT, ...options, '--', 'true'])).status;
  assert.equal(await run('--if-available'), BUSY);
  assert.equal(await run('--wait', '0'), BUSY);
  assert.equal(await run('--wait', '200', '--conflict-exit-code', '9'), 9);
  assert.equal(await run('--permits', '2'), 0);
  const listed = JSON.parse((await shared.run(['locks', '--json'])).stdout) as Record<string, unknown[]>[];
  assert.deepEqual([listed[0]?.['name'], listed[0]?.['holders']?.length], ['job', 1]);
  assert.match(
    (await shared.run(['locks'])).stdout,
    /^job\n {2}held by quorate-\S+ since \S+, one of 2, token [\da-f]{42}\n/,
  );
  first.child.stdin?.end('go on\n');
  assert.equal((await first.ended).status, 0);
  assert.equal(await run('--if-available'), 0);
  assert.equal(await run('--wait', '0'), 0);
});

test('signals are passed on, and the lock is free when all of the command has ended', async () => {
  const code = `trap 'echo stops; sleep 0.3; echo stopped; exit 3' TERM; sleep 1000 & echo "child $!"; wait`;
  const first = lockShell(shared, code, ...PATIENT);
  const [, child] = await first.until(/child (\d+)/);
  const second = lockShell(shared, 'echo second', ...PATIENT);
  first.child.kill('SIGTERM');
  await second.until(/second/);
  assert.match(first.output, /stops\nstopped\n$/);
  assert.equal((await first.ended).status, 3);
  assert.equal(isAlive(child), false);
  // a shell that is about to start something may overhear it
  const third = shared.start(['lock', 'job', ...PATIENT, '--', 'cat']);
  await third.type('third', /third/);
  const waiting = lockShell(shared, 'true', ...PATIENT);
  third.child.kill('SIGINT');
  assert.equal((await third.ended).status, 128 + 2);
  assert.equal((await waiting.ended).status, 0);
});

test('when quorate is killed its command is, too, and the next one gets the lock', async () => {
  const first = lockShell(shared, 'sleep 1000 & echo "$$ $!"; wait');
  const [, ...pids] = await first.until(/(\d+) (\d+)/);
  const second = lockShell(shared, 'echo second');
  await untilGuarded();
  first.child.kill('SIGKILL');
  await second.until(/second/);
  assert.deepEqual(
    pids.map((pid) => isAlive(pid)),
    [false, false],
  );
});

for (const signal of ['SIGTERM', 'SIGKILL'] as const)
  test(
    `what runs under timeout has a group of its own, and ends too: ${signal}`,
    { skip: process.platform !== 'linux' && 'only Linux lists a session' },
    async () => {
      const first = lockShell(shared, `timeout 30 sh -c 'echo "child $$"; exec sleep 30'; true`);
      const [, child] = await first.until(/child (\d+)/);
      await untilGuarded();
      first.child.kill(signal);
      await lockShell(shared, 'echo second').until(/second/);
      assert.equal(isAlive(child), false);
    },
  );

test('the port of one member is not taken for that of the others on its host', async (context) => {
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
    ...PATIENT,
  ).ended;
  assert.equal(status, 0, stderr);
});

test('a lock that is taken away: the command is asked to stop, then killed, and only then the next one begins', async () => {
  const first = lockShell(shared, `trap 'echo asked' TERM; echo "child $$"; while :; do sleep 0.01; done`);
  const [, child] = await first.until(/child (\d+)/);
  const second = lockShell(shared, `kill -0 ${child} || echo alone`);
  const release = ['locks', '--release', 'job'];
  const once = await shared.run(release);
  assert.equal(once.status, EXIT_CODES.refused.code);
  assert.match(once.stderr, /has job, and what it does may be cut short: add --force/);
  const twice = await shared.run([...release, '--force']);
  assert.equal(twice.status, 0, twice.stderr);
  await second.until(/alone/);
  const { status, stdout, stderr } = await first.ended;
  assert.equal(status, 128 + 9);
  assert.match(stdout, /asked/);
  assert.match(stderr, /was lost: it was taken away/);
  assert.match((await shared.run([...release, '--force'])).stderr, /nobody has job/);
});

test('singletons are listed apart from locks, and released as these are', async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--cluster-size', '1']);
  await node.type(`const visits = Paxtor.name('visits', (self) => Agent.startLink(() => 7, { self }));`, /^/);
  // an address has a 7, too
  await node.type('await Agent.get(visits, (count) => count)', /^7$/m);
  const locks = await machine.run(['locks', '--json']);
  assert.equal(locks.stdout, '[]\n', locks.stderr);
  assert.match(
    (await machine.run(['singletons'])).stdout,
    /^visits\n {2}held by n1@127\.0\.0\.1 since \S+, token [\da-f]{42}\n$/,
  );
  assert.equal((await machine.run(['singletons', '--release', 'visits', '--force'])).status, 0);
  await node.until(/the singleton "visits" was taken away/);
  await node.type('String(await Paxtor.lookup(visits))', /undefined/);
  assert.equal((await machine.run(['singletons'])).stdout, '');
});

test('a string is not listed or released as the key that it looks like', async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--cluster-size', '1']);
  const hold = 'new Promise((held) => withLock(key, () => new Promise(held)).catch(String))';
  await node.type(`(await Promise.all([42, '42', '7', 'true'].map((key) => ${hold}))).length`, /^4$/m);
  const names = async (): Promise<unknown> => (await machine.run(['locks'])).stdout.match(/^\S+/gm)?.toSorted();
  assert.deepEqual(await names(), ['"42"', '"7"', '"true"', '42']);
  for (const name of ['"42"', '7', 'true']) await machine.run(['locks', '--release', name, '--force']);
  assert.deepEqual(await names(), ['42']);
});

test('without a quorum the command is ended by the clock of its own machine', async (context) => {
  const { machine, node } = await startMachine(context);
  const first = lockShell(machine, `trap '' TERM; echo begins; while :; do sleep 0.01; done`);
  await first.until(/begins/);
  node.child.kill('SIGSTOP');
  await first.until(/no quorum has heard this node for too long/);
  node.child.kill('SIGCONT');
  assert.equal((await first.ended).status, 128 + 9);
});

test('a command bears as long a silence as others are told to wait', { skip: unlessSoak }, async (context) => {
  const { machine, node } = await startMachine(context);
  const first = machine.start(['lock', 'job', '--takeover', '20000', '--', 'cat']);
  await first.type('begins', /begins/);
  node.child.kill('SIGSTOP');
  await delay(2 * TAKEOVER_MS);
  node.child.kill('SIGCONT');
  assert.equal((await machine.run(['lock', 'job', '--if-available', '--', 'true'])).status, BUSY);
  first.child.stdin?.end('goes on\n');
  assert.deepEqual(await first.ended, { status: 0, stdout: 'begins\ngoes on\n', stderr: '' });
});

test('a lock command never becomes a voter, even if a vote is vacant', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const founders = ['--founders', 'n1@127.0.0.1,n2@127.0.0.1', '--cluster-size', '3'];
  const nodes = [1, 2].map((number) => machine.start(['node', String(number), '--no-repl', ...founders]));
  await Promise.all(nodes.map((node) => node.until(/\[quorum:yes\]/)));
  const holder = lockShell(machine, 'echo has it; read -r line', ...PATIENT);
  await holder.until(/has it/);
  const status = JSON.parse((await machine.run(['status', '--json'])).stdout) as ClusterStatus;
  assert.deepEqual([status.members, status.nonVoters], [['n1@127.0.0.1', 'n2@127.0.0.1'], []]);
  const [, guest = ''] = /held by (\S+)/.exec((await machine.run(['locks'])).stdout) ?? [];
  assert.match(guest, /^quorate-/);
  const replaced = await machine.run(['replace', 'n2@127.0.0.1', guest, '--wait', '300']);
  assert.equal(replaced.status, EXIT_CODES.refused.code, replaced.stdout);
  assert.doesNotMatch(nodes.map((node) => node.output).join(), /quorate-/);
});

test('--wait is also the time for a quorum', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const start = (number: string): RunningCommand => machine.start(['node', number, '--no-repl']);
  // the first serves as EPMD, which has to go on
  const first = start('1');
  await first.until(/node_started/);
  const nodes = [first, start('2')];
  await Promise.all(nodes.map((node) => node.until(/\[quorum:yes\]/)));
  nodes[1]?.child.kill('SIGSTOP');
  const ask = (...options: string[]): RunningCommand =>
    lockShell(machine, 'true', '--name', 'n1@127.0.0.1', ...PATIENT, ...options);
  const patient = ask('--wait', '60000');
  assert.equal((await ask('--wait', '7000').ended).status, EXIT_CODES.unreachable.code);
  nodes[1]?.child.kill('SIGCONT');
  const { status, stderr } = await patient.ended;
  assert.equal(status, 0, stderr);
});

test('and for a cluster that is not bootstrapped yet', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  await machine.start(['node', '1', '--no-repl']).until(/node_started/);
  const patient = lockShell(machine, 'true', ...PATIENT, '--wait', '60000');
  assert.match((await lockShell(machine, 'true').ended).stderr, /no cluster yet/);
  machine.start(['node', '2', '--no-repl']);
  const { status, stderr } = await patient.ended;
  assert.equal(status, 0, stderr);
});

test('a command that has filled the pipe of its errors is killed in time all the same', async (context) => {
  const { machine } = await startMachine(context);
  const code = `trap "" TERM; yes >&2 & echo "child $$"; wait`;
  const lock = `'${process.execPath}' '${COMMAND}' lock job -- sh -c '${code}'`;
  const [, child] = await machine.startShell(`{ ${lock} 2>&1 >&3 | sleep 1000; } 3>&1`).until(/child (\d+)/);
  await machine.run(['locks', '--release', 'job', '--force']);
  assert.equal(isAlive(child), false);
});

test('a lock that is taken away is kept for as long as its holder may work without hearing of it', async () => {
  await lockShell(shared, 'echo has it; sleep 1000', '--takeover', '4000').until(/has it/);
  const sinceMs = performance.now();
  assert.match((await shared.run(['locks', '--release', 'job', '--force'])).stderr, /keeping job for 4 s/);
  assert.ok(performance.now() - sinceMs > 4000);
});

test('that time holds when the command that takes it away is killed', async () => {
  await lockShell(shared, 'echo has it; sleep 1000', '--takeover', '10000').until(/has it/);
  const sinceMs = performance.now();
  const release = shared.start(['locks', '--release', 'job', '--force']);
  await release.until(/keeping job/);
  release.kill('SIGKILL');
  assert.equal((await lockShell(shared, 'true', ...PATIENT, '--wait', '60000').ended).status, 0);
  assert.ok(performance.now() - sinceMs > 10_000);
});

test('and when it is robbed itself it says so', async (context) => {
  const { machine } = await startMachine(context);
  await lockShell(machine, 'echo has it; sleep 1000', '--takeover', '30000').until(/has it/);
  const release = (): RunningCommand => machine.start(['locks', '--release', 'job', '--force']);
  const first = release();
  await first.until(/keeping job/);
  release();
  await first.until(/job could not be kept/);
});

test("a variable that names an empty folder does not lead to the user's cluster", async () => {
  const line = `QUORATE_DATA_DIR='${shared.folder}/typo' '${process.execPath}' '${COMMAND}' lock job -- true`;
  assert.equal((await shared.startShell(line).ended).status, EXIT_CODES.unreachable.code);
});

test('--port is of the node that answers there, and not of all in the folder', async (context) => {
  const machine = await Machine.create(context);
  const port = ['--port', String(await freePort())];
  machine.start(['node', '1', '--no-repl', ...port]);
  await machine.start(['node', '2', '--no-repl']).until(/node_ready/);
  const { status, stderr } = await machine.run(['lock', 'job', ...port, ...PATIENT, '--', 'true']);
  assert.equal(status, 0, stderr);
});
