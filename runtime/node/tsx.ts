/**
 * Registers tsx, the TypeScript loader, in worker threads. Workers inherit the application's command-line options, but
 * on Node.js versions without `module.registerHooks`, tsx activates only on the main thread. Other threads must call
 * its API.
 */
import module from 'node:module';
import { pathToFileURL } from 'node:url';
import { isMainThread } from 'node:worker_threads';
import { resolvePackage } from './resolve-package.ts';

/** Matches the directory in the loader URL that the `tsx` command passes to Node.js. */
const LOADER = /^(?:file:.*\/tsx\/dist\/)(?=loader\.mjs$|esm\/index\.mjs$)/;

let registered: Promise<void> | null = null;

/** Registers tsx once per thread, if the application uses it. Rejects if tsx fails to load. */
export function registerTsx(): Promise<void> {
  registered ??= register();
  return registered;
}

async function register(): Promise<void> {
  if (isMainThread || 'registerHooks' in module) return;
  const nodeOptions = [...process.execArgv, ...(process.env['NODE_OPTIONS'] ?? '').split(/\s+/)];
  const found = findTsx(nodeOptions);
  if (found === null) return;
  const tsx = (await import(found)) as { register(): unknown };
  tsx.register();
}

/** Returns the URL of tsx's API if these Node.js options load tsx, or null. */
function findTsx(options: readonly string[]): string | null {
  for (const option of options) {
    const value = option.replace(/^--(import|loader|experimental-loader)=/, '');
    const [directory] = LOADER.exec(value) ?? [];
    if (directory !== undefined) return `${directory}esm/api/index.mjs`;
    if (value === 'tsx' || value === 'tsx/esm') {
      return resolvePackage('tsx/esm/api', pathToFileURL(`${process.cwd()}/`).href) ?? null;
    }
  }
  return null;
}
