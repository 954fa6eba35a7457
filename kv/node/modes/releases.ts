/**
 * Keeps a new data directory out of the places that the next deploy abandons, after which the application would start
 * empty. A directory that has data is always used, and so is a link to a shared directory.
 */
import { existsSync, realpathSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { nodeError } from '../error-messages.ts';

/** The path and the directories above it, nearest first. */
export function ancestorsOf(path: string): string[] {
  return dirname(path) === path ? [path] : [path, ...ancestorsOf(dirname(path))];
}

/** The real path of the nearest directory that exists. */
export function existingPartOf(path: string): string {
  return realpathSync(ancestorsOf(path).find((one) => existsSync(one)) ?? path);
}

/** Recognizes `releases/42`, and the target of a link `current` beside the directory or beside its parent. */
function isRelease(directory: string): boolean {
  const parent = dirname(directory);
  if (basename(parent) === 'releases' && /\d/.test(basename(directory))) return true;
  const links = [parent, dirname(parent)].map((one) => join(one, 'current'));
  return links.some((link) => link !== directory && existsSync(link) && realpathSync(link) === directory);
}

/** `application` is a path of the running code. @throws `badarg` if `path` is new and in its release directory */
export function assertOutlivesRelease(path: string, application: string): void {
  if (hasData(path)) return;
  // This is what `mv` leaves if its target exists.
  const nested = join(path, '.quorate');
  if (hasData(nested)) throw nodeError('data_dir_nested', { path, found: nested });
  const own = ancestorsOf(existingPartOf(application));
  const release = ancestorsOf(existingPartOf(path)).find((one) => own.includes(one) && isRelease(one));
  if (release !== undefined) throw nodeError('data_dir_in_release', { path, found: release });
}

function hasData(path: string): boolean {
  return existsSync(join(path, 'hard-state'));
}
