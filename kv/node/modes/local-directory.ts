/** The data directory of local mode: its default location, and its first use. */
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { readdir, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, isAbsolute, join, relative, sep } from 'node:path';
import { makeDirectory, realEnv } from '../../../runtime/internal.ts';
import { ensureCookie } from '../../storage/cookie-file.ts';
import { unusable } from '../../storage/error-messages.ts';
import { withTimeout } from '../../storage/timeout.ts';
import { nodeError } from '../error-messages.ts';
import { ancestorsOf } from './releases.ts';

const DEFAULT_NAME = '.quorate';
/** The directories that builds delete and write again, some with a package.json. */
const BUILD_OUTPUT = /^\.?(?:dist|build|out|output|next)(?:-|$)/;

interface Manifest {
  readonly name?: unknown;
}

/** `.quorate` beside the package.json of `script`, or else of the working directory. Build output does not count. */
export function localDirectory(script: string | null, workingDirectory: string = process.cwd()): string {
  const nearest = nearestPackage(script, workingDirectory);
  const root = projectOf(nearest);
  const { name } = manifestOf(nearest);
  // A monorepo builds several applications into one directory, and they must not share a store.
  const isOther = typeof name === 'string' && name !== manifestOf(root).name;
  return join(root, isOther ? `${DEFAULT_NAME}-${encodeURIComponent(name)}` : DEFAULT_NAME);
}

/**
 * Returns `localDirectory`, unless the application would start empty there although it has data, now or after the next
 * deploy. `deployed` is the evidence that the application is deployed.
 *
 * @throws `badarg`
 */
export function lastingLocalDirectory(script: string | null, deployed: string | null): string {
  const path = localDirectory(script);
  // Version 0.1.0 kept the data in the build output.
  const former = join(nearestPackage(script, process.cwd()), DEFAULT_NAME);
  if (former !== path && existsSync(former) && !(existsSync(path) && realpathSync(former) === realpathSync(path)))
    throw nodeError('data_dir_moved', { found: former, path });
  if (existsSync(path)) return path;
  // A deploy may unpack each release anywhere, so no place near the code is known to last.
  if (deployed !== null) throw nodeError('data_dir_not_lasting', { path, why: deployed });
  const other = dataOfOtherCopy(dirname(path));
  if (other === undefined) return path;
  throw nodeError('data_dir_not_lasting', { path, why: `another copy of this application has its data in ${other}` });
}

/** Finds the data of `app-1.0` for `app-1.1`. A Git checkout is updated in place, so its data is its own. */
function dataOfOtherCopy(root: string): string | undefined {
  const { name } = manifestOf(root);
  const parent = dirname(root);
  if (name === undefined || existsSync(join(root, '.git')) || parent === realpathSync(tmpdir())) return undefined;
  return orElse(() => readdirSync(parent), [])
    .map((entry) => join(parent, entry, DEFAULT_NAME))
    .find((path) => path !== join(root, DEFAULT_NAME) && existsSync(path) && manifestOf(dirname(path)).name === name);
}

function nearestPackage(script: string | null, workingDirectory: string): string {
  return (script === null ? undefined : packageOf(script)) ?? packageOf(workingDirectory) ?? workingDirectory;
}

/** The package whose build has written `directory`, or else `directory` itself. */
function projectOf(directory: string): string {
  const own = manifestOf(directory);
  const isOutputOf = (outer: string): boolean =>
    BUILD_OUTPUT.test(relative(outer, directory).split(sep)[0] ?? '') ||
    (own.name === undefined ? Object.keys(own).join() === 'type' : own.name === manifestOf(outer).name);
  for (const outer of ancestorsOf(directory)) {
    if (outer !== directory && existsSync(join(outer, 'package.json')) && isOutputOf(outer)) return projectOf(outer);
    // A package above the repository has not built it.
    if (existsSync(join(outer, '.git'))) break;
  }
  return directory;
}

function manifestOf(directory: string): Manifest {
  return orElse(() => Object(JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8').trim())) as Manifest, {});
}

/** The directories around an application may belong to other users. */
function orElse<T>(read: () => T, otherwise: T): T {
  try {
    return read();
  } catch {
    return otherwise;
  }
}

/** The application's main script. It is null for `node -e`, and for launchers such as next, tsx and vitest. */
export function mainScript(
  argv: readonly string[] = process.argv,
  environment: NodeJS.ProcessEnv = process.env,
): string | null {
  // PM2 starts a wrapper, and names the script in a variable. Child processes inherit that variable.
  const script = /\bProcessContainer\w*\.js$/.test(argv[1] ?? '') ? environment['pm_exec_path'] : argv[1];
  if (script === undefined || !isAbsolute(script)) return null;
  const real = existsSync(script) ? realpathSync(script) : script;
  return [script, real].some((path) => path.split(sep).includes('node_modules')) ? null : real;
}

function packageOf(path: string): string | undefined {
  return ancestorsOf(path).find((directory) => existsSync(join(directory, 'package.json')));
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
