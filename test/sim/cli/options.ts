/** Parses and validates the command line of the simulator. Invalid arguments throw a `UsageError`. */
import { parseArgs } from 'node:util';
import type { Knobs } from '../scenario.ts';

export type Mode = 'void' | 'record' | 'replay';

export interface SimOptions {
  readonly name: string | null;
  readonly mode: Mode;
  /** The only seed to run, or null to run a range of seeds. */
  readonly seed: number | null;
  readonly seeds: number | null;
  readonly start: number;
  readonly file: string | null;
  readonly minutes: number | null;
  readonly knobs: Knobs;
  readonly off: string | null;
  readonly trace: boolean;
  readonly json: boolean;
  readonly shrink: boolean;
  readonly controls: boolean;
  readonly help: boolean;
}

export class UsageError extends Error {}

export const USAGE = `Usage: npm run sim -- [NAME|all] [void|record|replay] [SEED] [options]

NAME is a scenario, a group such as "cluster/locks", or "all". The default mode, void, records nothing.

  (no arguments)       List the scenarios.
  NAME                 Run a range of seeds. Each scenario stops at its first violation.
  NAME SEED            Run one seed.
  NAME record SEED     Run one seed and write its events to a file.
  NAME replay [SEED]   Repeat a recorded run and compare every event.
  soak [NAME]          Run new seeds until a violation, SIGINT, SIGTERM or the end of --minutes.
  catches [WORD...]    Record a seed that catches each control. A word is a control or a part of a scenario's name.
  exhaustive [...]     Run the exhaustive checker, which has its own --help.

Options:
  --seeds N            The number of seeds (default: 300, or up to 50 each for several scenarios).
  --start S            The first seed (default: 1).
  --set op3-9=0        Override settings of the seed. A shrunk failure prints the settings to use.
  --off CONTROL        Disable one rule of the protocol.
  --controls           List the rules that can be disabled, and how each is caught.
  --trace              Print every event.
  --no-shrink          Report a violation without shrinking it.
  --minutes M          The time limit of a soak.
  --file F             The file of a recording (default: in the system's temporary directory).
  --json               Print one JSON object per line.
  --help               Print this help.

The exit code is 1 for a violation and 2 for invalid arguments.`;

const MODES: readonly string[] = ['void', 'record', 'replay'];

export function readOptions(args: readonly string[]): SimOptions {
  const { values, positionals } = parse(args);
  const [name = null, ...rest] = positionals;
  const mode = rest[0] !== undefined && MODES.includes(rest[0]) ? (rest.shift() as Mode) : 'void';
  const [seed] = rest;
  if (rest.length > 1 || (seed !== undefined && !/^\d+$/.test(seed))) {
    throw new UsageError(`Unexpected arguments '${rest.join(' ')}'. Only a mode and a seed may follow the name.`);
  }
  return {
    name,
    mode,
    seed: seed === undefined ? null : wholeNumber(seed, 'the seed'),
    seeds: values.seeds === undefined ? null : wholeNumber(values.seeds, '--seeds'),
    start: wholeNumber(values.start, '--start'),
    file: values.file ?? null,
    minutes: values.minutes === undefined ? null : positiveNumber(values.minutes, '--minutes'),
    knobs: values.set === undefined ? {} : readKnobs(values.set),
    off: values.off ?? null,
    trace: values.trace,
    json: values.json,
    shrink: !values['no-shrink'],
    controls: values.controls,
    help: values.help,
  };
}

function parse(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        seeds: { type: 'string' },
        start: { type: 'string', default: '1' },
        file: { type: 'string' },
        minutes: { type: 'string' },
        set: { type: 'string' },
        off: { type: 'string' },
        trace: { type: 'boolean', default: false },
        json: { type: 'boolean', default: false },
        'no-shrink': { type: 'boolean', default: false },
        controls: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
    });
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
}

function wholeNumber(text: string, what: string): number {
  if (!/^\d{1,9}$/.test(text))
    throw new UsageError(`Invalid value '${text}' for ${what}. Use a whole number below 10^9.`);
  return Number(text);
}

function positiveNumber(text: string, what: string): number {
  const value = Number(text);
  if (!(value > 0)) throw new UsageError(`Invalid value '${text}' for ${what}. Use a number above 0.`);
  return value;
}

/** Parses settings such as `loss=0,op3-9=0`. A range assigns the same value to each numbered name in it. */
export function readKnobs(text: string): Knobs {
  const knobs: Record<string, number> = {};
  for (const part of text.split(',')) {
    const match = /^([a-zA-Z]+)(?:(\d+)(?:-(\d+))?)?=(-?[\d.]+)$/.exec(part);
    if (match === null)
      throw new UsageError(`Invalid setting '${part}'. --set takes name=number pairs, separated by commas.`);
    const [, name = '', from, to = from, value] = match;
    if (from === undefined) knobs[name] = Number(value);
    else for (let i = Number(from); i <= Number(to); i++) knobs[`${name}${i}`] = Number(value);
  }
  return knobs;
}

/** Formats settings in the syntax that `readKnobs` parses. */
export function describeKnobs(knobs: Knobs): string {
  const parts: string[] = [];
  const items = Object.entries(knobs).map(([name, value]) => {
    const [, stem = name, digits = ''] = /^(.*?)(\d*)$/.exec(name) ?? [];
    return { stem, number: digits === '' ? null : Number(digits), value };
  });
  items.sort((a, b) => (a.stem < b.stem ? -1 : a.stem > b.stem ? 1 : (a.number ?? 0) - (b.number ?? 0)));
  for (let i = 0; i < items.length;) {
    const first = items[i] as (typeof items)[number];
    let last = first;
    for (i += 1; i < items.length; i++) {
      const next = items[i] as (typeof items)[number];
      const follows = last.number !== null && next.number === last.number + 1;
      if (!follows || next.stem !== first.stem || next.value !== first.value) break;
      last = next;
    }
    const numbers = first.number === null ? '' : last === first ? `${first.number}` : `${first.number}-${last.number}`;
    parts.push(`${first.stem}${numbers}=${first.value}`);
  }
  return parts.join(',');
}
