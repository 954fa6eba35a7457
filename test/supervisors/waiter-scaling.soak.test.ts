/** The cost of an operation must not depend on the number of unrelated messages, children or timeouts. */
import { test } from 'node:test';
import { atom, isDown } from '../../runtime/index.ts';
import { Action, GenServer, GenStateMachine, Supervisor, Transition } from '../../supervisors/index.ts';
import { createTestNode } from './kit.ts';
import { assertLinear8x } from './linear.ts';

const node = createTestNode();

test('the cost of a multiCall does not depend on the size of the mailbox', () =>
  assertLinear8x(1000, (count) =>
    node.run(async (self) => {
      const tree = await Supervisor.startLink({ children: [] }, { self, name: 'asked' });
      for (let i = 0; i < 10 * count; i++) self.send(self.pid, i);
      for (let i = 0; i < count; i++) await GenServer.multiCall('asked', atom('which_children'), { self });
      await Supervisor.stop(tree, undefined, { self });
    }),
  ));

test('the cost of adding and removing a child does not depend on the number of other children', () =>
  assertLinear8x(8500, (count) =>
    node.run(async (self) => {
      const start = () => atom('ignore');
      const tree = await Supervisor.startLink(
        { children: Array.from({ length: count }, (_, id) => ({ id, start })) },
        { self },
      );
      for (let i = 0; i < count; i++)
        await Supervisor.startChild(tree, { id: 'own', start, restart: 'temporary' }, { self });
      await Supervisor.stop(tree, undefined, { self });
    }),
  ));

test('the cost of resetting a state timeout does not depend on the number of other timeouts', () =>
  assertLinear8x(8500, (count) =>
    node.run(async (self) => {
      class Machine extends GenStateMachine<string, number> {
        override init() {
          const many = Array.from({ length: count }, (_, name) => Action.timeout(name, 1e6, 0));
          return Transition.start('a', count, [...many, Action.internal(0)]);
        }
        override handleEvent(_event: unknown, _state: string, left: number) {
          return left === 0
            ? Transition.stop(atom('normal'))
            : Transition.keep(left - 1, [Action.stateTimeout(1e6, 0), Action.internal(0)]);
        }
      }
      await self.receive(isDown(self.monitor(await Machine.start(undefined, { self }))));
    }),
  ));
