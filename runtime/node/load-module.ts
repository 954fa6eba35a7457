/**
 * Loads the module of a spawn or an offloaded call. Package names are resolved from the application, not from this
 * library. Worker threads inherit the application's loaders (`node --import LOADER app.ts`), but tsx needs extra setup
 * (see tsx.ts).
 */
import { createRequire, isBuiltin } from 'node:module';
import { isAbsolute } from 'node:path';
import { pathToFileURL } from 'node:url';
import vm from 'node:vm';
import type { ModuleLoader } from '../process/spawn/load-function.ts';
import { assertFreeDescriptors } from './file-descriptors.ts';
import { importModule } from './own-copy.ts';
import { resolvePackage, resolvePlain } from './resolve-package.ts';
import { registerTsx } from './tsx.ts';

/** Node.js 24 retries an import that failed for lack of file descriptors. Node.js 20 caches the failure. */
const CACHES_FAILED_IMPORTS = Number.parseInt(process.versions.node, 10) < 24;
/** The optional peer dependencies of this package. */
const DRIVERS: readonly string[] = ['pg', 'redis', 'ioredis'];
const tried = new Set<string>();

/** Imports a URL. It first checks for free file descriptors if a failure would be permanent. */
export async function loadUrl(url: string): ReturnType<ModuleLoader> {
  if (CACHES_FAILED_IMPORTS && url.startsWith('file:') && !tried.has(url)) {
    assertFreeDescriptors('Cannot read the module');
    tried.add(url);
  }
  return importModule(url);
}

/** The default base for resolving package names: the application's main module, or else the working directory. */
export function defaultResolveFrom(): string {
  const [, given = ''] = process.argv;
  // PM2 starts a wrapper, and names the script in a variable. Child processes inherit that variable.
  const main = /\bProcessContainer\w*\.js$/.test(given) ? (process.env['pm_exec_path'] ?? given) : given;
  if (!isAbsolute(main)) return pathToFileURL(`${process.cwd()}/`).href;
  // The argument may be a directory or a symbolic link, which Node.js has resolved in the same way.
  return resolvePlain(createRequire(main), main) ?? pathToFileURL(main).href;
}

/** @param resolveFrom the file URL of an application module, or of a directory with a trailing slash */
export function createModuleLoader(resolveFrom: string): ModuleLoader {
  let importFromApplication: ModuleLoader | null = null;
  return async (specifier) => {
    await registerTsx();
    if (isAbsolute(specifier)) return loadUrl(pathToFileURL(specifier).href);
    if (URL.canParse(specifier) || isBuiltin(specifier)) return loadUrl(specifier);
    const url = resolvePackage(specifier, resolveFrom);
    if (url !== undefined) return loadUrl(url);
    // A package manager makes peer dependencies visible to this package, wherever the main module is.
    if (DRIVERS.includes(specifier))
      return loadUrl(pathToFileURL(createRequire(import.meta.url).resolve(specifier)).href);
    importFromApplication ??= createImport(resolveFrom);
    return importFromApplication(specifier);
  };
}

/**
 * Creates an `import()` that behaves as if it were called from `from`. It handles specifiers that only the
 * application's loaders know, and produces the standard errors for missing modules. Node.js prints one experimental
 * warning for it.
 */
function createImport(from: string): ModuleLoader {
  const script = new vm.Script('(specifier) => import(specifier)', {
    filename: from,
    importModuleDynamically: vm.constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
  });
  return script.runInThisContext() as ModuleLoader;
}
