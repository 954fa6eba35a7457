/**
 * Loads code by module and export name. A module name from another node must never get here unless the application
 * registered it, so every server that takes one checks the origin of the request when it arrives (see `NodeLocal`).
 */
import { innerOf } from '../../runtime/internal.ts';
import type { Self } from '../../runtime/index.ts';

/**
 * Names a function or server class by its module and export, with optional arguments. Unlike a function, it can be sent
 * to another thread. `module` is typically `import.meta.url`.
 */
export interface ModuleStart {
  readonly module: string;
  readonly exported: string;
  readonly args?: readonly unknown[];
}

type AnyFunction = (...args: unknown[]) => unknown;

/**
 * `what` names the operation in error messages.
 *
 * @throws (rejects) `module_not_found`, `module_failed`, `undef`, `badarg`
 */
export async function loadFunction(self: Self, start: ModuleStart, what: string): Promise<AnyFunction> {
  return (await innerOf(self).scheduler.spawner.loadFunction(start.module, start.exported, what)) as AnyFunction;
}

export async function loadExport(self: Self, start: ModuleStart, what: string): Promise<unknown> {
  return innerOf(self).scheduler.spawner.loadExport(start.module, start.exported, what);
}
