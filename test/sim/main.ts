/**
 * The entry point of the deterministic simulator: `npm run sim -- [NAME|all] [void|record|replay] [SEED]`. The same
 * seed produces the same run on every machine.
 *
 * - `cluster/` simulates complete nodes, and `redis/` and `postgres/` simulate the external backends.
 * - `directed/` runs the pure protocol cores through handwritten and random schedules, and `exhaustive/` visits every
 *   state of small scenarios. Both check PROTOCOL.md, 9.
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
  const controls = [
    ...CONTROLS.map(({ name, rule }) => {
      return { name, rule, caught: scriptFor(name) === undefined ? 'by seeds of protocol' : 'by a directed script' };
    }),
    ...CLUSTER_CONTROLS.map(({ name, rule, scenario }) => ({ name, rule, caught: `by seeds of ${scenario}` })),
  ];
  if (options.json) return print(JSON.stringify(controls));
  const lines = controls.map(
    ({ name, rule, caught }) => `${name.padEnd(26)} ${rule}\n${' '.repeat(27)}caught ${caught}`,
  );
  return print(lines.join('\n'));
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
