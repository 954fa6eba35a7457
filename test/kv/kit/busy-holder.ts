/** Processes that run in threads of their own. */
import { appendFileSync } from 'node:fs';
import { PaxosKV, Paxtor, withLock } from '../../../kv/index.ts';
import type { Pid, Self } from '../../../runtime/index.ts';
import { GenServer, Supervisor, type ChildSpec } from '../../../supervisors/index.ts';
import { holdFor } from '../../fixtures/racing.ts';

/** It hears nothing any more: what it is told waits behind an endless loop. */
export async function holdAndLoop(self: Self, key: string, owner: Pid): Promise<void> {
  const { token } = await Paxtor.lock(key, { self });
  self.send(owner, token);
  // what was sent goes out first
  await new Promise((resolve) => setTimeout(resolve, 20));
  for (;;);
}

/** The file grows for as long as it lives. */
export async function workUnderLock(self: Self, how: 'lock' | 'withLock', file: string): Promise<void> {
  const work = (): never => {
    for (;;) appendFileSync(file, '.');
  };
  if (how === 'withLock') return withLock('job', work);
  await Paxtor.lock('job', { self });
  work();
}

/** Traps exits, and does not look at them. */
export const startDeaf = (self: Self): Promise<Pid> =>
  self.spawn(import.meta.url, 'stayDeaf', [], { thread: 0, link: true });

export async function stayDeaf(self: Self): Promise<void> {
  self.trapExit(true);
  await self.receive(() => false);
}

export async function useDeaf(self: Self, owner: Pid): Promise<void> {
  self.send(owner, await Paxtor.whereis(Paxtor.name('deaf', startDeaf)));
}

export async function putAndTell(self: Self, bucket: string, owner: Pid): Promise<void> {
  self.send(owner, (await PaxosKV.put('key', 'there', { bucket })).ok);
}

export async function useAndEnd(_self: Self, key: string): Promise<void> {
  await withLock(key, () => PaxosKV.put(key, 'done'));
}

/** Its last words are a cast to a name that has to be looked up. */
export async function useNamesAndEnd(self: Self): Promise<void> {
  await Paxtor.whereis(Paxtor.name('one', waitsForEver));
  GenServer.cast({ global: 'listener' }, 'last', { self });
}

export const waitsForEver = (self: Self): Pid => self.spawnLink((own) => own.receive(() => false));

/** Its child is called `deaf`, and outlives it. */
export class DeafTree extends Supervisor {
  static readonly module: string = import.meta.url;
  override init(): { children: ChildSpec[] } {
    return { children: [{ id: 'deaf', start: (self) => self.spawnLink(stayDeaf, { name: 'deaf' }) }] };
  }
}

export async function useDeafTree(self: Self, owner: Pid): Promise<void> {
  self.send(owner, await Paxtor.whereis(Paxtor.name('tree', DeafTree.childSpec(undefined, { thread: 3 }))));
}

/** Holds its thread up for ever, when it runs a singleton on the main one. */
export async function useDeafAndLoop(self: Self, owner: Pid): Promise<void> {
  await useDeaf(self, owner);
  await new Promise(setImmediate);
  holdFor(self, Infinity);
}

/** Its end is about the last thing that its thread tells. */
export async function endAndLoop(self: Self): Promise<void> {
  await self.receive();
  setImmediate(() => setImmediate(() => holdFor(self, Infinity)));
}
