/**
 * Detects that the library is loaded more than once. Each copy has its own classes and default node, so mixing copies
 * fails silently: `self()` finds no process, type guards match nothing, and tuples arrive as lists. Loading a copy from
 * a new location emits a warning, and related errors mention the copies.
 *
 * Copies that each run their own nodes work correctly, and the warning can be disabled by its code. There is no warning
 * when the same file is evaluated again, for example by a test runner that resets modules.
 */
import { fileURLToPath } from 'node:url';
import { warnOrLose } from './log.ts';
import { isRequired } from './required.ts';

const COPIES: unique symbol = Symbol.for('quorate.copies');
const SITES: unique symbol = Symbol.for('quorate.copies.sites');
const INSTALLED_IN = /[\\/]dist[\\/](?:package[\\/])?runtime[\\/]copies\.js$/;
/** The CommonJS build, which `require` loads on Node.js versions that cannot require an ES module. */
const REQUIRED = /[\\/]dist[\\/]package[\\/]required\.cjs$/;
/** The suffix for the location of a copy that a loader has compiled to CommonJS. */
const COMPILED = ' as CommonJS';
/** The location of the copy that runs on the worker threads of a bundled application (node/bundled.ts). */
const THREADS = 'quorate:threads';

/** The location of each copy, in load order. All copies share this array. */
const places = ((globalThis as { [COPIES]?: string[] })[COPIES] ??= []);
/** For each bundle URL, the stack trace of the first copy that registered from that bundle. */
const sites = ((globalThis as { [SITES]?: Record<string, Error> })[SITES] ??= {});

register(import.meta.url.startsWith('file:') ? fileURLToPath(import.meta.url) : import.meta.url);

function register(path: string): void {
  // The location is the installation directory, or the path of the bundle.
  const place = path.replace(INSTALLED_IN, isRequired ? COMPILED : '');
  const isTwice = !INSTALLED_IN.test(path) && !REQUIRED.test(path) && isTwiceInBundle();
  const isNew = isTwice || (places.length > 0 && !places.includes(place));
  places.push(place);
  if (isNew) warnOrLose({ code: 'copies', places: distinctPlaces(), remedy: remedy() });
}

/**
 * Two copies in one bundle register from different lines. A bundle that is evaluated again registers from the same line
 * or under a new URL.
 */
function isTwiceInBundle(): boolean {
  const here = new Error();
  const first = (sites[import.meta.url] ??= here);
  const siteOf = ({ stack }: Error): unknown => String(stack).split('\n')[1];
  return first !== here && siteOf(first) !== siteOf(here);
}

/** Chooses the advice that fits the locations of the copies. */
function remedy(): string {
  if (places.includes(THREADS))
    return (
      'To run code of a bundled application on worker threads, set `threadEntry: import.meta.url`, and in the same file add ' +
      '`export default createThreadEntry()`'
    );
  const both = 'The package is both imported and required.';
  if (places.some((place) => places.includes(place + COMPILED)))
    return `${both} Under tsx, put "type": "module" into package.json and do not load quorate from .cts or .cjs files`;
  if (places.some((place) => REQUIRED.test(place) && places.includes(place.replace(REQUIRED, ''))))
    return `${both} Use only import or only require, or upgrade to Node.js 20.19, 22.12 or later`;
  const external = 'Leave quorate out of the bundle (esbuild: --external:quorate, Next.js: serverExternalPackages)';
  if (Object.keys(sites).length > 0)
    return `Each bundle has its own copy, or two if it both imports and requires quorate. ${external}, and install only one version (npm ls quorate)`;
  if (new Set(places).size === 1)
    return `The package was evaluated more than once. Do not reset its modules between tests. ${external}`;
  return 'Install a single version: `npm ls quorate` shows which packages depend on it. Libraries should list it in peerDependencies';
}

/** Returns a hint to append to an error that another copy may have caused. It is empty if there is only one copy. */
export function describeCopies(): string {
  if (places.length < 2) return '';
  return `. The cause may be another copy of the library: quorate is loaded ${places.length} times, from ${distinctPlaces().join(' and from ')}. ${remedy()}`;
}

/**
 * Lists the locations from which the library was loaded. A CommonJS bundle has no `import.meta`, so its location is
 * only a URL scheme.
 */
function distinctPlaces(): string[] {
  return [...new Set(places)].map((place) => (place === 'quorate:' ? 'this bundle' : place));
}
