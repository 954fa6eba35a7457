/** An operator's changes: discarding a message wherever it is, also without a host, and replacing a state. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HEADS } from '../../../kv/actors/storage/row-keys.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { Actor, actors } from '../../../kv/index.ts';
import { inspectActor } from '../../../kv/tools/admin/actors.ts';
import { repairActor, replacement } from '../../../kv/tools/admin/repairs.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { never, sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, itemsOf, Journal, labels, onOneNode, recordRun, runs, TYPE } from './kit.ts';

const ADDRESS = { type: TYPE, key: 'a' };

class Stuck extends Journal {
  async hang(item: string): Promise<void> {
    this.note(item);
    await never();
  }

  async mail(item: string): Promise<void> {
    recordRun(item, this.callId);
    this.signal.addEventListener('abort', () => recordRun(`${item} aborted`, ''));
    await never();
  }
}

/** Discards the message whose first argument is the item, as the command and the dashboard do. */
async function discard(item: string): Promise<void> {
  const { inbox } = await inspectActor(currentScheduler(), ADDRESS);
  const id = inbox.find(({ args }) => (args as unknown[])[0] === item)?.id ?? assert.fail(`${item} is not listed.`);
  const repair = (): Promise<boolean> => repairActor(currentScheduler(), ADDRESS, { kind: 'discard', id, by: 'test' });
  assert.deepEqual([await repair(), await repair()], [true, false], item);
}

test('a waiting, a delayed and a retrying message can be discarded, and the others keep their order', () =>
  onOneNode(Stuck, { retryMs: 60_000 }, async (subjects) => {
    await subjects.send('a').noteAfterFailures('retrying', 1);
    for (const item of ['first', 'waiting', 'second']) await subjects.send('a').note(item);
    for (const item of ['delayed', 'third']) await subjects.send('a', { delayMs: 1000 }).note(item);
    for (const item of ['waiting', 'delayed', 'retrying']) await discard(item);
    await sleep(1500);
    assert.deepEqual([await itemsOf(), await countByLetter()], [['first', 'second', 'third'], { [HEADS]: 1 }]);
  }));

for (const attemptsMax of [1, 10])
  test(`a message that hangs can be discarded and is rolled back, with attemptsMax ${attemptsMax}`, () =>
    onOneNode(Stuck, { attemptsMax }, async (subjects) => {
      await Promise.all([subjects.send('a').hang('hangs'), subjects.send('a').note('later')]);
      await sleep(100);
      await discard('hangs');
      await sleep(100);
      assert.deepEqual([labels(), await itemsOf()], [['hangs', 'later'], ['later']]);
      assert.deepEqual(await countByLetter(), { [HEADS]: 1 });
    }));

test('messages behind one that hangs are discarded and retried at once, each only once', () =>
  onOneNode(Stuck, { attemptsMax: 1, afterParking: 'continue' }, async (subjects) => {
    await subjects.send('a').noteAfterFailures('parked', 1);
    await subjects.send('a').hang('hangs');
    for (const item of ['unwanted', 'twice', 'last']) await subjects.send('a').note(item);
    await sleep(100);
    const { inbox } = await inspectActor(currentScheduler(), ADDRESS);
    const [parked, , , twice] = inbox.map(({ id }) => ({ key: 'a', id }));
    assert.ok(parked !== undefined && twice !== undefined);
    const decided = [subjects.retry(parked), subjects.discard(twice), subjects.discard(twice), discard('unwanted')];
    assert.deepEqual(await Promise.all(decided), [true, true, false, undefined]);
    assert.deepEqual(labels(), ['parked', 'hangs']);
    await discard('hangs');
    await sleep(100);
    assert.deepEqual([await itemsOf(), await countByLetter()], [['parked', 'last'], { [HEADS]: 1 }]);
  }));

test('a message that is discarded while its actor works off a backlog either runs or is discarded', () => {
  class Brisk extends Journal {
    async step(item: string): Promise<void> {
      this.note(item);
      await sleep(1);
    }
  }
  return onOneNode(Brisk, {}, async (subjects) => {
    const items = Array.from({ length: 90 }, (_, i) => String(i));
    await Promise.all(items.map((item) => subjects.send('a').step(item)));
    const discarded = new Set<unknown>();
    for (const { id, args } of (await inspectActor(currentScheduler(), ADDRESS)).inbox.filter((_, i) => i % 3 === 0))
      if (await subjects.discard({ key: 'a', id })) discarded.add((args as unknown[])[0]);
    await sleep(1000);
    assert.ok(discarded.size > 0);
    const kept = items.filter((item) => !discarded.has(item));
    assert.deepEqual([await itemsOf(), await countByLetter()], [kept, { [HEADS]: 1 }]);
  });
});

test('a task that ends with a discarded message of its actor runs again, and uses up no attempt', () =>
  onOneNode(Stuck, { readOnly: ['mail'], attemptsMax: 1 }, async (subjects) => {
    await subjects.send('a').mail('task');
    await sleep(100);
    await subjects.send('a').hang('hangs');
    await sleep(100);
    await discard('hangs');
    await sleep(2000);
    assert.deepEqual([labels(), await subjects.parked()], [['task', 'hangs', 'task aborted', 'task'], []]);
  }));

test('a running task is aborted when it is discarded, and a task that waits for its slot never starts', () =>
  onOneNode(Stuck, { readOnly: ['mail'], concurrency: 2 }, async (subjects) => {
    for (const item of ['running', 'other', 'waiting', 'last']) await subjects.send('a').mail(item);
    await sleep(100);
    for (const item of ['waiting', 'running']) await discard(item);
    await sleep(3000);
    assert.deepEqual([labels(), await subjects.parked()], [['running', 'other', 'running aborted', 'last'], []]);
  }));

test('without a host, the messages that a crash has left and those sent since then can be discarded', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    const host = () => n1.run(() => actors(TYPE, Stuck, { readOnly: ['mail'] }));
    const sender = (await host()).send('a');
    await n1.run(() => Promise.all([sender.mail('task'), sender.hang('hangs'), sender.note('first')]));
    await cluster.advance(100);
    cluster.crash(n1);
    await cluster.restart(n1);
    runs.length = 0;
    await n1.run(async () => {
      for (const item of ['in the mailbox', 'second']) await actors(TYPE, Stuck, { host: false }).send('a').note(item);
      for (const item of ['in the mailbox', 'task', 'hangs']) await discard(item);
    });
    await host();
    await cluster.advance(3000);
    assert.deepEqual(labels(), ['first', 'second']);
  }));

test('a field that an operator has removed does not come back from the initial state', () => {
  class Team extends Actor {
    state: { roles: Record<string, string> } = { roles: { admin: 'all' } };

    add(name: string): unknown {
      this.state.roles[name] = 'read';
      return this.state.roles;
    }
  }
  return onOneNode(Team, {}, async (teams) => {
    await teams.get('a').add('bob');
    const { state } = await inspectActor(currentScheduler(), ADDRESS);
    const repair = replacement(ADDRESS, { roles: { bob: 'read' } }, state?.etag ?? '');
    assert.equal(await repairActor(currentScheduler(), ADDRESS, { ...repair, by: 'test' }), true);
    assert.deepEqual(await teams.get('a').add('eve'), { bob: 'read', eve: 'read' });
  });
});
