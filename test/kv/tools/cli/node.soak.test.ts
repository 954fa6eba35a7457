/** `quorate node`, with code that is passed by `--eval`, piped in, or typed into the REPL. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Machine } from './machine.ts';

test('code that is piped in is run, its result printed, and the node stops', async (context) => {
  const machine = await Machine.create(context);
  const first = machine.start(['node', '1', '--no-repl']);
  await first.until(/node_started/);
  const { status, stdout } = await machine.run(['node', '2'], 'await put("apple", 1)\n');
  assert.deepEqual([status, stdout], [0, '{ ok: true, value: 1 }\n']);
});

test('without a quorum, code runs after --wait has elapsed and gets no_quorum', async (context) => {
  const machine = await Machine.create(context);
  const { status, stdout } = await machine.run(['node', '1', '--wait', '50', '--eval', 'await put("apple", 1)']);
  assert.equal(status, 0);
  assert.match(stdout, /ok: false,\s+error: 'no_quorum',\s+outcome: 'not-applied'/);
});

test('code that throws gives exit code 1 and prints the error to stderr', async (context) => {
  const machine = await Machine.create(context);
  const given = await machine.run(['node', '1', '--wait', '0', '--eval', 'throw new Error("on purpose")']);
  assert.deepEqual([given.status, given.stdout], [1, '']);
  assert.match(given.stderr, /Error: on purpose/);
  const piped = await machine.run(['node', '1', '--wait', '0'], 'nothing.there\n"goes on"\n');
  assert.deepEqual([piped.status, piped.stdout], [1, "'goes on'\n"]);
});

test('three nodes in three terminals form a cluster and read the puts of one another', async (context) => {
  const machine = await Machine.create(context);
  const nodes = [1, 2, 3].map((number) => machine.start(['node', String(number), '--repl']));
  const [n1, n2, n3] = nodes as [(typeof nodes)[0], (typeof nodes)[0], (typeof nodes)[0]];
  await Promise.all(nodes.map((node) => node.until(/\[quorum:yes\] \[cluster:3\/3\]/)));
  await n1.until(/n1@127\.0\.0\.1> /);
  // Each node learns separately that the bucket of the new cluster is available.
  await Promise.all(nodes.map((node) => node.type('await waitForBucket(); "up"', /'up'/)));
  await n1.type('await put("apple", "red")', /\{ ok: true, value: 'red' \}/);
  await n2.type('await put("apple", "green")', /\{ ok: true, value: 'red' \}/);
  await n3.type('await get("apple")', /\{ ok: true, value: 'red' \}/);
  await n3.type('await keys()', /\[ 'apple' \]/);

  await n1.type('register("shell", self().pid); 0', /\n?0\n/);
  await n2.type('send(tuple(atom("shell"), atom("n1@127.0.0.1")), "hello from n2"); 0', /\n?0\n/);
  await n1.type('await receive()', /'hello from n2'/);

  n3.child.kill('SIGKILL');
  await n1.until(/\[quorum:yes\] \[cluster:2\/3\](?![^]*3\/3)/);
  await n1.type('await get("apple")', /\{ ok: true, value: 'red' \}/);
  n2.child.stdin?.write('.exit\n');
  assert.equal((await n2.ended).status, 0);
  await n1.until(/\[quorum:no\] \[cluster:1\/3\](?![^]*2\/3)/);
  await n1.type('await put("late", 1)', /no_quorum/);
  n1.child.kill('SIGINT');
  await n1.ended;
});

test('npm start -- node runs a node, which exits when npm is stopped', async (context) => {
  const machine = await Machine.create(context);
  const npm = machine.startByNpm(['node', '1', '--repl']);
  await npm.until(/n1@127\.0\.0\.1> /);
  const [, pid] = await npm.type('`pid ${process.pid}`', /'pid (\d+)'/);
  npm.child.kill('SIGTERM');
  await npm.ended;
  assert.throws(() => process.kill(Number(pid), 0), /ESRCH/);
});

test('node _ takes the next free number', async (context) => {
  const machine = await Machine.create(context);
  for (const number of [1, 2]) {
    const node = machine.start(['node', '_', '--no-repl']);
    await node.until(new RegExp(`node_started: n${number}@`));
  }
  const { stdout } = await machine.run(['node', '_', '--eval', 'self().node']);
  assert.equal(stdout, "'n3@127.0.0.1'\n");
});

test('the shell process is replaced after a link has terminated it', async (context) => {
  const machine = await Machine.create(context);
  const code = [
    'before = self().pid; spawnLink(() => { throw new Error("boom"); }); 0',
    'self().pid !== before',
    'isAlive(before)',
  ];
  const { stdout } = await machine.run(['node', '1', '--wait', '0'], `${code.join('\n')}\n`);
  assert.equal(stdout, '0\ntrue\nfalse\n');
});

test('values and errors are printed with terminal control characters escaped', async (context) => {
  const machine = await Machine.create(context);
  const text = `decodeURI('${encodeURI('a\u001B[2J\u001B[30m\u009B\u202E')}')`;
  for (const flags of [[], ['--json']]) {
    const { stdout, stderr } = await machine.run(
      ['node', '1', '--wait', '0', ...flags],
      `${text}\nthrow new Error(${text})\n`,
    );
    assert.equal((stdout + stderr).match(/u202e/g)?.length, 2);
    assert.doesNotMatch(stdout + stderr, /(?!\n)[\p{Cc}\u202E]/u);
  }
});

test('with --json every event and every result is a line of JSON', async (context) => {
  const machine = await Machine.create(context);
  const { stdout } = await machine.run(['node', '1', '--json', '--wait', '0'], '1 + 1\nthrow 1\n');
  const lines = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { event: string; kind?: string; text?: string });
  assert.ok(lines.some(({ event }) => event === 'started'));
  const replies = lines.filter(({ event }) => event === 'reply').map(({ kind, text }) => [kind, text]);
  assert.deepEqual(replies, [
    ['value', '2'],
    ['error', 'Uncaught 1'],
  ]);
});

test('a node logs node_ready only when it votes', async (context) => {
  const machine = await Machine.create(context);
  const alone = await machine.run(['node', '1', '--wait', '500', '--eval', '1']);
  assert.match(alone.stderr, /node_started/);
  assert.doesNotMatch(alone.stderr, /node_ready/);
  const nodes = ['1', '2'].map((number) => machine.start(['node', number, '--no-repl']));
  await Promise.all(nodes.map((node) => node.until(/node_ready/)));
});
