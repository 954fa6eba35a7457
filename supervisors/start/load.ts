/**
 * Code by where it is exported, found as a spawn by module finds it. What a message says is checked before: see
 * `NodeLocal`.
 */
import { QuorateError } from '../../runtime/errors.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Self } from '../../runtime/process/self.ts';
import { isForeign } from '../../runtime/term/foreign.ts';

/** A function or server class by where it is exported: can be sent to a supervisor on another thread. */
export interface ModuleStart {
  readonly module: string;
  readonly exported: string;
  readonly args?: readonly unknown[];
}

/** Also for what is about to be copied, after which nothing tells where it came from. @throws `notsup` */
export function assertOwn(start: object, what: string): void {
  if (isForeign(start)) throw new QuorateError('notsup', `${what}: its module was named by another node`);
}

type AnyFunction = (...args: unknown[]) => unknown;

/**
 * `what` begins the message of an error.
 *
 * @throws (rejects) `module_not_found`, `module_failed`, `undef`, `badarg`, `notsup`
 */
export async function loadFunction(self: Self, start: ModuleStart, what: string): Promise<AnyFunction> {
  assertOwn(start, what);
  return (await innerOf(self).scheduler.spawner.loadFunction(start.module, start.exported, what)) as AnyFunction;
}

export async function loadExport(self: Self, start: ModuleStart, what: string): Promise<unknown> {
  assertOwn(start, what);
  return innerOf(self).scheduler.spawner.loadExport(start.module, start.exported, what);
}
