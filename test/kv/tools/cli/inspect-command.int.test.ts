/** `tree()`, `ps()` and `info(pid)` in the REPL of a node that runs as an OS process. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Machine } from './machine.ts';

test('tree(), ps() and info(pid) answer in the REPL of a node', async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--repl', '--cluster-size', '1']);
  await node.until(/n1@127\.0\.0\.1> /);
  await node.type('await tree()', /├─ PaxosKV: BucketSupervisor PaxosKV #Pid<[^>]*>\n│ {2}├─ learner: LearnerServer/);

  await node.type(
    'keeper = spawn(async (own) => { own.register("keeper"); await own.receive((m) => m === "go"); }); 0',
    /\n?0\n/,
  );
  await node.type('send(keeper, "one"); send(keeper, "two"); 0', /\n?0\n/);
  const [, pid = ''] = await node.type(
    'await ps()',
    /(#Pid<n1@127\.0\.0\.1[^>]*>) +keeper +\S+ +process +\d+ +2 +waiting/,
  );
  const [text] = await node.type('await info(keeper)', /\{[^]*thread: \d+[^]*?\}/);
  assert.ok(text.includes(`pid: ${pid}`), text);
  assert.match(text, /registeredName: keeper,/);
  assert.match(text, /messages: \[ 'one', 'two' \]/);
  await node.type('await info("missing")', /BadArgumentError: .*missing/);
  node.child.kill('SIGTERM');
  await node.ended;
});
