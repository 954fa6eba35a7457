/** A via name must behave the same whether its registry is on this thread or on another one. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { atom, Exit, LocalNode } from '../../../runtime/index.ts';
import { GenServer, Next, Pg, Registry } from '../../../supervisors/index.ts';
import type { CallResult, CastResult, From } from '../../../supervisors/index.ts';

const node = await LocalNode.start({ threads: 1, logger: false });
after(() => node.stop());

class Notes extends GenServer {
  readonly #casts: unknown[] = [];

  override handleCast(message: unknown): CastResult<unknown> {
    return Next.noreply(this.#casts.push(message));
  }

  override handleCall(request: unknown, from: From): CallResult<unknown, unknown> {
    return request === 'never' ? Next.noreply(null) : Next.reply(request === 'who' ? from[0] : this.#casts, null);
  }
}

await Promise.all([
  Pg.startLink(),
  ...[0, 1].map((thread) => Registry.startLink({ name: `on ${thread}`, keys: 'unique' }, { thread })),
]);

for (const registry of ['on 0', 'on 1']) {
  const start = async (key: unknown): Promise<ReturnType<typeof Registry.via>> => {
    const name = Registry.via(registry, key);
    await Notes.start(undefined, { name });
    return name;
  };

  test(`a caller that is killed does not resume, with the registry "${registry}"`, () =>
    node.run(async (self) => {
      const name = await start('killed');
      let isBack = false;
      const caller = self.spawn((own) => {
        own.send(self.pid, 'calls');
        return GenServer.call(name, 'never').finally(() => (isBack = true));
      });
      await self.receive();
      self.exit(caller, Exit.kill);
      for (let i = 0; i < 2; i++) await GenServer.call(name, 'who');
      assert.equal(isBack, false);
    }));

  test(`a request carries the pid of its sender, with the registry "${registry}"`, () =>
    node.run(async (self) => {
      const response = await GenServer.receiveResponse(GenServer.sendRequest(await start('from'), 'who'));
      assert.ok(response?.kind === 'reply' && response.reply === self.pid);
    }));

  test(`messages stay in order across different spellings of a name, with the registry "${registry}"`, () =>
    node.run(async () => {
      const name = await start('order');
      for (const i of [1, 2, 3, 4, 5]) GenServer.cast(Registry.via(atom(registry), 'order', 'a value'), i);
      assert.deepEqual(await GenServer.call(name, 'casts'), [1, 2, 3, 4, 5]);
    }));

  test(`a key is copied when the call is made, with the registry "${registry}"`, async () => {
    const name = await start({ id: 1 });
    const key = { id: 1 };
    GenServer.cast(Registry.via(registry, key), 'for 1');
    const entries = Registry.lookup(registry, key);
    key.id = 2;
    assert.deepEqual([(await entries).length, await GenServer.call(name, 'casts')], [1, ['for 1']]);
  });
}

test('Pg.join copies the list of pids when it is called', async () => {
  const batch = [await Notes.start()];
  const joined = Pg.join('group', batch);
  batch.pop();
  await joined;
  assert.equal((await Pg.getMembers('group')).length, 1);
});
