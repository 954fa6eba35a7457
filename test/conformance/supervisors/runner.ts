/** Runs scenarios of the supervisor and gen_server kit and outputs one trace per scenario. */
import { readFileSync } from 'node:fs';
import { createPlace, type Place, type Placement, type Stage } from './placements.ts';
import { runServerScenario, type ServerScenario } from './server-scenario.ts';
import { runSupervisorScenario, type SupervisorScenario } from './supervisor-scenario.ts';
import type { Json } from './terms.ts';

/** The number of concurrent scenarios. It is low in the placements that wait in real time. */
const CONCURRENCY: Readonly<Record<Placement, number>> = { thread: 8, threads: 2, nodes: 1 };
/** The tolerated overrun of a wait. A step waits 30 ms, and the scenarios distinguish events that are 20 ms later. */
const LATE_MS_MAX = 15;
const ATTEMPTS_MAX = 10;
/** The values of `requires` that mark a scenario as relevant to the placement `nodes`. */
const MULTI_NODE_REQUIREMENTS = ['nodes', 'multi_call', 'global'];

export interface KitOutput {
  trace(line: string): void;
  /** Reports a scenario that could not be run. */
  failed(file: string, error: unknown): void;
}

/** A supervisor or gen_server scenario, as parsed from its file. */
export type SupervisorsScenario = Readonly<Record<string, unknown>> & { readonly name: string };

export interface KitFile {
  readonly path: string;
  readonly scenario: SupervisorsScenario;
}

export function readScenarios(paths: readonly string[]): KitFile[] {
  return paths.map((path) => ({ path, scenario: JSON.parse(readFileSync(path, 'utf8')) as SupervisorsScenario }));
}

function requiresOf({ scenario }: KitFile): readonly string[] {
  return (scenario['requires'] ?? []) as readonly string[];
}

/**
 * Scenarios with several nodes run only in the placement `nodes`. A `burst` kills two children and records the order
 * of their exits, which is defined only if both children share a thread.
 */
export function appliesTo(placement: Placement, kitFile: KitFile): boolean {
  if (placement === 'nodes') return requiresOf(kitFile).some((need) => MULTI_NODE_REQUIREMENTS.includes(need));
  const steps = (kitFile.scenario['steps'] ?? []) as readonly { readonly op?: unknown }[];
  return !steps.some(({ op }) => op === 'start_node' || (op === 'burst' && placement === 'threads'));
}

/** Resolves to the number of scenarios that could not be run. */
export async function runSupervisorKit(
  files: readonly KitFile[],
  placement: Placement,
  output: KitOutput,
): Promise<number> {
  // A thread has only one global registry, so the scenarios that use it run one at a time.
  const isGlobal = (file: KitFile): boolean => requiresOf(file).includes('global');
  const applying = files.filter((file) => appliesTo(placement, file));
  const together = applying.filter((file) => !isGlobal(file));
  const alone = applying.filter(isGlobal);
  const failures = await runAll(together, placement, CONCURRENCY[placement], output);
  return failures + (await runAll(alone, placement, 1, output));
}

async function runAll(
  files: readonly KitFile[],
  placement: Placement,
  concurrency: number,
  output: KitOutput,
): Promise<number> {
  const queue = [...files];
  let failures = 0;
  const work = async (): Promise<void> => {
    const place = await createPlace(placement);
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      try {
        output.trace(JSON.stringify(await runOne(next, place)));
      } catch (error) {
        failures += 1;
        output.failed(next.path, error);
      }
    }
    await place.close();
  };
  await Promise.all(Array.from({ length: Math.min(concurrency, queue.length) }, work));
  return failures;
}

/**
 * Runs a scenario. If a wait overran, the trace is meaningless and the scenario is run again, whatever the trace
 * contains. Waits never overrun in the placement `thread`.
 */
async function runOne({ scenario }: KitFile, place: Place): Promise<Json> {
  for (let attempt = 1; ; attempt++) {
    const stage = place.open();
    try {
      const trace = await runIn(stage, scenario);
      if (stage.lateMs <= LATE_MS_MAX || attempt === ATTEMPTS_MAX) return trace;
    } catch (error) {
      if (stage.lateMs <= LATE_MS_MAX || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

function runIn(stage: Stage, scenario: KitFile['scenario']): Promise<Json> {
  if ('supervisor' in scenario) return runSupervisorScenario(scenario as unknown as SupervisorScenario, stage);
  if ('servers' in scenario) return runServerScenario(scenario as unknown as ServerScenario, stage);
  throw new TypeError('this is neither a supervisor nor a gen_server scenario');
}
