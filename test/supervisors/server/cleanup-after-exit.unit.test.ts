/** A process that has exited is never resumed or called back, and a completed request leaves nothing behind. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { atom, Exit, isDown, Pid, tuple, type Self } from '../../../runtime/index.ts';
import { checkResponse, GenServer, Next, RequestCollection, Supervisor, Task } from '../../../supervisors/index.ts';
import type { Call, CallResult, CastResult, From, InitResult } from '../../../supervisors/index.ts';
import { createTestNode } from '../kit.ts';

const node = createTestNode();

class Witness extends GenServer<string[], Call<unknown, unknown>, unknown, unknown, string[]> {
  override init(seen: string[]): InitResult<string[]> {
    return Next.ok(seen);
  }

  override handleCall(_request: unknown, _from: From, seen: string[]): CallResult<string[], unknown> {
    seen.push('call');
    this.self.exit(this.self.pid, Exit.kill);
    return Next.reply(null, seen);
  }

  override handleCast(_message: unknown, seen: string[]): CastResult<string[]> {
    this.self.exit(this.self.pid, Exit.kill);
    return Next.noreply(seen, { continue: null });
  }

  override handleContinue(_term: unknown, seen: string[]): CastResult<string[]> {
    seen.push('continue');
    return Next.noreply(seen);
  }

  override terminate(_reason: unknown, seen: string[]): void {
    seen.push('terminate');
  }
}

test('no callback of a server starts after the server is killed', () =>
  node.run(async (self) => {
    const seenAfter = async (act: (server: Pid) => unknown): Promise<string[]> => {
      const seen: string[] = [];
      act(await Witness.start(seen, { self }));
      await nextTurn();
      return seen;
    };
    const ask = (server: Pid): unknown => GenServer.sendRequest(server, null, { self });
    assert.deepEqual(await seenAfter((server) => [ask(server), self.exit(server, Exit.kill)]), []);
    assert.deepEqual(await seenAfter(ask), ['call']);
    assert.deepEqual(await seenAfter((server) => GenServer.cast(server, null, { self })), []);
  }));

const LINKED_WAITS: Readonly<Record<string, (self: Self) => Promise<unknown>>> = {
  'a call': async (self) => GenServer.call((await Witness.startLink([], { self })) as Pid, null, { self }),
  'a task': (self) =>
    Task.await(
      Task.async((own) => own.exit(Exit.shutdown), { self }),
      { self },
    ),
  'a process on a lost node': (self) => {
    const far = new Pid(atom('far@away'), 1, 0, 1);
    self.link(far);
    return self.receive(isDown(self.monitor(far)));
  },
};

for (const [what, wait] of Object.entries(LINKED_WAITS)) {
  test(`a process that waits for ${what} does not resume if the link kills it`, () =>
    node.run(async (self) => {
      for (const trapExit of [true, false]) {
        let wentOn = false;
        const [, ref] = self.spawnMonitor((own) => Promise.allSettled([wait(own)]).then(() => (wentOn = true)), {
          trapExit,
        });
        await self.receive(isDown(ref));
        await nextTurn();
        assert.equal(wentOn, trapExit);
      }
    }));
}

test('a supervisor that is killed while it starts a child starts no further children', async () => {
  const started: string[] = [];
  const children = ['first', 'second'].map((id) => ({
    id,
    start: (self: Self): Pid => {
      started.push(id);
      const child = self.spawnLink((own) => own.receive());
      self.exit(self.pid, Exit.kill);
      return child;
    },
  }));
  await assert.rejects(node.run((self) => Supervisor.startLink({ children }, { self })));
  await nextTurn();
  assert.deepEqual(started, ['first']);
});

test('a reply sent to the pid instead of the alias leaves no monitor and no DOWN', () =>
  node.run(async (self) => {
    const [server, ref] = self.spawnMonitor(async (own) => {
      for (let i = 0; i < 4; i++) {
        const [, [pid, tag]] = (await own.receive()) as [unknown, From];
        own.send(pid, tuple(tag, i));
      }
    });
    const call = (): Promise<unknown> => GenServer.call(server, null, { self });
    assert.deepEqual([await call(), ...(await Promise.all([call(), call()]))], [0, 1, 2]);
    const id = GenServer.sendRequest(server, null, { self });
    await self.receive(isDown(ref));
    assert.deepEqual(checkResponse(await self.receive(), id), { kind: 'reply', reply: 3 });
    assert.deepEqual(self.processInfo().messages, []);
  }));

test('next on an empty request collection resolves to undefined without waiting', () =>
  node.run(async (self) => assert.equal(await new RequestCollection().next(self, Infinity), undefined)));

test('polling an empty request collection yields to the event loop', () =>
  node.run(async (self) => {
    let turns = 0;
    setImmediate(() => (turns += 1));
    for (let i = 0; i < 10; i++) await new RequestCollection().next(self, 50);
    assert.equal(turns, 1);
  }));
