/** Installs this package from its tarball into a temporary application outside the repository, as a user would. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { forNpm } from '../../scripts/environment.ts';
import { stagedPackage } from './package.ts';
import { pack, stageRepository } from '../../scripts/package-check.ts';
import { repositoryRoot } from '../../scripts/repository.ts';

/** The Next.js packages, which are too large to be dependencies of this repository. */
export const NEXT: readonly string[] = ['next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1'];

export interface Installed {
  readonly directory: string;
  readonly tarball: string;
  /** Writes a file into the application and returns its path. */
  write(name: string, text: string): string;
  remove(): void;
}

/**
 * Creates an application and installs this package in it.
 *
 * @param tools dependencies of this repository to link into the application
 * @param options additional arguments for `npm install`
 * @param packed an existing tarball to install instead of packing a new one
 */
export async function installPackage(
  tools: readonly string[],
  options: readonly string[] = [],
  packed?: string,
): Promise<Installed> {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-installed-')));
  const write = (name: string, text: string): string => {
    const path = join(directory, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
    return path;
  };
  write('package.json', '{ "private": true }');
  const args = ['install', '--prefer-offline', '--no-audit', '--no-fund', '--ignore-scripts', '--loglevel=error'];
  const tarball = packed ?? pack(stagedPackage ?? (await stageRepository(join(directory, 'staged'))), directory);
  const { status, stderr } = spawnSync('npm', [...args, ...options, tarball], {
    cwd: directory,
    encoding: 'utf8',
    env: forNpm(),
  });
  assert.equal(status, 0, stderr);
  for (const tool of tools) {
    symlinkSync(join(repositoryRoot, 'node_modules', tool), join(directory, 'node_modules', tool));
  }
  return { directory, tarball, write, remove: () => rmSync(directory, { recursive: true, force: true }) };
}

/** An application with more packages from npm. Without a network, the test is skipped, or fails in CI. */
export async function installWith(t: TestContext, packages: readonly string[]): Promise<Installed | null> {
  try {
    const application = await installPackage([], packages);
    t.after(application.remove);
    return application;
  } catch (error) {
    const isOffline = /\b(?:ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ETIMEDOUT|ENOTCACHED)\b/.test(String(error));
    if (!isOffline || process.env['CI'] === 'true') throw error;
    t.skip(`cannot download ${packages.join(', ')}`);
    return null;
  }
}
