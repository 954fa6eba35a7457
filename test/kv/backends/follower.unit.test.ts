/** The follower of a register, with hints and replies that the tests deliver in every order. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Follower } from '../../../kv/backends/follower.ts';
import type { HintListener, Registers, RegisterState, Swapped } from '../../../kv/backends/registers.ts';
import { noQuorum } from '../../../kv/errors.ts';
import { realEnv, type Env } from '../../../runtime/env.ts';

const POLL_MS = 1000;
const RETRY_MS = 100;

const at = (version: number): RegisterState => ({ bytes: version === 0 ? null : `value ${version}`, version });
const deletedAt = (version: number): RegisterState => ({ bytes: null, version });

/** A follower whose backend and timers do nothing by themselves. */
class Scene {
  readonly follower: Follower;
  readonly reported: RegisterState[] = [];
  readonly reads: ((reply: RegisterState | Promise<never>) => void)[] = [];
  readonly #changes: ((reply: Swapped) => void)[] = [];
  readonly #timers = new Set<{ readonly ms: number; readonly fire: () => void }>();
  listener: HintListener | null = null;

  constructor() {
    const registers: Partial<Registers> = {
      read: () => new Promise((resolve) => this.reads.push(resolve)),
      change: () => new Promise((resolve) => this.#changes.push(resolve)),
      onChange: (_selector, listener) => ((this.listener = listener), () => (this.listener = null)),
    };
    const setTimer: Env['setTimer'] = (ms, fire) => {
      const timer = { ms, fire };
      this.#timers.add(timer);
      return { cancel: () => void this.#timers.delete(timer) };
    };
    this.follower = new Follower(registers as Registers, { ...realEnv, setTimer, random: () => 0 }, 'key', {
      pollMs: (quietPolls) => POLL_MS * (1 + quietPolls),
      onState: (state) => this.reported.push(state),
    });
  }

  /** The reported versions, without repetitions in a row. */
  get versions(): number[] {
    return this.reported.map(({ version }) => version).filter((version, i, all) => version !== all[i - 1]);
  }

  get timersMs(): number[] {
    return Array.from(this.#timers, ({ ms }) => ms);
  }

  hint(hint: { readonly bytes: string | null | undefined; readonly version: number } | null): void {
    this.listener?.(hint && { key: 'key', ...hint });
  }

  /** Answers the only read that is in flight. */
  async reply(state: RegisterState | Promise<never>): Promise<void> {
    assert.equal(this.reads.length, 1);
    this.reads.pop()?.(state);
    await nextTurn();
  }

  async change(current: RegisterState, isWritten: boolean): Promise<void> {
    const changed = this.follower.change(() => current.bytes);
    this.#changes.pop()?.({ current, isWritten });
    assert.deepEqual(await changed, { current, isWritten });
  }

  /** Fires the only timer, which must have this delay. */
  fire(ms: number): void {
    assert.deepEqual(this.timersMs, [ms]);
    const [timer] = this.#timers;
    this.#timers.clear();
    timer?.fire();
  }
}

async function following(version: number): Promise<Scene> {
  const scene = new Scene();
  scene.follower.follow();
  await scene.reply(at(version));
  return scene;
}

test('a hint with a newer value needs no read, and late, repeated and reordered hints are ignored', async () => {
  const scene = await following(5);
  for (const version of [4, 5, 8, 8, 7, 9]) scene.hint(at(version));
  scene.hint({ bytes: undefined, version: 6 });
  assert.deepEqual([scene.reported, scene.reads], [[at(5), at(8), at(9)], []]);
});

test('a poll makes up for a lost hint, and quiet polls are counted until the next change', async () => {
  const scene = await following(5);
  for (const [afterMs, version] of [
    [POLL_MS, 5],
    [2 * POLL_MS, 5],
    [3 * POLL_MS, 6],
    [POLL_MS, 6],
  ] as const) {
    scene.fire(afterMs);
    await scene.reply(at(version));
  }
  assert.deepEqual(scene.reported, [5, 5, 5, 6, 6].map(at));
});

test('hints without a value share a read, which is repeated only if it is older than one of them', async () => {
  const scene = await following(5);
  for (const version of [6, 8, 7]) scene.hint({ bytes: undefined, version });
  await scene.reply(at(7));
  scene.hint({ bytes: undefined, version: 9 });
  await scene.reply(at(9));
  assert.deepEqual([scene.versions, scene.reads], [[5, 7, 9], []]);
});

test('a gap causes a read that starts after the gap', async () => {
  const scene = await following(5);
  scene.hint(null);
  scene.hint(null);
  await scene.reply(at(6));
  await scene.reply(at(7));
  assert.deepEqual([scene.versions, scene.reads], [[5, 6, 7], []]);
});

test('a slow read does not undo a hint or a change', async () => {
  const scene = await following(5);
  scene.fire(POLL_MS);
  scene.hint(at(7));
  await scene.reply(at(6));
  scene.hint(null);
  await scene.change(at(9), true);
  await scene.reply(at(8));
  assert.deepEqual([scene.versions, scene.reads], [[5, 7, 9], []]);
});

test('a late hint does not bring back a deleted register, even after the deletion was forgotten', async () => {
  const scene = await following(5);
  scene.hint(deletedAt(7));
  scene.hint(at(6));
  scene.fire(POLL_MS);
  await scene.reply(at(0));
  scene.hint(at(6));
  await scene.reply(at(0));
  assert.deepEqual([scene.reported, scene.reads], [[at(5), deletedAt(7), at(0), at(0)], []]);
  scene.hint(at(8));
  await scene.reply(at(8));
  assert.deepEqual(scene.follower.state, at(8));
});

test('a read that finds no register is repeated if a hint has overtaken it', async () => {
  const scene = await following(5);
  let isFresh = false;
  scene.follower.refresh(() => (isFresh = true));
  scene.hint(at(7));
  await scene.reply(at(0));
  assert.deepEqual([scene.follower.state, isFresh], [at(7), false]);
  await scene.reply(at(0));
  assert.deepEqual([scene.versions, isFresh], [[5, 7, 0], true]);
});

test('a slow read does not bring back a register that a change has found missing', async () => {
  const scene = await following(5);
  scene.fire(POLL_MS);
  await scene.change(at(0), false);
  await scene.reply(at(6));
  await scene.reply(at(0));
  assert.deepEqual([scene.versions, scene.reads], [[5, 0], []]);
});

test('a refresh waits for a read that starts after it, through failures', async () => {
  const scene = await following(5);
  const fresh: number[] = [];
  scene.fire(POLL_MS);
  for (let i = 0; i < 2; i++) scene.follower.refresh(() => fresh.push(scene.follower.state.version));
  await scene.reply(at(6));
  await scene.reply(Promise.reject(noQuorum('bucket')));
  scene.fire(RETRY_MS);
  await scene.reply(at(7));
  assert.deepEqual([fresh, scene.reads, scene.timersMs], [[7, 7], [], [POLL_MS]]);
});

test('a change alone starts no subscription and no poll', async () => {
  const scene = new Scene();
  await scene.change(at(5), true);
  assert.deepEqual([scene.reported, scene.listener, scene.reads, scene.timersMs], [[at(5)], null, [], []]);
});

test('a stopped follower reports nothing and leaves nothing behind', async () => {
  for (const outcome of [() => at(6), () => Promise.reject(noQuorum('bucket'))]) {
    const scene = await following(5);
    scene.follower.refresh(() => assert.fail('the follower has stopped'));
    scene.follower.stop();
    await scene.reply(outcome());
    scene.follower.follow();
    assert.deepEqual([scene.reported, scene.listener, scene.reads, scene.timersMs], [[at(5)], null, [], []]);
  }
});
