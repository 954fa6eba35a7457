/** Type tests for the store's functions. The compiler checks them; the functions never run. */
import { test } from 'node:test';
import {
  CASPaxos,
  kv,
  PaxosKV,
  Versions,
  type GetResult,
  type PutResult,
  type Version,
  type WatchEvent,
} from '../../kv/index.ts';
import type { Pid } from '../../runtime/index.ts';

type Equal<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
function assertType<_T extends true>(): void {
  return undefined;
}

interface User {
  readonly name: string;
}

async function results(pid: Pid): Promise<void> {
  const put = await PaxosKV.put('user', { name: 'anna' });
  assertType<Equal<typeof put, PutResult<{ name: string }>>>();
  // @ts-expect-error a result has a value only when it is ok
  String(put.value);
  if (!put.ok && put.error === 'invalid_value') String(put.path);
  // @ts-expect-error a put never fails with not_found
  if (!put.ok && put.error === 'not_found') return;

  const unknown = await PaxosKV.get('user');
  assertType<Equal<typeof unknown, GetResult>>();
  const user = await PaxosKV.get<User>('user', { default: { name: 'nobody' } });
  assertType<Equal<typeof user, GetResult<User>>>();
  // @ts-expect-error the default must be a User
  await PaxosKV.get<User>('user', { default: 7 });
  const owner = await PaxosKV.pid('user');
  assertType<Equal<typeof owner, GetResult<Pid>>>();
  const ownerOrNot = await PaxosKV.pid('user', { default: null });
  assertType<Equal<typeof ownerOrNot, GetResult<Pid | null>>>();
  const home = await PaxosKV.node('user');
  assertType<Equal<typeof home, GetResult<string>>>();

  await PaxosKV.put('user', 1, { pid, until: 5, key: ['any', 'term'], node: 'n1@host' });
  // @ts-expect-error a string is not a pid
  await PaxosKV.put('user', 1, { pid: 'n1' });
  // @ts-expect-error no such noQuorum mode
  await PaxosKV.put('user', 1, { noQuorum: 'wait' });
  await kv.set('user', 1, { pid });
  // @ts-expect-error kv has no noQuorum mode 'return'
  await kv.set('user', 1, { noQuorum: 'return' });
  const keys = await PaxosKV.keys();
  assertType<Equal<typeof keys, unknown[]>>();
  const strict = await PaxosKV.keys({ strict: true });
  // @ts-expect-error with strict, keys returns a result instead of an array
  strict.map(String);
}

async function changes(): Promise<void> {
  const changed = await CASPaxos.changeQuery<number, string>('n', (n) => (n ?? 0) + 1, String);
  assertType<Equal<typeof changed, string>>();
  const show = (n: number | null): number => n ?? 0;
  // @ts-expect-error the value may be null
  await CASPaxos.changeQuery<number, number>('n', (n) => n + 1, show);
  // @ts-expect-error the new value must be a number
  await CASPaxos.changeQuery<number, number>('n', () => 'one', show);
  // @ts-expect-error a change function must be synchronous
  await CASPaxos.changeQuery<number, number>('n', () => Promise.resolve(1), show);
  const visits = await kv.update<number>('n', (n) => (n ?? 0) + 1);
  assertType<Equal<typeof visits, number>>();
  const last = await kv.get<User>('l');
  assertType<Equal<typeof last, User | null>>();
  const version = await Versions.append('log', 'line');
  assertType<Equal<typeof version, Version<string>>>();
}

async function watches(): Promise<void> {
  for await (const event of PaxosKV.watch<User>({ prefix: 'user/' })) {
    assertType<Equal<typeof event, WatchEvent<User>>>();
    if (event.kind === 'value') String(event.value.name + event.token);
    // @ts-expect-error only a 'value' event has a value
    String(event.value);
    // @ts-expect-error there is no such event
    if (event.kind === 'deleted') return;
    if (event.kind === 'gap' && event.reason === 'overflow') return;
  }
}

test('the type tests for the store compile', () => {
  void [results, changes, watches];
});
