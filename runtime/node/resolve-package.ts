/**
 * Resolves a package specifier as an `import` in the application would, using the `exports` of installed packages and
 * of the application itself. Node.js resolves specifiers only for the calling module, unless an experimental API is
 * used.
 *
 * Source: the Node.js documentation, "Modules: Packages" and the resolution algorithm in "Modules: ECMAScript modules".
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const CONDITIONS: readonly string[] = ['node', 'import', 'default'];
const SPECIFIER = /^((?:@[^/\\%]+\/)?[^./\\%@#][^/\\%]*)(\/.*)?$/;

interface PackageFile {
  readonly name?: unknown;
  readonly exports?: unknown;
}

/** Returns the module's file URL, or undefined if it is not found. A custom loader may still be able to find it. */
export function resolvePackage(specifier: string, from: string): string | undefined {
  const [, name, subpath = ''] = SPECIFIER.exec(specifier) ?? [];
  if (name === undefined || !from.startsWith('file:')) return undefined;
  const require = createRequire(from);
  for (const directory of candidates(require, specifier, name, fileURLToPath(from))) {
    const found = readPackage(directory);
    if (found === undefined) continue;
    if (found.exports === undefined || found.exports === null) return resolvePlain(require, specifier);
    const target = resolveExports(found.exports, `.${subpath}`);
    return target === undefined ? undefined : pathToFileURL(join(directory, target)).href;
  }
  return undefined;
}

/** Lists the directories to search: the application's own package if it has that name, then installed packages. */
function candidates(require: NodeJS.Require, specifier: string, name: string, from: string): string[] {
  const places = (require.resolve.paths(specifier) ?? []).map((modules) => join(modules, name));
  for (let directory = from; directory !== dirname(directory); directory = dirname(directory)) {
    const own = readPackage(directory);
    if (own === undefined) continue;
    return own.name === name && own.exports !== undefined ? [directory, ...places] : places;
  }
  return places;
}

function readPackage(directory: string): PackageFile | undefined {
  try {
    return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as PackageFile;
  } catch {
    return undefined;
  }
}

/** Resolves a package that has no `exports`, using the algorithm of `require`. */
export function resolvePlain(require: NodeJS.Require, specifier: string): string | undefined {
  try {
    return pathToFileURL(require.resolve(specifier)).href;
  } catch {
    return undefined;
  }
}

function resolveExports(exports: unknown, subpath: string): string | undefined {
  const isMap =
    typeof exports === 'object' && exports !== null && Object.keys(exports).some((key) => key.startsWith('.'));
  if (!isMap) return subpath === '.' ? resolveTarget(exports, '') : undefined;
  const map = exports as Readonly<Record<string, unknown>>;
  if (Object.hasOwn(map, subpath)) return resolveTarget(map[subpath], '');
  // The most specific pattern wins, which is the one with the longest prefix before its `*`.
  const patterns = Object.keys(map).filter((key) => key.includes('*'));
  patterns.sort((a, b) => b.indexOf('*') - a.indexOf('*') || b.length - a.length);
  for (const pattern of patterns) {
    const [start = '', end = ''] = pattern.split('*');
    const fits = subpath.startsWith(start) && subpath.endsWith(end) && subpath.length > start.length + end.length;
    if (fits) return resolveTarget(map[pattern], subpath.slice(start.length, subpath.length - end.length));
  }
  return undefined;
}

/** @param star the text that the `*` of the pattern matched */
function resolveTarget(target: unknown, star: string): string | undefined {
  if (typeof target === 'string') return target.startsWith('./') ? target.replaceAll('*', star) : undefined;
  if (Array.isArray(target))
    return target.map((each) => resolveTarget(each, star)).find((found) => found !== undefined);
  if (typeof target !== 'object' || target === null) return undefined;
  for (const [condition, inner] of Object.entries(target)) {
    const found = CONDITIONS.includes(condition) ? resolveTarget(inner, star) : undefined;
    if (found !== undefined) return found;
  }
  return undefined;
}
