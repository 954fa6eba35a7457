/** The data directory of local mode: its default location, and its first use. */
import { existsSync, realpathSync } from 'node:fs';
import { readdir, writeFile } from 'node:fs/promises';
import { dirname, isAbsolute, join, sep } from 'node:path';
import { makeDirectory, realEnv } from '../../../runtime/internal.ts';
import { ensureCookie } from '../../storage/cookie-file.ts';
import { unusable } from '../../storage/error-messages.ts';
import { withTimeout } from '../../storage/timeout.ts';

/** `.quorate` beside the nearest package.json of `script`, or else of the working directory. */
export function localDirectory(script: string | null, workingDirectory: string = process.cwd()): string {
  const root = (script === null ? null : packageOf(script)) ?? packageOf(workingDirectory);
  return join(root ?? workingDirectory, '.quorate');
}

/** The application's main script. It is null for `node -e`, and for launchers such as next, tsx and vitest. */
export function mainScript(argv: readonly string[], environment: NodeJS.ProcessEnv): string | null {
  // PM2 starts a wrapper, and names the script in a variable. Child processes inherit that variable.
  const script = /\bProcessContainer\w*\.js$/.test(argv[1] ?? '') ? environment['pm_exec_path'] : argv[1];
  if (script === undefined || !isAbsolute(script)) return null;
  const real = existsSync(script) ? realpathSync(script) : script;
  return [script, real].some((path) => path.split(sep).includes('node_modules')) ? null : real;
}

function packageOf(path: string): string | null {
  if (existsSync(join(path, 'package.json'))) return path;
  return dirname(path) === path ? null : packageOf(dirname(path));
}

/** Creates the directory if it is missing, and resolves to its cookie. Rejects with `state_unusable`. */
export function prepareDirectory(path: string): Promise<string> {
  const prepare = async (): Promise<string> => {
    await makeDirectory(path);
    // A directory that has other files may be one that the application wants to commit.
    if ((await readdir(path)).length === 0) await writeFile(join(path, '.gitignore'), '*\n');
    return ensureCookie(path);
  };
  return withTimeout(prepare(), realEnv).catch((error: unknown) => Promise.reject(unusable(path, error)));
}
