/** Parses the command line. The parser and the usage text share one table of options. */
import { parseArgs } from 'node:util';
import type { BenchCase } from './case.ts';
import { INSTALL_COMMAND } from './load/packages.ts';
import { OFFLINE_COMMAND } from './load/restate.ts';

const OPTIONS = {
  all: { type: 'boolean', about: 'run every case (about 90 minutes)' },
  results: {
    type: 'boolean',
    about: 'run the comparisons and the cases with targets (about 35 minutes), then --render',
  },
  beside: { type: 'string', value: 'NODE', about: 'with --results, also measure quorate with this Node.js executable' },
  ours: { type: 'boolean', about: "print only quorate's part of --results, as JSON" },
  render: { type: 'boolean', about: 'write RESULTS.md, its chart and the table in the README from results.json' },
  baseline: { type: 'string', value: 'DIR', about: 'also measure the actors of the release that is installed there' },
  only: { type: 'string', value: 'REGEXP', about: 'run only the variants whose names match, ignoring case' },
  'node-arg': {
    type: 'string',
    multiple: true,
    value: 'ARG',
    about: 'pass an argument to Node.js in the measured OS processes, as in --node-arg=--cpu-prof',
  },
  passes: { type: 'string', value: 'N', about: 'run each variant N times' },
  scale: { type: 'string', value: 'FACTOR', about: 'multiply durations and sizes, such as by 0.3 for a quick look' },
  json: { type: 'boolean', about: 'print one JSON document instead of a table' },
  smoke: { type: 'boolean', about: 'use tiny workloads to check that the cases run; the figures are meaningless' },
  compare: {
    type: 'string',
    value: 'FILE',
    about: 'compare the ratios with an earlier --json report (needs a CASE or --all)',
  },
  list: { type: 'boolean', about: 'print the names of the cases' },
  help: { type: 'boolean', about: 'print this help' },
} as const;

export interface BenchOptions {
  readonly names: readonly string[];
  /** True when no case was chosen, so that only the headline variants run. */
  readonly summary: boolean;
  readonly results: boolean;
  readonly beside: string | null;
  readonly ours: boolean;
  readonly render: boolean;
  readonly baseline: string | null;
  readonly only: RegExp | null;
  readonly nodeArgs: readonly string[];
  readonly passes: number | null;
  readonly scale: number;
  readonly json: boolean;
  readonly smoke: boolean;
  readonly list: boolean;
  readonly help: boolean;
  readonly compare: string | null;
}

/** An invalid command line. The message lists the valid alternatives. */
export class UsageError extends Error {}

/** @throws UsageError */
export function parseOptions(args: readonly string[], caseNames: readonly string[]): BenchOptions {
  const { values, positionals } = parse(args);
  for (const name of positionals) {
    if (caseNames.some((known) => isChosen(known, [name]))) continue;
    throw new UsageError(
      `there is no case ${name}; the cases are ${caseNames.join(', ')}, or the part before the slash`,
    );
  }
  const names = values.all === true ? caseNames : positionals;
  const summary = names.length === 0;
  if (summary && values.compare !== undefined) {
    throw new UsageError('--compare needs a case or --all, because the default run measures no ratios');
  }
  if (!summary && (values.results === true || values.render === true)) {
    throw new UsageError('--results and --render cover a fixed set of cases, so omit the case names and --all');
  }
  if (values.results === true && (values.passes ?? values.scale ?? values.only ?? values['node-arg']) !== undefined) {
    throw new UsageError('--results publishes its figures, so omit --passes, --scale, --only and --node-arg');
  }
  return {
    names,
    summary,
    results: values.results ?? false,
    beside: values.beside ?? null,
    ours: values.ours ?? false,
    render: values.render ?? false,
    baseline: values.baseline ?? null,
    only: values.only === undefined ? null : pattern(values.only),
    nodeArgs: values['node-arg'] ?? [],
    passes: values.passes === undefined ? null : Math.ceil(positiveNumber('passes', values.passes)),
    scale: positiveNumber('scale', values.scale ?? '1'),
    json: values.json ?? false,
    smoke: values.smoke ?? false,
    list: values.list ?? false,
    help: values.help ?? false,
    compare: values.compare ?? null,
  };
}

function positiveNumber(name: string, text: string): number {
  const value = Number(text);
  if (value > 0 && Number.isFinite(value)) return value;
  throw new UsageError(`--${name} must be a positive number, but it is ${text}`);
}

function pattern(text: string): RegExp {
  try {
    return new RegExp(text, 'i');
  } catch {
    throw new UsageError(`--only must be a regular expression, but it is ${text}`);
  }
}

function parse(args: readonly string[]): ReturnType<typeof parseTable> {
  try {
    return parseTable(args);
  } catch (error) {
    const what = (error as Error).message.split('. ')[0] ?? '';
    const known = Object.keys(OPTIONS).map((name) => `--${name}`);
    throw new UsageError(`${what}; the options are ${known.join(', ')}`);
  }
}

// The return type must match `OPTIONS`.
function parseTable(args: readonly string[]): {
  values: {
    all?: boolean;
    results?: boolean;
    beside?: string;
    ours?: boolean;
    render?: boolean;
    baseline?: string;
    only?: string;
    'node-arg'?: string[];
    passes?: string;
    scale?: string;
    json?: boolean;
    smoke?: boolean;
    compare?: string;
    list?: boolean;
    help?: boolean;
  };
  positionals: string[];
} {
  return parseArgs({ args: [...args], options: OPTIONS, allowPositionals: true, strict: true });
}

/** Whether one of `names` is the name of the case, or its prefix before a slash. */
export function isChosen(caseName: string, names: readonly string[]): boolean {
  return names.some((name) => caseName === name || caseName.startsWith(`${name}/`));
}

/**
 * Keeps the variants that match, and the cases that have such a variant.
 * @throws UsageError if no variant matches
 */
export function filterVariants(cases: readonly BenchCase[], only: RegExp | null): BenchCase[] {
  const kept = cases
    .map((one) => ({ ...one, variants: one.variants.filter(({ name }) => only?.test(name) ?? true) }))
    .filter(({ variants }) => variants.length > 0);
  if (kept.length > 0) return kept;
  const names = new Set(cases.flatMap(({ variants }) => variants.map(({ name }) => name)));
  throw new UsageError(`--only matches no variant; the variants are ${[...names].join('; ')}`);
}

export function describeUsage(caseNames: readonly string[]): string {
  const options = Object.entries(OPTIONS).map(([name, option]) => {
    const flag = 'value' in option ? `--${name} ${option.value}` : `--${name}`;
    return `  ${flag.padEnd(16)} ${option.about}`;
  });
  return [
    'npm run bench -- [CASE ...] [OPTION ...]',
    '',
    'Without arguments, measures Paxos round throughput on three local nodes and a few other common operations.',
    'That run takes about a minute and needs only Node.js.',
    '',
    'With case names or --all, runs every variant of those cases, including the comparisons with Erlang, Redis,',
    'Postgres and etcd if they are installed. Results go to stdout and progress goes to stderr.',
    '',
    'The comparisons with job queues, DBOS, Restate and workerd need Node.js 24 and packages that npm ci omits:',
    `  ${INSTALL_COMMAND}`,
    '',
    'Restate checks for updates, so it runs only without a network. On Linux, root gets such a shell with:',
    `  ${OFFLINE_COMMAND}`,
    '',
    'The directory of --baseline needs a release and its drivers:',
    '  npm install --prefix DIR quorate@VERSION pg ioredis',
    '',
    ...options,
    '',
    'Cases (give a full name, or a prefix such as kv):',
    ...caseNames.map((name) => `  ${name}`),
    '',
  ].join('\n');
}
