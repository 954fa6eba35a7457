/** Tests `rex`, the server that handles calls from Erlang's `rpc` module. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom, tuple, type Self } from '../../../runtime/index.ts';
import { startRex } from '../../../runtime/node/rpc.ts';
import { innerOf } from '../../../runtime/process/internal-self.ts';
import { ImproperList } from '../../../runtime/term/opaque.ts';
import { GenServer } from '../../../supervisors/index.ts';
import { inProcess } from '../../kit/scheduler.ts';
import { until } from '../../kit/wait.ts';

for (const [kind, expected] of Object.entries({ call: [1, 2, 3], block_call: [1, 1, 1] })) {
  test(
    `three concurrent rpc:${kind} requests see ${expected.join(', ')} calls running`,
    inProcess(async (self) => {
      let working = 0;
      const work = async (own: Self): Promise<number> => {
        const found = ++working;
        await own.receive({ timeoutMs: 20, otherwise: null });
        working -= 1;
        return found;
      };
      startRex(innerOf(self).scheduler, { host: { work } });
      await until(() => self.whereis('rex') !== undefined);
      const request = tuple(atom(kind), atom('host'), atom('work'), [], self.pid);
      assert.deepEqual(await Promise.all(expected.map(() => GenServer.call('rex', request, { self }))), expected);
    }),
  );
}

test(
  'a call whose process is killed by a link gets the exit reason as its reply',
  inProcess(async (self) => {
    const linked = (own: Self): Promise<unknown> => {
      own.spawn((other) => other.exit('boom'), { link: true });
      return own.receive();
    };
    startRex(innerOf(self).scheduler, { host: { linked } });
    await until(() => self.whereis('rex') !== undefined);
    for (const kind of ['call', 'block_call']) {
      const request = tuple(atom(kind), atom('host'), atom('linked'), [], self.pid);
      assert.deepEqual(
        await GenServer.call('rex', request, { self }),
        tuple(atom('badrpc'), tuple(atom('EXIT'), 'boom')),
      );
    }
  }),
);

test(
  'the reply to a call goes to its alias, even if the alias is the head of a list',
  inProcess(async (self) => {
    startRex(innerOf(self).scheduler, { host: { work: () => 7 } });
    await until(() => self.whereis('rex') !== undefined);
    const tag = [new ImproperList([atom('alias')], self.alias()), 'label'];
    const deadPid = self.spawn(() => undefined);
    const request = tuple(atom('call'), atom('host'), atom('work'), [], self.pid);
    self.send('rex', tuple(atom('$gen_call'), tuple(deadPid, tag), request));
    assert.deepEqual(await self.receive({ timeoutMs: 10_000 }), tuple(tag, 7));
  }),
);
