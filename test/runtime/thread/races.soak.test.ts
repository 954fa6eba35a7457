/** Tests races in which another thread is busy, exits or competes for the same name. */
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { atom, isDown, isExit, LocalNode, offload } from '../../../runtime/index.ts';
import { hold } from '../../fixtures/racing.ts';
import { until } from '../../kit/wait.ts';

const RACING = new URL('../../fixtures/racing.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 20_000 };
const directory = mkdtempSync(join(tmpdir(), 'quorate-'));
const node = await LocalNode.start({ threads: 2, offloadThreads: 1, logger: false });
after(() => node.stop().then(() => rmSync(directory, { recursive: true })));

const held = (path: string): Promise<unknown> => until(() => existsSync(`${path}.held`), undefined, TIMEOUT.timeoutMs);

test('an exiting process does not free a name that another process has since registered', () =>
  node.run(async (self) => {
    const both = await Promise.all([1, 2].map((thread) => self.spawn(RACING, 'contend', [self.pid], { thread })));
    for (const pid of both) self.send(pid, 'go');
    assert.deepEqual([await self.receive(), await self.receive()], [0, 0]);
  }));

test('the empty string is a valid name, and the name table itself rejects a second name for a process', () =>
  node.run((self) => {
    self.register('');
    assert.equal(self.whereis(''), self.pid);
    assert.equal(node.scheduler.names.nameOf(self.pid)?.name, '');
    assert.equal(node.scheduler.names.register(atom('second'), self.pid), false);
  }));

test('a timer resolves its target name only once, and rejects an invalid name', (t) =>
  node.run(async (self) => {
    t.mock.method(node.scheduler.names, 'whereis', () => self.pid, { times: 1 });
    self.sendAfter(0, 'passing', 'tick');
    assert.equal(await self.receive(TIMEOUT), 'tick');
    for (const name of ['nil', 'x'.repeat(300)]) assert.throws(() => self.sendAfter(0, name, 'tick'));
  }));

test('the EXIT for a link to an exited process arrives after the messages of that process', () =>
  node.run(async (self) => {
    self.trapExit(true);
    const pid = await self.spawn(RACING, 'answer', [], { thread: 2 });
    self.send(pid, self.pid);
    node.scheduler.outside.flush(self.nodeAtom);
    while (self.isAlive(pid));
    self.link(pid);
    assert.equal(await self.receive(), 'alive');
    await self.receive(isExit(pid), TIMEOUT);
  }));

test('a spawn copies its arguments at the call, and cannot register a name on another node', () =>
  node.run(async (self) => {
    const list = [1];
    void self.spawn(RACING, 'tell', [self.pid, list], { isolated: true });
    list.push(2);
    assert.deepEqual(await self.receive(), [1]);
    await assert.rejects(self.spawn('m', 'f', [], { node: 'far@host', name: 'named' }), { code: 'badarg' });
  }));

test('a spawn request outlives the isolated process that made it, whose thread then ends', () =>
  node.run(async (self) => {
    await self.spawn(RACING, 'requestAndEnd', [self.pid], { isolated: true });
    assert.equal(await self.receive(TIMEOUT), 'ran');
    await until(async () => (await node.stats()).length === 3);
  }));

for (const by of ['name', 'message', 'spawn'])
  for (const place of [{ isolated: true }, { thread: 2 }].slice(by === 'spawn' ? 1 : 0))
    test(`a thread that was blocked sees a process on a newer thread as alive: by ${by}, ${JSON.stringify(place)}`, () =>
      node.run(async (self) => {
        const path = join(directory, `${by}-${place.thread}`);
        const late = await self.spawn(RACING, 'contactAfterHold', [self.pid, path, by], { thread: 1, link: true });
        self.send(late, 'go');
        await held(path);
        if (place.thread !== undefined) {
          const [, ref] = await self.spawnMonitor(RACING, 'answer', [], place);
          node.killThread(place.thread);
          await self.receive(isDown(ref));
        }
        const pid = await self.spawn(RACING, 'answer', [], { ...place, name: 'fresh', link: true });
        if (by === 'message') self.send(late, pid);
        node.scheduler.outside.flush(self.nodeAtom);
        writeFileSync(`${path}.go`, '');
        assert.equal(await self.receive(TIMEOUT), 'alive');
        self.send(pid, late);
        await until(() => !self.isAlive(pid));
      }));

test("an offloaded call is cancelled when its caller's thread dies, and the next call gets a new thread", () =>
  node.run(async (self) => {
    const path = join(directory, 'offloaded');
    await self.spawn(RACING, 'offloadHold', [path], { thread: 2 });
    await held(path);
    node.killThread(2);
    assert.equal(await offload(RACING, 'one', [], { signal: AbortSignal.timeout(TIMEOUT.timeoutMs) }), 1);
  }));

test('a message that arrived while the thread was blocked is received before the timeout fires', () =>
  node.run(async (self) => {
    const path = join(directory, 'timeout');
    await self.spawn(RACING, 'replyWhileHeld', [self.pid, path, 600], { thread: 1 });
    setImmediate(hold, path);
    assert.equal(await self.receive({ timeoutMs: 500 }), 'in time');
  }));
