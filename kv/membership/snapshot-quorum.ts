/**
 * Takes a snapshot of a replicated store (PROTOCOL.md, 12). Each acceptor takes its own snapshot and stops accepting
 * values. When a quorum has done so, all of them continue. Without the pause:
 *
 * 1. A takes its snapshot.
 * 2. A and C choose a withdrawal, and B and C then choose the deposit that depends on it.
 * 3. B takes its snapshot, and the snapshots of A and B have the deposit without the withdrawal.
 */
import type { Env } from '../../runtime/index.ts';
import { firstOf, pause, within } from '../waiting.ts';

/** An acceptor continues by itself after this time, and its snapshot then does not count. */
export const HOLD_MS = 800;
const ATTEMPTS = 5;
const ANSWER_MS = 5000;

export interface SnapshotSource<Held> {
  /** Takes the snapshot and pauses. It rejects if the acceptor does not vote. */
  hold(): Promise<Held>;
  /** Ends the pause. The result is truthy if the pause has lasted until now. */
  release(): Promise<unknown>;
}

export interface Sources<Held> {
  readonly sources: readonly SnapshotSource<Held>[];
  readonly quorum: number;
}

/** Resolves to the results of `hold` for a quorum that was paused at the same moment, or to null if that fails. */
export async function holdQuorum<Held>(env: Env, find: () => Promise<Sources<Held>>): Promise<Held[] | null> {
  for (let attempt = 1; ; attempt++) {
    const held = await holdOnce(env, await find());
    if (held !== null || attempt === ATTEMPTS) return held;
    await pause(env, attempt * HOLD_MS);
  }
}

async function holdOnce<Held>(env: Env, { sources, quorum }: Sources<Held>): Promise<Held[] | null> {
  const holds = sources.map(async (source) => ({ source, held: await source.hold() }));
  const paused = await within(firstOf(holds, quorum), env, ANSWER_MS).catch(() => null);
  const releases = new Map(sources.map((source) => [source, source.release().then(Boolean, () => false)]));
  if (paused === null) return null;
  const confirmed = await within(Promise.all(paused.map(async ({ source }) => releases.get(source))), env, ANSWER_MS);
  return confirmed?.every(Boolean) === true ? paused.map(({ held }) => held) : null;
}
