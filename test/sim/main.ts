/**
 * The entry point of the deterministic simulator: `npm run sim -- [NAME|all] [void|record|replay] [SEED]`. The same
 * seed produces the same run on every machine.
 *
 * - The files in this directory simulate the pure protocol cores (world.ts), and check PROTOCOL.md, 9.
 * - `cluster/` simulates complete nodes, and `redis/` and `postgres/` simulate the external backends.
 * - `directed/` runs handwritten schedules, and `exhaustive/` visits every state of small scenarios.
 * - `controls/` disables rules of the protocol, to show that these checks detect the resulting bugs.
 */
import { CLUSTER_CONTROLS } from './cluster/controls.ts';
import { CONTROLS } from './controls/index.ts';
import { scriptFor } from './directed/index.ts';
import { COMMANDS, findScenarios, SCENARIOS } from './scenarios.ts';
import { describeList } from './cli/output.ts';
import { readOptions, USAGE, UsageError } from './cli/options.ts';
import { record, replay } from './cli/recording.ts';
import { soak } from './cli/soak.ts';
import { runScenarios } from './cli/run-seeds.ts';
import type { Control } from './controls/control.ts';
import type { SimOptions } from './cli/options.ts';

async function main(args: readonly string[]): Promise<number> {
  const command = COMMANDS.find(({ name }) => name === args[0]);
  if (command !== undefined) return command.run(args.slice(1));
  const isSoak = args[0] === 'soak';
  const options = readOptions(isSoak ? args.slice(1) : args);
  if (options.help) return print(USAGE);
  if (options.controls) return listControls(options);
  if (isSoak) return soak(chosen(options.name ?? 'all'), options);
  if (options.name === null) return list(options);
  const scenarios = chosen(options.name);
  switch (options.mode) {
    case 'void':
      return runScenarios(scenarios, options);
    case 'record':
      return record(scenarios, options);
    case 'replay':
      return replay(scenarios, options);
  }
}

function chosen(name: string): ReturnType<typeof findScenarios> {
  const scenarios = findScenarios(name);
  if (scenarios.length === 0) {
    const group = findScenarios(name.slice(0, Math.max(0, name.indexOf('/')))).map((scenario) => scenario.name);
    const others =
      group.length === 0 ? 'Run npm run sim without arguments to list them' : `Its group contains ${group.join(', ')}`;
    throw new UsageError(`Unknown scenario or group '${name}'. ${others}.`);
  }
  return scenarios;
}

function list(options: SimOptions): number {
  if (options.json) return print(JSON.stringify(SCENARIOS.map(({ name, about }) => ({ name, about }))));
  const commands = COMMANDS.map(({ name, about }) => `${name}  ${about}`).join('\n');
  return print(
    [describeList(SCENARIOS), commands, 'For usage, run npm run sim -- --help.'].filter(Boolean).join('\n\n'),
  );
}

function listControls(options: SimOptions): number {
  const clusterControls = CLUSTER_CONTROLS.map((control): Control => {
    const { name, rule, scenario, seedsMax, seedFrom = 1 } = control;
    return { name, rule, seeds: { scenario, most: seedFrom - 1 + seedsMax }, replacements: [] };
  });
  const controls = [...CONTROLS, ...clusterControls];
  if (options.json) {
    const list = controls.map(({ name, rule, seeds = null }) => ({
      name,
      rule,
      seeds,
      script: scriptFor(name)?.story ?? null,
    }));
    return print(JSON.stringify(list));
  }
  return print(controls.map(describeControl).join('\n'));
}

function describeControl({ name, rule, seeds }: Control): string {
  const ways: string[] = [];
  if (seeds !== undefined) ways.push(`within ${seeds.most} seeds of ${seeds.scenario}`);
  if (scriptFor(name) !== undefined) ways.push('by a directed script');
  return `${name.padEnd(26)} ${rule}\n${' '.repeat(27)}caught ${ways.join(', and ')}`;
}

function print(text: string): number {
  console.log(text);
  return 0;
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  console.error(error instanceof UsageError ? `${error.message}\n\n${USAGE}` : error);
  process.exitCode = 2;
}
