/** Passes every huge value through every path on which values travel. It is run with a heap of 256 MB. */
import assert from 'node:assert/strict';
import { isMainThread } from 'node:worker_threads';
import { CASPaxos, kv, PaxosKV, startQuorate } from '../../../kv/index.ts';
import { atom, errorOf, exit, isDown, offload, run, tuple, type Self } from '../../../runtime/index.ts';
import { GenServer, Next, type Call, type CallResult, type InitResult } from '../../../supervisors/index.ts';
import { HUGE_VALUES } from './huge-values.ts';

const make = (name: string): unknown => HUGE_VALUES[name]?.();
const SHOWN_MAX = 20_000;

export function fail(_self: unknown, name: string): never {
  const cause = Object.assign(new Error('inner'), { huge: make(name), code: 'INNER' });
  throw Object.assign(new Error('outer', { cause }), { huge: make(name), code: 'OUTER' });
}

export function throwValue(_self: Self, name: string): never {
  throw make(name);
}

export function throwMessage(_self: Self, name: string): never {
  throw Object.assign(new Error(), { message: make(name), code: 'OUTER' });
}

export function exitWith(_self: Self, name: string): void {
  exit(tuple(atom('failed'), make(name)));
}

export async function idle(self: Self): Promise<void> {
  await self.receive();
}

class Huge extends GenServer<unknown, Call<string, unknown>, never, unknown, string> {
  override init(name: string): InitResult<unknown> {
    return Next.ok(make(name));
  }

  override handleCall(_request: string, _from: unknown, state: unknown): CallResult<unknown, unknown> {
    return Next.reply({ state }, state);
  }
}

function refusal(code: string): (error: Error & { code?: string }) => boolean {
  return (error) => error.code === code && error.message.length < SHOWN_MAX;
}

function assertFields(error: unknown): void {
  const { code, cause } = error as { code?: string; cause?: { code?: string } };
  assert.deepEqual([code, cause?.code], ['OUTER', 'INNER']);
}

async function checkStore(huge: unknown): Promise<void> {
  await assert.rejects(kv.set('key', { huge }), refusal('invalid_value'));
  await assert.rejects(kv.get(huge), refusal('invalid_value'));
  await assert.rejects(kv.compareAndSet('key', huge, 1), refusal('invalid_value'));
  await assert.rejects(kv.get('key', { timeoutMs: { huge } as never }), refusal('invalid_value'));
  await assert.rejects(kv.watch({ prefix: huge }).next(), refusal('invalid_value'));
  await assert.rejects(
    CASPaxos.changeQuery('key', () => huge, String),
    refusal('invalid_value'),
  );
  assert.equal((await PaxosKV.put('once', huge)).ok, false);
  assert.equal(await kv.get('key'), 'kept');
}

async function reasonOf(self: Self, exported: string, name: string, thread: number): Promise<unknown> {
  const [, ref] = await self.spawnMonitor(import.meta.url, exported, [name], { thread });
  return (await self.receive(isDown(ref))).reason;
}

async function checkProcesses(self: Self, name: string, huge: unknown): Promise<void> {
  const worker = await self.spawn(import.meta.url, 'idle', [], { thread: 1 });
  for (const to of [self.pid, worker]) assert.throws(() => self.send(to, { huge }), refusal('not_sendable'));
  self.send(worker, 'stop');
  for (const thread of [0, 1]) {
    assertFields(errorOf(await reasonOf(self, 'fail', name, thread)));
    assert.equal(Reflect.get(errorOf(await reasonOf(self, 'throwMessage', name, thread)) ?? {}, 'code'), 'OUTER');
    for (const exported of ['throwValue', 'exitWith']) assert.ok(await reasonOf(self, exported, name, thread));
  }
  await assert.rejects(Huge.call(await Huge.start(name), 'get'), refusal('exit'));
}

async function main(): Promise<void> {
  let longestLine = 0;
  const log = (...parts: unknown[]): void => void (longestLine = Math.max(longestLine, JSON.stringify(parts).length));
  const quorate = await startQuorate({ dataDir: null, logger: { info: log, warn: log, error: log } });
  await quorate.ready();
  await kv.set('key', 'kept');
  for (const name of Object.keys(HUGE_VALUES)) {
    console.log(name);
    await checkStore(make(name));
    await run((self) => checkProcesses(self, name, make(name)));
    await offload(import.meta.url, 'fail', [null, name]).then(() => assert.fail('did not throw'), assertFields);
  }
  assert.ok(longestLine < 10 * SHOWN_MAX, `a log line has ${longestLine} characters`);
  await quorate.stop();
}

// Processes import this module, so it must finish loading first.
if (isMainThread) void main();
