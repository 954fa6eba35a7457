/** The commands that act on a running cluster: `status`, `resize`, `replace` and `force-reset`. */
import assert from 'node:assert/strict';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { startQuorate, type ClusterStatus, type Quorate } from '../../../../kv/index.ts';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import { COMMAND } from '../../../kit/package.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { until } from '../../../kit/wait.ts';
import { Machine, type RunningCommand } from './machine.ts';

const SETTLED_MS = 120_000;
const SHRINK_WAITS = /one of its members stops/;

async function statusOf(machine: Machine, number: number): Promise<ClusterStatus> {
  const { status, stdout, stderr } = await machine.run(['status', '--json', '--name', `n${number}@127.0.0.1`]);
  assert.equal(status, 0, stderr);
  return JSON.parse(stdout) as ClusterStatus;
}

async function untilStatus(
  machine: Machine,
  number: number,
  isExpected: (status: ClusterStatus) => boolean,
): Promise<ClusterStatus> {
  const deadline = performance.now() + SETTLED_MS;
  for (;;) {
    const status = await statusOf(machine, number);
    if (isExpected(status)) return status;
    assert.ok(performance.now() < deadline, JSON.stringify(status));
  }
}

async function startThree(machine: Machine): Promise<RunningCommand[]> {
  const nodes = [1, 2, 3].map((number) => machine.start(['node', String(number), '--no-repl']));
  await Promise.all(nodes.map((node) => node.until(/\[quorum:yes\] \[cluster:3\/3\]/)));
  return nodes;
}

test('status prints members, epoch and conditions as text and as JSON, and resize changes the cluster size', async (context) => {
  const machine = await Machine.create(context);
  const nodes = await startThree(machine);
  const status = await untilStatus(machine, 1, ({ waits }) => waits.length === 0);
  assert.equal(status.hasQuorum, true);
  assert.deepEqual(
    status.configuration?.members.map(({ name, state }) => `${name} ${state}`).sort(),
    [1, 2, 3].map((n) => `n${n}@127.0.0.1 voting`),
  );
  assert.equal(status.buckets.find(({ bucket }) => bucket === 'PaxosKV')?.hasQuorum, true);
  const text = await machine.run(['status']);
  assert.match(text.stdout, /^\[quorum:yes\] \[cluster:3\/3\] seen by n1@127\.0\.0\.1\ncluster \w+: epoch/);
  assert.match(text.stdout, /healthy\n$/);
  const mixedUp = ['replace', 'n4@127.0.0.1', 'n3@127.0.0.1'];
  assert.match((await machine.run(mixedUp)).stderr, /quorate replace n3@\S+ n4@/);
  nodes[2]?.child.kill('SIGTERM');
  await nodes[2]?.ended;
  assert.equal((await machine.run([...mixedUp, '--wait', '1000'])).status, EXIT_CODES.refused.code);
  const resized = await machine.run(['resize', '2', '--json', '--name', 'n2@127.0.0.1']);
  assert.equal(resized.status, 0, resized.stderr);
  assert.equal((JSON.parse(resized.stdout) as ClusterStatus).clusterSize, 2);
  const refused = await machine.run(['resize', '5', '--wait', '2000']);
  assert.equal(refused.status, EXIT_CODES.refused.code);
  assert.match(refused.stderr, /Start /);
});

test(
  'resize prints what it waits for, and withdraws its request when it is interrupted',
  { skip: unlessSoak },
  async (context) => {
    const machine = await Machine.create(context);
    await startThree(machine);
    const resize = machine.start(['resize', '2', '--wait', '600000']);
    await resize.until(SHRINK_WAITS);
    resize.child.kill('SIGINT');
    assert.equal((await untilStatus(machine, 1, ({ waits }) => waits.length === 0)).clusterSize, 3);
  },
);

test(
  'resize continues on another member when the member that it contacted stops',
  { skip: unlessSoak },
  async (context) => {
    const machine = await Machine.create(context);
    const [asked] = await startThree(machine);
    const resize = machine.start(['resize', '2', '--json', '--name', 'n1@127.0.0.1']);
    await resize.until(SHRINK_WAITS);
    asked?.child.kill('SIGTERM');
    const { status, stdout, stderr } = await resize.ended;
    assert.equal(status, 0, stderr);
    assert.deepEqual((JSON.parse(stdout) as ClusterStatus).members.toSorted(), ['n2@127.0.0.1', 'n3@127.0.0.1']);
  },
);

test(
  'after two of three members are lost, status reports no_quorum and force-reset recovers the keys of the third',
  { skip: unlessSoak },
  async (context) => {
    const machine = await Machine.create(context);
    const nodes = await startThree(machine);
    await untilStatus(machine, 1, ({ waits }) => waits.length === 0);
    const put = await machine.run(['node', '9', '--peers', 'n1@127.0.0.1', '--eval', 'await put("apple", "kept")']);
    assert.match(put.stdout, /kept/, put.stderr);
    for (const node of nodes.slice(1)) {
      node.child.kill('SIGKILL');
      await node.ended;
    }
    const stuck = await untilStatus(machine, 1, ({ hasQuorum }) => !hasQuorum);
    assert.equal(stuck.conditions[0]?.code, 'no_quorum');
    const force = (cluster: string): ReturnType<Machine['run']> =>
      machine.run(['force-reset', '--name', 'n1@127.0.0.1', '--members', 'n1@127.0.0.1', '--cluster', cluster]);
    const wrong = await force('another');
    assert.equal(wrong.status, EXIT_CODES.refused.code);
    assert.match(wrong.stderr, /another/);
    const forced = await force(stuck.cluster ?? '');
    assert.equal(forced.status, 0, forced.stderr);
    assert.match(forced.stdout, /reset in epoch.*quorate resize/s);
    const after = await untilStatus(machine, 1, ({ waits }) => waits.length === 0);
    assert.deepEqual(
      [after.hasQuorum, after.clusterSize, after.configuration?.resetEpoch],
      [true, 1, after.configuration?.epoch],
    );
    const got = await machine.run(['node', '9', '--peers', 'n1@127.0.0.1', '--eval', 'await get("apple")']);
    assert.match(got.stdout, /kept/, got.stderr);
  },
);

test('status fails with a specific exit code if no node runs, or if the cookie is missing or wrong', async (context) => {
  const machine = await Machine.create(context);
  const noNode = await machine.run(['status']);
  assert.equal(noNode.status, EXIT_CODES.unreachable.code);
  assert.match(noNode.stderr, /No running node answers/);
  const noCookie = await machine.run(['status', '--name', 'n1@127.0.0.1']);
  assert.equal(noCookie.status, EXIT_CODES.state.code);
  assert.match(noCookie.stderr, /n1@127\.0\.0\.1.*QUORATE_COOKIE.*--cookie-file/);
  const node = machine.start(['node', '1', '--no-repl']);
  await node.until(/node_started/);
  const stranger = await machine.run(['status', '--cookie', 'another']);
  assert.equal(stranger.status, EXIT_CODES.wrongCookie.code);
  const gone = await machine.run(['status', '--name', 'n5@127.0.0.1']);
  assert.equal(gone.status, EXIT_CODES.unreachable.code);
});

test('status finds an application through --data-dir or through environment variables', async (context) => {
  const machine = await Machine.create(context);
  const dataDir = join(machine.directory, 'apps', 'one');
  const options = { name: 'app@127.0.0.1', cookie: 'secret', clusterSize: 1, epmd: { port: machine.epmdPort } };
  const quorate = await startQuorate({ ...options, dataDir, threads: 0, logger: false });
  const command = `'${process.execPath}' '${COMMAND}' status`;
  const lines = [
    `${command} --data-dir '${dataDir}'`,
    `${command} --data-dir '${dirname(dataDir)}'`,
    `QUORATE_DATA_DIR='${dataDir}' ${command}`,
    `QUORATE_NAME=app@127.0.0.1 ${command}`,
  ];
  const asked = lines.map((line) => machine.startShell(`QUORATE_COOKIE=secret ${line}`).ended);
  for (const { stdout, stderr } of await Promise.all(asked).finally(() => quorate.stop()))
    assert.match(stdout, /seen by app@127\.0\.0\.1/, stderr);
});

test('status distinguishes a paused node from a node that is not running', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  // The first node serves as EPMD, so it must not be paused.
  await machine.start(['node', '2', '--no-repl']).until(/quorum:no/);
  const node = machine.start(['node', '1', '--no-repl']);
  await node.until(/quorum:/);
  node.kill('SIGSTOP');
  assert.match((await machine.run(['status', '--name', 'n1@127.0.0.1'])).stderr, /paused/);
});

test('status reports a broken connection between two other members once', async (context) => {
  const machine = await Machine.create(context);
  const common = { cookie: 'secret', epmd: { port: machine.epmdPort }, threads: 0, logger: false } as const;
  const start = (n: number): Promise<Quorate> =>
    startQuorate({ ...common, name: `n${n}@127.0.0.1`, dataDir: null, bootstrap: 'new' });
  const nodes = [await start(1), await start(2), await start(3)] as const;
  context.after(() => Promise.all(nodes.map((node) => node.stop())));
  const ask = ['status', '--name', 'n3@127.0.0.1', '--cookie', 'secret'];
  const prints = (end: RegExp) => async (): Promise<boolean> => end.test((await machine.run(ask)).stdout);
  await until(prints(/healthy\n$/), undefined, SETTLED_MS);
  await nodes[0].node.setCookie('n2@127.0.0.1', 'another');
  await nodes[0].node.disconnect('n2@127.0.0.1');
  const cut = /runs on .*\nwarning: n\d\S* is not connected to n\d.*\n$/;
  await until(prints(cut), undefined, SETTLED_MS);
});

test(
  'a paused member does not prevent status from printing the view of another member',
  { skip: unlessSoak },
  async (context) => {
    const machine = await Machine.create(context);
    // The first node serves as EPMD, so it must not be paused.
    await machine.start(['node', '1', '--no-repl']).until(/quorum:no/);
    const others = [2, 3].map((number) => machine.start(['node', String(number), '--no-repl']));
    await untilStatus(machine, 1, ({ connected, waits }) => connected === 3 && waits.length === 0);
    others[1]?.kill('SIGSTOP');
    const { status, stdout, stderr } = await machine.run(['status', '--name', 'n1@127.0.0.1']);
    assert.equal(status, 0, stderr);
    assert.match(stdout, /^\[quorum:yes\] .* seen by n1@/);
  },
);
