/**
 * Finds an export by module and name, for spawns by module and offloaded calls. The errors name the module, because a
 * wrong specifier is the most common mistake and the load often fails on another thread than the caller's.
 *
 * A module that another node names is never imported. `findRegistered` only looks it up in the application's table.
 */
import { messageOf, runtimeError } from '../../errors.ts';

/**
 * A function that can be called by module and export name. A spawned function receives `self` and then its arguments.
 * An `Agent` function receives the agent's state instead of `self`.
 */
export type PlacedFunction = (...args: never[]) => unknown;

/** Functions by module name and then by export name, such as `{ jobs: { render } }`. See `NodeOptions.modules`. */
export type ModuleTable = Readonly<Record<string, Readonly<Record<string, PlacedFunction>>>>;

/** Returns the function that the application registered under these names, if there is one. */
export function findRegistered(modules: ModuleTable, module: string, exported: string): PlacedFunction | undefined {
  const found = Object.hasOwn(modules, module) ? modules[module] : undefined;
  return found !== undefined && Object.hasOwn(found, exported) ? found[exported] : undefined;
}

/** Loads a module by a specifier from the application. */
export type ModuleLoader = (specifier: string) => Promise<Readonly<Record<string, unknown>>>;

type AnyFunction = (...args: never[]) => unknown;

const NOT_FOUND: readonly unknown[] = [
  'ERR_MODULE_NOT_FOUND',
  'MODULE_NOT_FOUND',
  'ENOENT',
  'ERR_PACKAGE_PATH_NOT_EXPORTED',
  'ERR_UNSUPPORTED_DIR_IMPORT',
  'ERR_INVALID_MODULE_SPECIFIER',
  'ERR_UNSUPPORTED_ESM_URL_SCHEME',
  'ERR_UNKNOWN_BUILTIN_MODULE',
];

/**
 * Returns an exported function. The module is imported unless `modules` has an entry with its name.
 *
 * @throws (rejects) `module_not_found`, `module_failed` if the module throws while it loads, `undef` if there is no
 * such function, or `badarg` for a relative specifier
 */
export async function loadFunction(
  modules: ModuleTable,
  load: ModuleLoader,
  module: string,
  exported: string,
  operation: string,
): Promise<AnyFunction> {
  const found = await loadExport(modules, load, module, exported, operation);
  if (typeof found === 'function') return found as AnyFunction;
  throw runtimeError('export_not_function', { operation, module, exported });
}

/** Like `loadFunction`, for an export of any type. */
export async function loadExport(
  modules: ModuleTable,
  load: ModuleLoader,
  module: string,
  exported: string,
  operation: string,
): Promise<unknown> {
  const registered = Object.hasOwn(modules, module) ? modules[module] : undefined;
  const loaded = registered ?? (await loadModule(load, module, operation));
  if (Object.hasOwn(loaded, exported)) return loaded[exported];
  throw runtimeError('missing_export', { operation, module, exported, known: Object.keys(loaded) });
}

async function loadModule(load: ModuleLoader, module: string, operation: string): ReturnType<ModuleLoader> {
  if (/^\.{1,2}(?:\/|$)/.test(module)) {
    throw runtimeError('relative_module', { operation, module });
  }
  try {
    return await load(module);
  } catch (error) {
    const code = (error as { code?: unknown } | null)?.code;
    throw runtimeError(
      NOT_FOUND.includes(code) ? 'module_not_found' : 'module_failed',
      { operation, module, why: messageOf(error) },
      error,
    );
  }
}
