/** Processes that run in threads of their own. */
import { PaxosKV, Paxtor } from '../../../kv/index.ts';
import type { Pid, Self } from '../../../runtime/index.ts';
import { GenServer } from '../../../supervisors/index.ts';

/** It hears nothing any more: what it is told waits behind an endless loop. */
export async function holdAndLoop(self: Self, key: string, owner: Pid): Promise<void> {
  const { token } = await Paxtor.lock(key, { self });
  self.send(owner, token);
  // what was sent goes out first
  await new Promise((resolve) => setTimeout(resolve, 20));
  for (;;);
}

export async function putAndTell(self: Self, bucket: string, owner: Pid): Promise<void> {
  self.send(owner, (await PaxosKV.put('key', 'there', { bucket })).ok);
}

export async function useAndEnd(_self: Self, key: string): Promise<void> {
  await Paxtor.withLock(key, () => PaxosKV.put(key, 'done'));
}

/** Its last words are a cast to a name that has to be looked up. */
export async function useNamesAndEnd(self: Self): Promise<void> {
  await Paxtor.whereis(Paxtor.name('one', waitsForEver));
  GenServer.cast({ global: 'listener' }, 'last', { self });
}

export const waitsForEver = (self: Self): Pid => self.spawnLink((own) => own.receive(() => false));

/** Holds its thread up for so long. */
export function standStill(_self: Self, ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
