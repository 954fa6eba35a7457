/** Parses the command line. The parser and the usage text share one table of options. */
import { parseArgs } from 'node:util';

const OPTIONS = {
  all: { type: 'boolean', about: 'run every case (about an hour)' },
  results: { type: 'boolean', about: 'run the comparison with other systems (about 10 minutes), then --render' },
  render: { type: 'boolean', about: 'write RESULTS.md, its chart and the table in the README from results.json' },
  json: { type: 'boolean', about: 'print one JSON document instead of a table' },
  smoke: { type: 'boolean', about: 'use tiny workloads to check that the cases run; the figures are meaningless' },
  compare: { type: 'string', about: 'compare the ratios with an earlier --json report (needs a CASE or --all)' },
  list: { type: 'boolean', about: 'print the names of the cases' },
  help: { type: 'boolean', about: 'print this help' },
} as const;

export interface BenchOptions {
  readonly names: readonly string[];
  /** True when no case was chosen, so that only the headline variants run. */
  readonly summary: boolean;
  readonly results: boolean;
  readonly render: boolean;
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
  return {
    names,
    summary,
    results: values.results ?? false,
    render: values.render ?? false,
    json: values.json ?? false,
    smoke: values.smoke ?? false,
    list: values.list ?? false,
    help: values.help ?? false,
    compare: values.compare ?? null,
  };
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
    render?: boolean;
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

export function describeUsage(caseNames: readonly string[]): string {
  const options = Object.entries(OPTIONS).map(([name, { type, about }]) => {
    const flag = type === 'string' ? `--${name} FILE` : `--${name}`;
    return `  ${flag.padEnd(16)} ${about}`;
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
    ...options,
    '',
    'Cases (give a full name, or a prefix such as kv):',
    ...caseNames.map((name) => `  ${name}`),
    '',
  ].join('\n');
}
