/** A snapshot of a quorum must be a moment of the store, although its acceptors take theirs at different times. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { holdQuorum, type SnapshotSource } from '../../../kv/membership/snapshot-quorum.ts';
import { realEnv } from '../../../runtime/internal.ts';

const env = { ...realEnv, setTimer: (ms: number, fn: () => void) => realEnv.setTimer(ms < 5000 ? 0 : ms, fn) };

class Acceptor implements SnapshotSource<string[]> {
  readonly values: string[] = [];
  isPaused = false;
  /** Runs between the request and the snapshot. */
  beforeHold = (): unknown => undefined;

  async hold(): Promise<string[]> {
    await this.beforeHold();
    this.isPaused = true;
    return [...this.values];
  }

  async release(): Promise<boolean> {
    const wasPaused = this.isPaused;
    this.isPaused = false;
    return wasPaused;
  }

  accept(value: string): boolean {
    return !this.isPaused && this.values.push(value) > 0;
  }
}

/** A withdrawal by A and C, and then its deposit by B and C, are tried between the snapshots of A and B. */
async function valuesInSnapshot(onPaused: (a: Acceptor) => void, trustsRelease = true): Promise<string[]> {
  const [a, b] = [new Acceptor(), new Acceptor()];
  if (!trustsRelease) a.release = async () => true;
  b.beforeHold = async () => {
    b.beforeHold = () => undefined;
    await nextTurn();
    onPaused(a);
    if (a.accept('withdrawal')) b.accept('deposit');
  };
  return (await holdQuorum(env, async () => ({ sources: [a, b], quorum: 2 })))?.flat() ?? ['failed'];
}

test('no value is chosen between the snapshots of a quorum', async () => {
  assert.deepEqual(await valuesInSnapshot(() => undefined), []);
});

test('a pause that has ended by itself makes the snapshot start over', async () => {
  assert.deepEqual(await valuesInSnapshot((a) => (a.isPaused = false)), ['withdrawal', 'deposit']);
});

test('the check finds a torn snapshot if an acceptor hides that its pause has ended', async () => {
  assert.deepEqual(await valuesInSnapshot((a) => (a.isPaused = false), false), ['deposit']);
});
