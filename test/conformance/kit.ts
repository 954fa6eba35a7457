/**
 * Loads the conformance kits in `kits/`, runs their scenarios and compares the traces with the answers recorded from
 * OTP 25. See README.md in this directory.
 */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { repositoryRoot } from '../../scripts/repository.ts';
import { appliesTo, type Placement } from './signals/placements.ts';
import type { Scenario } from './signals/scenario.ts';
import type { SupervisorsScenario } from './supervisors/runner.ts';

export type KitName = 'signals' | 'supervisors';

export interface ScenarioFile<S extends NamedScenario = Scenario> {
  readonly path: string;
  readonly scenario: S;
}

export interface Kit<S extends NamedScenario = NamedScenario> {
  readonly name: KitName;
  readonly directory: string;
  readonly files: readonly ScenarioFile<S>[];
}

export type SignalsKit = Kit<Scenario>;
export type SupervisorsKit = Kit<SupervisorsScenario>;

interface NamedScenario {
  readonly name: string;
}

export interface Comparison {
  readonly passed: number;
  /** The names of the scenarios that failed. */
  readonly failed: readonly string[];
  /** The expected and actual traces of the failed scenarios. */
  readonly report: string;
}

export const KITS_DIRECTORY: string = join(repositoryRoot, 'test', 'conformance', 'kits');

export function loadSignalsKit(): SignalsKit {
  return loadKit<Scenario>('signals');
}

export function loadSupervisorsKit(): SupervisorsKit {
  return loadKit<SupervisorsScenario>('supervisors');
}

/** @throws when the kit is missing or empty, or when its scenarios and recorded answers do not pair up */
export function loadKit<S extends NamedScenario>(name: KitName, parent: string = KITS_DIRECTORY): Kit<S> {
  const directory = join(parent, name);
  const scenarios = listJsonFiles(join(directory, 'scenarios'));
  assert.notEqual(scenarios.length, 0, `The conformance kit in ${directory} has no scenarios.`);
  // A failed assertion without a message prints the names that differ.
  assert.deepEqual(listJsonFiles(join(directory, 'golden')), scenarios);
  return { name, directory, files: scenarios.map((file) => readJson<S>(join(directory, 'scenarios', file))) };
}

function listJsonFiles(parent: string): string[] {
  return readdirSync(parent, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.json'))
    .sort();
}

function readJson<S extends NamedScenario>(path: string): ScenarioFile<S> {
  return { path, scenario: JSON.parse(readFileSync(path, 'utf8')) as S };
}

export function readScenario(path: string): ScenarioFile {
  return readJson<Scenario>(path);
}

export function filesFor(kit: SignalsKit, placement: Placement): readonly ScenarioFile[] {
  return kit.files.filter(({ scenario }) => appliesTo(placement, scenario));
}

/** The group of a scenario is the directory that contains it, such as `one_for_all`. */
export function groupOf({ scenario }: ScenarioFile<NamedScenario>): string {
  return scenario.name.split('/')[0] ?? '';
}

/** Runs the scenarios in the given placement and asserts that every trace matches its recorded answer. */
export async function assertConforms(kit: Kit, placement: string, files: Kit['files']): Promise<void> {
  assert.notEqual(files.length, 0);
  const { passed, failed, report } = compareTraces(kit, files, await runInProgram(kit.name, placement, files));
  assert.deepEqual(failed, [], report);
  assert.equal(passed, files.length, report);
}

/** Runs the scenarios in a child process and resolves to its traces, one per line. */
export async function runInProgram(
  kit: KitName,
  placement: string,
  files: readonly { readonly path: string }[],
): Promise<string> {
  const main = fileURLToPath(new URL('./main.js', import.meta.url));
  const args = [main, kit, '--placement', placement, ...files.map(({ path }) => path)];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  let traces = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (traces += text));
  await once(child, 'close');
  return traces;
}

/** Compares traces with the recorded answers, using the kit's compare.mjs. A scenario without a trace fails. */
export function compareTraces(kit: Kit, files: readonly { readonly path: string }[], traces: string): Comparison {
  const directory = mkdtempSync(join(tmpdir(), 'conformance-'));
  try {
    for (const { path } of files) {
      const file = relative(join(kit.directory, 'scenarios'), path);
      cpSync(path, join(directory, 'scenarios', file));
      cpSync(join(kit.directory, 'golden', file), join(directory, 'golden', file));
    }
    const given = join(directory, 'traces.jsonl');
    writeFileSync(given, traces);
    const compare = join(kit.directory, 'compare.mjs');
    const { stdout } = spawnSync(process.execPath, [compare, join(directory, 'golden'), given], { encoding: 'utf8' });
    const failed = [...stdout.matchAll(/^FAIL (\S+)$/gm)].map(([, name = '']) => name);
    return { passed: Number(/^(\d+) passed/m.exec(stdout)?.[1] ?? 0), failed, report: stdout };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
