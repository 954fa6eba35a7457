/**
 * The npm packages of the systems that actors are compared to. They are not dependencies, so each driver declares the
 * few types that it needs.
 */
import { existsSync, readFileSync } from 'node:fs';

const RANGES = {
  'pg-boss': '12',
  'graphile-worker': '0.18',
  bullmq: '6',
  '@dbos-inc/dbos-sdk': '5',
  '@restatedev/restate-sdk': '1',
  '@restatedev/restate-server': '1',
  workerd: '1',
} as const;

type PackageName = keyof typeof RANGES;

const NAMES = Object.keys(RANGES) as PackageName[];
const NODE_MAJOR_MIN = 24;

/** No package needs its install script, and the script of a dependency of Restate would report the installation. */
export const INSTALL_COMMAND: string = [
  'npm install --no-save --ignore-scripts',
  ...NAMES.map((name) => `${name}@${RANGES[name]}`),
].join(' ');

/** Some of the packages do not export this file, so it cannot be resolved by name. */
const manifestOf = (name: PackageName): URL => new URL(`../../../node_modules/${name}/package.json`, import.meta.url);

export function missingPackage(name: PackageName): string | null {
  if (parseInt(process.versions.node) < NODE_MAJOR_MIN) return `${name} is measured on Node.js ${NODE_MAJOR_MIN}`;
  return existsSync(manifestOf(name)) ? null : `${name} is not installed (see --help)`;
}

/** The compiler does not look for a package whose name is a variable. */
export function loadPackage<Module>(name: PackageName): Promise<Module> {
  return import(name) as Promise<Module>;
}

/** Returns the name and the installed version of each package. */
export function readPackageVersions(): string[] {
  return NAMES.map((name) => {
    const { version } = JSON.parse(readFileSync(manifestOf(name), 'utf8')) as { version: string };
    return `\`${name}\` ${version}`;
  });
}
