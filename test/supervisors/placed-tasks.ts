/** Exported functions that tests run on other threads. */
import type { Pid } from '../../runtime/term/pid.ts';
import { pidThread } from '../../runtime/term/pid.ts';
import type { Self } from '../../runtime/process/self.ts';
import { Agent, GenServer, Registry, TaskSupervisor } from '../../supervisors/index.ts';

export function double(value: number): number {
  return value * 2;
}

/** A task that returns its thread number plus `add`. */
export function threadOf(self: Self, add: number): number {
  return pidThread(self.pid) + add;
}

export async function askAgent(self: Self, to: Pid): Promise<void> {
  const code = await Agent.get('far_agent', (value: number) => value, { self }).catch(
    (error: { code: string }) => error.code,
  );
  const doubled = await Agent.get('far_agent', { module: import.meta.url, exported: 'double' }, { self });
  self.send(to, [code, doubled]);
}

/** Queries a registry on another thread, registers in it, and then waits for a message. */
export async function useRegistry(self: Self, to: Pid): Promise<void> {
  const entries = await Registry.lookup('far_registry', 'taken', { self });
  const count = await GenServer.call(Registry.via('far_registry', 'counter'), 'get', { self });
  await Registry.register('far_registry', 'mine', 7, { self });
  self.send(to, [entries.length, count]);
  await self.receive();
}

/** Exits with the given reason. */
export function leave(self: Self, reason: unknown): never {
  return self.exit(reason);
}

/** Sends its pid to `to` and waits forever. */
export async function linger(self: Self, to: Pid): Promise<void> {
  self.send(to, self.pid);
  await self.receive(() => false);
}

export class PlacedTasks extends TaskSupervisor {
  static readonly module: string = import.meta.url;
}
