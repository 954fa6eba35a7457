/**
 * Loads code by module and export name. A module name from another node must never get here unless the application
 * registered it, so every server that takes one checks the origin of the request when it arrives (see `NodeLocal`).
 */
import { innerOf } from '../../runtime/internal.ts';
import type { Self } from '../../runtime/index.ts';

/** Names a function or server class by its module and export. Unlike a function, it can be sent to another thread. */
export interface ModuleStart {
  /** The URL or specifier of the module, typically `import.meta.url`. */
  readonly module: string;
  /** The name of the export. */
  readonly exported: string;
  /** The arguments to pass. Default: none. */
  readonly args?: readonly unknown[];
}

type AnyFunction = (...args: unknown[]) => unknown;

/**
 * Loads the function that `start` names. `what` names the operation in error messages.
 * @throws (rejects) `module_not_found`, `module_failed`, `undef`, `badarg`
 */
export async function loadFunction(self: Self, start: ModuleStart, what: string): Promise<AnyFunction> {
  return (await innerOf(self).scheduler.spawner.loadFunction(start.module, start.exported, what)) as AnyFunction;
}

export async function loadExport(self: Self, start: ModuleStart, what: string): Promise<unknown> {
  return innerOf(self).scheduler.spawner.loadExport(start.module, start.exported, what);
}
