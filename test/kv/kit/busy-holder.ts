/** Process functions that tests spawn on worker threads. Several of them block their thread. */
import { spawnSync } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { PaxosKV, Paxtor, withLock } from '../../../kv/index.ts';
import type { Pid, Self } from '../../../runtime/index.ts';
import { GenServer, Supervisor, type ChildSpec } from '../../../supervisors/index.ts';
import { holdFor } from '../../fixtures/racing.ts';

/** Acquires a lock and then blocks its thread, so it cannot notice that the lock is lost. */
export async function holdAndLoop(self: Self, key: string, owner: Pid): Promise<void> {
  const { token } = await Paxtor.lock(key, { self });
  self.send(owner, token);
  // The message must leave the thread before the loop starts.
  await new Promise((resolve) => setTimeout(resolve, 20));
  for (;;);
}

const WRITE_FOR_3_S = `for (const end = Date.now() + 3000; Date.now() < end;) fs.appendFileSync(process.argv[1], '.');`;

/** Appends to `file` while it holds the lock. The file grows for as long as the process is busy. */
export async function workUnderLock(
  self: Self,
  how: 'lock' | 'withLock' | 'native' | 'idle',
  file: string,
): Promise<void> {
  const work = (): never => {
    for (;;) appendFileSync(file, '.');
  };
  if (how === 'withLock') return withLock('job', work);
  await Paxtor.lock('job', { self });
  if (how === 'idle') {
    appendFileSync(file, '.');
    await self.receive();
  }
  // Terminating the thread does not interrupt a native call.
  if (how === 'native') spawnSync(process.execPath, ['--eval', WRITE_FOR_3_S, file]);
  work();
}

/** Traps exits and never receives them. */
async function ignoreExits(self: Self): Promise<void> {
  self.trapExit(true);
  await self.receive(() => false);
}

export async function putAndTell(self: Self, bucket: string, owner: Pid): Promise<void> {
  self.send(owner, (await PaxosKV.put('key', 'there', { bucket })).ok);
}

export async function useAndEnd(_self: Self, key: string): Promise<void> {
  await withLock(key, () => PaxosKV.put(key, 'done'));
}

/** Uses a singleton, and then exits directly after a cast to a global name that must be looked up first. */
export async function useNamesAndEnd(self: Self): Promise<void> {
  await Paxtor.whereis(Paxtor.name('one', waitsForEver));
  GenServer.cast({ global: 'listener' }, 'last', { self });
}

export const waitsForEver = (self: Self): Pid => self.spawnLink((own) => own.receive(() => false));

/** A supervisor whose child `stubborn` ignores the supervisor's exit signal. */
export class StubbornTree extends Supervisor {
  static readonly module: string = import.meta.url;
  override init(): { children: ChildSpec[] } {
    return { children: [{ id: 'stubborn', start: (self) => self.spawnLink(ignoreExits, { name: 'stubborn' }) }] };
  }
}

export async function useStubbornTree(self: Self, owner: Pid): Promise<void> {
  self.send(owner, await Paxtor.whereis(Paxtor.name('tree', StubbornTree.childSpec(undefined, { thread: 3 }))));
}

/** Exits after one message, and blocks its thread directly after the exit has been reported. */
export async function endAndLoop(self: Self): Promise<void> {
  await self.receive();
  setImmediate(() => setImmediate(() => holdFor(self, Infinity)));
}
