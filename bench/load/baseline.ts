/** Loads an installed release of quorate, so that one run can measure it beside the current code. */
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Quorate from '../../kv/index.ts';

export type Library = typeof Quorate;

/** The forked OS processes inherit the choice through their environment. */
const VARIABLE = 'BENCH_BASELINE';

/** @throws if quorate is not installed in the directory */
export function setBaseline(directory: string): void {
  // npm runs its scripts in the root of the package, and passes on the directory in which it was called.
  const absolute = resolve(process.env['INIT_CWD'] ?? '.', directory);
  try {
    const entry = createRequire(join(absolute, 'index.js')).resolve(
      join(absolute, 'node_modules/quorate/package.json'),
    );
    process.env[VARIABLE] = entry;
  } catch (cause) {
    throw new Error(`quorate is not installed in ${absolute}; run npm install quorate pg ioredis there`, { cause });
  }
}

export function missingBaseline(): string | null {
  return process.env[VARIABLE] === undefined ? 'no release to compare with (see --baseline)' : null;
}

export function loadBaseline(): Promise<Library> {
  // Older versions of Node.js resolve the CommonJS entry, and the ES module lies beside it.
  const entry = createRequire(process.env[VARIABLE] as string).resolve('quorate');
  return import(pathToFileURL(entry.replace(/\.cjs$/, '.js')).href) as Promise<Library>;
}
