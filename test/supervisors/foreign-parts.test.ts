/** Starts of the application that have parts from another node in them: those name no module, and all others may. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { atom, LocalNode, struct, tuple, type Pid } from '../../runtime/index.ts';
import { isForeign, markCopy, markForeign, marksOf } from '../../runtime/term/foreign.ts';
import { DynamicSupervisor, startClass, Supervisor, type ChildSpec } from '../../supervisors/index.ts';
import { anyName, PlacedDynamic, PlacedEcho, PlacedGiven } from './placed-counter.ts';

const node = await LocalNode.start({ threads: 1, logger: false });
after(() => node.stop());

const { module } = PlacedGiven;
const child = (exported: string, ...args: unknown[]): ChildSpec => ({ id: 1, start: { module, exported, args } });

function fromPeer<T>(value: T): T {
  markForeign(value);
  return value;
}

for (const thread of [0, 1]) {
  const startChild = async (spec: unknown): Promise<Pid | undefined> =>
    DynamicSupervisor.startChild(await PlacedDynamic.startLink({}, { thread }), spec as ChildSpec);
  const inMap = (spec: ChildSpec): unknown => new Map(Object.entries(spec).map(([key, part]) => [atom(key), part]));
  const ways: Record<string, (children: ChildSpec[]) => Promise<unknown>> = {
    'a start': (children) => PlacedGiven.startLink({ children }, { thread }),
    'a getter': (given) =>
      PlacedGiven.startLink(
        {
          get children() {
            return [...given];
          },
        },
        { thread },
      ),
    'a class': (children) => startChild(PlacedGiven.childSpec({ children })),
    'a module': (children) => startChild(child('PlacedGiven', { children })),
    'a struct': (children) => startChild(struct({ id: 1, start: tuple(module, 'PlacedGiven', [{ children }]) })),
    'a template': async (children) => {
      const init = { strategy: 'simpleOneForOne', children: [child('PlacedGiven')] } as const;
      return Supervisor.startDynamicChild(await PlacedGiven.startLink(init, { thread }), [{ children }]);
    },
  };

  for (const [way, start] of Object.entries(ways))
    test(`by ${way} on thread ${thread} a peer can give an argument, and no child`, async () => {
      await start([child('PlacedDynamic', fromPeer({ maxChildren: 1 }))]);
      await assert.rejects(start([fromPeer(child('PlacedDynamic'))]), /notsup/);
    });

  test(`a specification that is a Map hides no child of a peer on thread ${thread}`, async () => {
    const init = { children: [child('PlacedDynamic')] };
    await startChild(inMap(child('PlacedGiven', init)));
    await assert.rejects(startChild(inMap(child('PlacedGiven', fromPeer(init)))), /notsup/);
  });
}

test("a peer's data is no class", () =>
  node.run((self) =>
    assert.rejects(startClass(self, fromPeer({ module, exported: 'PlacedDynamic' }) as never, {}, { thread: 1 }), {
      code: 'notsup',
    }),
  ));

test('the arguments of a dynamic child are never taken for a specification', async () => {
  const other = await PlacedGiven.startLink({ children: [] });
  await assert.rejects(Supervisor.startDynamicChild(other, child('PlacedDynamic', {}) as never), { code: 'badarg' });
});

test('large arguments with a part from a peer do not make the name of a start foreign', async () => {
  const args = [fromPeer({}), Array.from({ length: 100 }, () => new Array<number>(500).fill(0))];
  const name = { via: anyName, name: 1 };
  await PlacedEcho.startLink(args, { thread: 1, name });
  const supervisor = await PlacedDynamic.startLink({}, { thread: 1 });
  await DynamicSupervisor.startChild(supervisor, PlacedEcho.childSpec(args, { name }));
});

test('what is there twice, very deep, or under a key that the copy has not, stays foreign', () => {
  const nest = (leaf: object): object => Array.from({ length: 500 }).reduce<object>((inner) => [inner], leaf);
  const shared = [fromPeer({})];
  const [first, second, deep, moved, own] = [{}, {}, {}, {}, {}];
  markCopy(
    [[first], [second], nest(deep), { b: moved }, own],
    marksOf([shared, shared, nest(shared), { a: shared }, {}]),
  );
  assert.deepEqual([first, second, deep, moved, own].map(isForeign), [true, true, true, true, false]);
});

test('what has no foreign part stays its own, however large it is and whatever comes before it', () => {
  const make = (leaf: object): object[][] => Array.from({ length: 100 }, () => new Array<object>(500).fill(leaf));
  const own = (): object[] => [{}, new Map([[1, {}]]), new Array<object>(5000).fill({})];
  const [leaf, copies] = [{}, own()];
  markCopy([make(leaf), ...copies], marksOf([make(fromPeer({})), ...own()]));
  assert.deepEqual([leaf, ...copies].map(isForeign), [true, false, false, false]);
});

test('marks stay small beside many parts, and a cycle has an end', () => {
  const cycle: unknown[] = [fromPeer({})];
  cycle.push(cycle, cycle);
  const many = Array.from({ length: 200_000 }, () => ({ part: cycle[0] }));
  for (const value of [cycle, many]) assert.ok(JSON.stringify(marksOf(value)).length < 500_000);
});

test('the errors of an AggregateError are looked at, although they are not enumerable', () => {
  assert.equal(marksOf(new AggregateError([fromPeer({})])), true);
});
