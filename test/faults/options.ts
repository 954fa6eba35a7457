/** The command line of `npm run faults`. One table drives both the parser and the help text. */
import { parseArgs } from 'node:util';
import { FAULT_KINDS, type FaultKind } from './faults.ts';

const OPTIONS = {
  minutes: { type: 'string', value: 'M', about: 'how long to inject faults; may be a fraction (default: 1)' },
  seed: { type: 'string', value: 'N', about: 'the seed that determines the faults (default: random)' },
  nodes: { type: 'string', value: 'N', about: 'the number of nodes, 3 to 5 (default: 3)' },
  faults: {
    type: 'string',
    value: 'KINDS',
    about: `a comma-separated list of ${FAULT_KINDS.join(', ')} (default: kill,restart,stop,resize,link)`,
  },
  clients: { type: 'string', value: 'N', about: 'the number of clients per node (default: 4)' },
  keys: { type: 'string', value: 'N', about: 'the number of keys to put first and verify at the end (default: 0)' },
  vary: {
    type: 'boolean',
    value: '',
    about: 'draw threads and netTicktimeMs from the seed (default: default options)',
  },
  json: { type: 'boolean', value: '', about: 'print the report as one JSON document' },
  help: { type: 'boolean', value: '', about: 'print this help' },
} as const;

export interface FaultsOptions {
  readonly minutes: number;
  readonly seed: number;
  readonly nodes: number;
  readonly faults: readonly FaultKind[];
  readonly clients: number;
  readonly keys: number;
  readonly vary: boolean;
  readonly json: boolean;
  readonly help: boolean;
}

/** An invalid command line. The message describes the valid values. */
export class UsageError extends Error {}

/** @throws UsageError */
export function parseOptions(args: readonly string[], freshSeed: number): FaultsOptions {
  const values = parseValues(args);
  return {
    minutes: inRange('minutes', values.minutes ?? '1', 0.01, 10_000),
    seed: integerInRange('seed', values.seed ?? String(freshSeed), 0, 999_999_999),
    nodes: integerInRange('nodes', values.nodes ?? '3', 3, 5),
    faults: parseKinds(values.faults ?? 'kill,restart,stop,resize,link'),
    clients: integerInRange('clients', values.clients ?? '4', 1, 64),
    keys: integerInRange('keys', values.keys ?? '0', 0, 10_000_000),
    vary: values.vary ?? false,
    json: values.json ?? false,
    help: values.help ?? false,
  };
}

function parseKinds(text: string): FaultKind[] {
  const kinds = text.split(',').map((word) => {
    const kind = FAULT_KINDS.find((known) => known === word);
    if (kind === undefined)
      throw new UsageError(`--faults: unknown kind '${word}'; the kinds are ${FAULT_KINDS.join(', ')}`);
    return kind;
  });
  if (kinds.includes('link') && kinds.includes('netns')) {
    throw new UsageError('--faults: link and netns cannot be used together');
  }
  return kinds;
}

function parseValues(args: readonly string[]): ReturnType<typeof parseTable> {
  try {
    return parseTable(args);
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

type Text = Exclude<keyof typeof OPTIONS, 'vary' | 'json' | 'help'>;

function parseTable(
  args: readonly string[],
): { [name in Text]?: string } & { vary?: boolean; json?: boolean; help?: boolean } {
  return parseArgs({ args: [...args], options: OPTIONS, strict: true }).values;
}

function inRange(option: string, text: string, min: number, max: number): number {
  const value = Number(text);
  if (text.trim() === '' || !(value >= min && value <= max)) {
    throw new UsageError(`--${option} must be a number from ${min} to ${max}, not '${text}'`);
  }
  return value;
}

function integerInRange(option: string, text: string, min: number, max: number): number {
  const value = inRange(option, text, min, max);
  if (!Number.isInteger(value)) throw new UsageError(`--${option} must be an integer, not '${text}'`);
  return value;
}

export function usage(): string {
  const rows = Object.entries(OPTIONS).map(([name, { value, about }]) => [`--${name} ${value}`.trim(), about] as const);
  const width = Math.max(...rows.map(([left]) => left.length));
  return [
    'npm run faults -- [options]',
    '',
    'Starts a cluster of OS processes under load and injects faults: SIGKILL (kill) or graceful shutdown (restart) of any number of',
    'nodes at once, SIGSTOP (stop), a node that joins and leaves (resize), broken, slow and one-way connections through proxies (link),',
    'and packet loss between network namespaces (netns, needs root). Then it repairs everything, and checks that the history of the',
    'clients is linearizable and that nothing was lost or applied twice.',
    'The report goes to stdout, progress to stderr. The exit code is 1 if a guarantee was violated.',
    '',
    ...rows.map(([left, about]) => `  ${left.padEnd(width)}  ${about}`),
    '',
  ].join('\n');
}

/** Returns the command that injects the same faults again. */
export function replayCommand({ minutes, seed, nodes, faults, clients, keys, vary }: FaultsOptions): string {
  const options = [
    `--minutes ${minutes}`,
    `--seed ${seed}`,
    `--nodes ${nodes}`,
    `--faults ${faults.join(',')}`,
    `--clients ${clients}`,
    ...(keys === 0 ? [] : [`--keys ${keys}`]),
    ...(vary ? ['--vary'] : []),
  ];
  return `npm run faults -- ${options.join(' ')}`;
}
