/**
 * How often this library is loaded here. Two copies break without a sound: each has classes and a default node of its
 * own, so that `self()` of one finds no process of the other, its guards match nothing, and its tuples arrive as lists.
 * Whoever loads a second one from another place is warned, once; what fails later says so too.
 *
 * Side by side, each with nodes of its own, they work: then the warning can be switched off by its code. One file that
 * is evaluated again (by a bundler in development, by a test runner that resets modules) is no second installation, and
 * only what fails speaks of it.
 */
import { fileURLToPath } from 'node:url';
import { warnOrLose } from './log.ts';
import { isRequired } from './required.ts';

const COPIES: unique symbol = Symbol.for('quorate.copies');
const SITES: unique symbol = Symbol.for('quorate.copies.sites');
const INSTALLED_IN = /[\\/]dist[\\/](?:package[\\/])?runtime[\\/]copies\.js$/;
/** What `require` gets where it cannot load a module. */
const REQUIRED = /[\\/]dist[\\/]package[\\/]required\.cjs$/;
/** Behind the folder of a copy that a loader has compiled for `require`. */
const COMPILED = ' as CommonJS';
/** What the threads of a bundled program run (node/bundled.ts). */
const THREADS = 'quorate:threads';

/** Where each was loaded from, in that order; common to all of them. */
const places = ((globalThis as { [COPIES]?: string[] })[COPIES] ??= []);
/** By the URL of each bundle that has a copy: where in it the first one came here. */
const sites = ((globalThis as { [SITES]?: Record<string, Error> })[SITES] ??= {});

register(import.meta.url.startsWith('file:') ? fileURLToPath(import.meta.url) : import.meta.url);

function register(path: string): void {
  // the folder of the installation, or the file that a bundler made of it, whatever that is called
  const place = path.replace(INSTALLED_IN, isRequired ? COMPILED : '');
  const isTwice = !INSTALLED_IN.test(path) && !REQUIRED.test(path) && isTwiceInBundle();
  const isNew = isTwice || (places.length > 0 && !places.includes(place));
  places.push(place);
  if (isNew) warnOrLose({ code: 'copies', places: distinctPlaces(), remedy: remedy() });
}

/** Two copies in one file come here on different lines of it; one evaluated again on the same, or by a new URL. */
function isTwiceInBundle(): boolean {
  const here = new Error();
  const first = (sites[import.meta.url] ??= here);
  const siteOf = ({ stack }: Error): unknown => String(stack).split('\n')[1];
  return first !== here && siteOf(first) !== siteOf(here);
}

/** What helps, by where the copies are from. */
function remedy(): string {
  if (places.includes(THREADS))
    return (
      'For code of a bundled program on other threads give `threadEntry: import.meta.url`, and in the same file ' +
      '`export default createThreadEntry()`'
    );
  const both = 'It is both imported and required:';
  if (places.some((place) => places.includes(place + COMPILED)))
    return `${both} under tsx all files have to be of one kind, so put "type": "module" into package.json, and have no .cts or .cjs use it`;
  if (places.some((place) => REQUIRED.test(place) && places.includes(place.replace(REQUIRED, ''))))
    return `${both} use only one of import and require, or Node 20.19, 22.12 or newer`;
  const loaded = 'Have it loaded by Node (esbuild: --external:quorate, Next.js: serverExternalPackages)';
  if (Object.keys(sites).length > 0)
    return `Each bundle has a copy of its own, and two if it both imports and requires quorate. ${loaded}, and install only one (npm ls quorate)`;
  if (new Set(places).size === 1)
    return `It was evaluated again: do not reset it with the modules of a test. ${loaded}`;
  return 'Install one for all: `npm ls quorate` shows who brings which; a library has it in its peerDependencies';
}

/** For the end of a message about something that another copy may have made; empty when there is none. */
export function describeCopies(): string {
  if (places.length < 2) return '';
  return `. It may be of another copy: quorate is loaded ${places.length} times here, from ${distinctPlaces().join(' and from ')}. ${remedy()}`;
}

/** A bundle of CommonJS has no `import.meta`, and so no more than a scheme for a place. */
function distinctPlaces(): string[] {
  return [...new Set(places)].map((place) => (place === 'quorate:' ? 'this bundle' : place));
}
