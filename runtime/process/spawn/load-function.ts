/**
 * Finding what a module exports, by module and name: for spawns by module, offloaded calls and whatever else names its
 * code. The errors name the module: the wrong specifier is the most frequent mistake there, and the thread that failed
 * to load it is often not the one that asked.
 *
 * What another node names is never loaded, only looked up among what the application registered (`findRegistered`).
 */
import { messageOf, runtimeError } from '../../errors.ts';

/** A function that can be started by name: gets the process, or the state of an agent, and the arguments. */
export type PlacedFunction = (...args: never[]) => unknown;

/** What other nodes may start here: module name -> exported name -> function. */
export type ModuleTable = Readonly<Record<string, Readonly<Record<string, PlacedFunction>>>>;

/** The function of that name that the application registered. */
export function findRegistered(modules: ModuleTable, module: string, exported: string): PlacedFunction | undefined {
  const found = Object.hasOwn(modules, module) ? modules[module] : undefined;
  return found !== undefined && Object.hasOwn(found, exported) ? found[exported] : undefined;
}

/** Loads a module by the specifier that a program gave. */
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
 * A module is loaded unless the application registered one under that name in `modules`.
 *
 * @throws (rejects) `module_not_found`, `module_failed` (it was found, and threw while it was loaded), `undef`,
 * `badarg` for a relative specifier
 */
export async function loadFunction(
  modules: ModuleTable,
  load: ModuleLoader,
  module: string,
  exported: string,
  what: string,
): Promise<AnyFunction> {
  const found = await loadExport(modules, load, module, exported, what);
  if (typeof found === 'function') return found as AnyFunction;
  throw runtimeError('export_not_function', { operation: what, module, exported });
}

/** As `loadFunction` for any value. */
export async function loadExport(
  modules: ModuleTable,
  load: ModuleLoader,
  module: string,
  exported: string,
  what: string,
): Promise<unknown> {
  const registered = Object.hasOwn(modules, module) ? modules[module] : undefined;
  const loaded = registered ?? (await loadModule(load, module, what));
  if (Object.hasOwn(loaded, exported)) return loaded[exported];
  throw runtimeError('missing_export', { operation: what, module, exported, known: Object.keys(loaded) });
}

async function loadModule(load: ModuleLoader, module: string, what: string): ReturnType<ModuleLoader> {
  if (/^\.{1,2}(?:\/|$)/.test(module)) {
    throw runtimeError('relative_module', { operation: what, module });
  }
  try {
    return await load(module);
  } catch (error) {
    const code = (error as { code?: unknown } | null)?.code;
    throw runtimeError(
      NOT_FOUND.includes(code) ? 'module_not_found' : 'module_failed',
      { operation: what, module, why: messageOf(error) },
      error,
    );
  }
}
