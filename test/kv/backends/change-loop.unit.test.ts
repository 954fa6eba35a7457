/** The operations that `ChangeLoop` needs for a change, and its timeouts. The contract covers its results. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ChangeLoop, type Swapper } from '../../../kv/backends/change-loop.ts';
import { isAtVersion, MISSING, type RegisterState, type Swapped } from '../../../kv/backends/registers.ts';
import { LARGE_BYTES } from '../../../kv/key.ts';
import { realEnv } from '../../../runtime/internal.ts';
import { increment, KEY, range } from './contract/store.ts';

const TIMED_OUT = new Error('timed out');

/** One register that records its operations. Each reading of its clock takes `tickMs`. */
class Register implements Swapper {
  state: RegisterState = MISSING;
  tickMs = 0;
  #nowMs = 0;
  readonly #operations: string[] = [];
  readonly loop = new ChangeLoop({ ...realEnv, now: () => (this.#nowMs += this.tickMs) }, this);

  async read(): Promise<RegisterState> {
    this.#operations.push('read');
    return this.state;
  }

  async swap(_key: string, version: number, bytes: string | null): Promise<Swapped> {
    this.#operations.push('swap');
    return this.#writeIf(isAtVersion(this.state, version), bytes);
  }

  async overwrite(_key: string, bytes: string, tagMax: number): Promise<Swapped> {
    this.#operations.push('overwrite');
    return this.#writeIf((this.state.bytes?.charCodeAt(0) ?? 0) <= tagMax, bytes);
  }

  timeoutError(): Error {
    return TIMED_OUT;
  }

  async operationsOf(...args: Parameters<ChangeLoop['change']>): Promise<string> {
    this.#operations.length = 0;
    await this.loop.change(...args);
    return this.#operations.join();
  }

  #writeIf(isWritten: boolean, bytes: string | null): Swapped {
    if (isWritten) this.state = { bytes, version: this.state.version + 1 };
    return { isWritten, current: this.state };
  }
}

test('a right guess takes one swap, and a wrong guess takes two', async () => {
  const register = new Register();
  for (const _ of range(2)) assert.equal(await register.operationsOf(KEY, increment), 'swap');
  await register.swap(KEY, register.state.version, '10');
  assert.equal(await register.operationsOf(KEY, increment), 'swap,swap');
  assert.equal(register.state.bytes, '11');
});

test('a continuous writer reads now and then, so that other nodes can write', async () => {
  const register = new Register();
  const operations = [];
  for (const _ of range(18)) operations.push(await register.operationsOf(KEY, increment));
  const streak = [...range(8).map(() => 'swap'), 'read,swap'];
  assert.deepEqual(operations, [...streak, ...streak]);
});

test('a large value is read again instead of being remembered', async () => {
  const register = new Register();
  await register.loop.change(KEY, () => 'x'.repeat(LARGE_BYTES));
  assert.equal(await register.operationsOf(KEY, () => 'small'), 'read,swap');
});

test('an overwrite that is refused continues from the state that it returned', async () => {
  const register = new Register();
  const options = { overwrite: { bytes: '1', tagMax: 0 } };
  assert.equal(await register.operationsOf(KEY, increment, options), 'overwrite');
  assert.equal(await register.operationsOf(KEY, increment, options), 'overwrite,swap');
  assert.equal(register.state.bytes, '2');
});

test('concurrent changes of a key take turns, and so have no conflicts', async (t) => {
  const register = new Register();
  const swap = t.mock.method(register, 'swap');
  await Promise.all(range(20).map(() => register.loop.change(KEY, increment)));
  assert.deepEqual([register.state.bytes, swap.mock.callCount()], ['20', 20]);
});

test('a change that times out between its attempts rejects', async () => {
  const register = new Register();
  await register.swap(KEY, 0, '1');
  register.tickMs = 100;
  await assert.rejects(register.loop.change(KEY, increment, { timeoutMs: 50 }), TIMED_OUT);
  assert.equal(register.state.bytes, '1');
});

test('a change whose time runs out just as it gets its turn does not block the key', async () => {
  const register = new Register();
  const first = register.loop.change(KEY, increment);
  register.tickMs = 400;
  const late = register.loop.change(KEY, increment, { timeoutMs: 1000 });
  await Promise.all([first, assert.rejects(late, TIMED_OUT)]);
  register.tickMs = 0;
  assert.equal((await register.loop.change(KEY, increment, { timeoutMs: 1000 })).current.bytes, '2');
});
