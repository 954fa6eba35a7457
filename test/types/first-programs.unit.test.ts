/** Type tests for the code that an OTP developer is likely to write first. The compiler checks them. */
import { test } from 'node:test';
import { kv, Paxtor } from '../../kv/index.ts';
import type { Pid } from '../../runtime/index.ts';
import { DynamicSupervisor, GenServer, Supervisor, type Call, type SupervisorInit } from '../../supervisors/index.ts';

class Sums extends GenServer<
  number,
  Call<{ push: number[]; by?: Pid }, number> | Call<['add', number], string> | Call<'empty', boolean>
> {}

type Json = null | number | Json[] | { [key: string]: Json };
type Sum = number | ['+', Sum, Sum];
class Notes extends GenServer<null, Call<{ put: Json }, number> | Call<{ sum: Sum }, string>> {}

class App extends Supervisor {
  override init(): SupervisorInit {
    return { children: [] };
  }
}

class Pool extends Supervisor<number> {}

async function requests(): Promise<unknown> {
  const sums = await Paxtor.whereis(Paxtor.name('sums', Sums));
  const count: number = await GenServer.call(sums, { push: [1] });
  const text: string = await Sums.call('sums', ['add', 1]);
  // @ts-expect-error the operand must be a number
  await GenServer.call(sums, ['add', '1']);
  // @ts-expect-error the field by must be a pid
  await GenServer.call(sums, { push: [], by: {} });
  const size: number = await Notes.call('notes', { put: [1, { a: [2] }] });
  const sum: string = await Notes.call('notes', { sum: ['+', 1, ['+', 2, 3]] });
  await Notes.call('notes', { put: [[[[[[[[1]]]]]]]] });
  return [count, text, size, sum];
}

async function trees(): Promise<void> {
  await App.startLink();
  await Supervisor.startLink({ children: [App.childSpec(), Pool.childSpec(4)] });
  await DynamicSupervisor.startLink({ strategy: 'oneForOne' });
  await Supervisor.startLink({
    strategy: 'simpleOneForOne',
    children: [{ id: 1, start: (_self, size: number) => Pool.startLink(size) }],
  });
  Paxtor.name('app', App);
  Paxtor.name('workers', DynamicSupervisor);
  // @ts-expect-error the init of Pool takes an argument
  Paxtor.name('pool', Pool);
  // @ts-expect-error the init of Pool takes an argument
  Pool.childSpec();
  // @ts-expect-error a plain Supervisor needs its children
  await Supervisor.startLink();
}

async function registers(): Promise<unknown> {
  const visits: number = await kv.update<number>('visits', (n) => (n ?? 0) + 1);
  // @ts-expect-error the result may be null
  const left: number = await kv.update<number>('left', (n) => (n === null ? null : n - 1));
  return [visits, left];
}

test('typical first programs compile', () => void [requests, trees, registers]);
