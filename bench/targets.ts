/** Lists the ratios of a report that have a target, and tells whether each target is met. */
import type { BenchCase, Target } from './case.ts';
import { benchCases, selectVariants } from './cases/index.ts';
import { nameRatio, significant, type Report } from './report.ts';

const HEADER = ['Comparison', 'Case', 'Ratio', 'Target', 'Result'];

/** The variants whose targets would make `--results` too long, by case. Running the case by its name measures them. */
const UNPUBLISHED: Readonly<Record<string, RegExp>> = {
  'actors/call': /^baseline, (Paxos|on Redis)/,
  'actors/transfer': /Paxos|Redis/,
  'actors/delayed': /./,
  'actors/many': /Paxos|Postgres|Redis/,
  'actors/one': /./,
  'actors/limit-cost': /local|Paxos|Redis/,
  'actors/rate': /local|Paxos|Redis/,
};

export const PARTLY_PUBLISHED: readonly string[] = Object.keys(UNPUBLISHED);

/** Adds the variants that the published targets compare to these cases, and to further ones. Each runs for one pass. */
export function withTargets(cases: readonly BenchCase[]): BenchCase[] {
  return benchCases.flatMap(({ name, ratios = [] }) => {
    const given = cases.find((one) => one.name === name)?.variants.map((variant) => variant.name) ?? [];
    const pairs = ratios.flatMap(({ target, of, to }) => (target === undefined ? [] : [[of, to]]));
    const published = pairs.filter((pair) => !pair.some((variant) => UNPUBLISHED[name]?.test(variant) === true));
    const names = [...given, ...published.flat()];
    return names.length === 0 ? [] : [selectVariants(name, names, 1)];
  });
}

/** Returns the header and a row for each target whose two variants were chosen. Without such a target, it is empty. */
export function readTargets(report: Report): string[][] {
  const rows = report.cases.flatMap(({ name, variants, ratios }) => {
    const chosen = new Set(variants.map((variant) => variant.name));
    return (benchCases.find((known) => known.name === name)?.ratios ?? []).flatMap((ratio) => {
      const { target, of, to } = ratio;
      if (target === undefined || !chosen.has(of) || !chosen.has(to)) return [];
      const value = ratios.find((result) => nameRatio(result) === nameRatio(ratio))?.median;
      const bound = 'atLeast' in target ? `at least ${target.atLeast}` : `at most ${target.atMost}`;
      return [[target.label, name, significant(value ?? NaN), bound, judge(value, target)]];
    });
  });
  return rows.length === 0 ? [] : [HEADER, ...rows];
}

function judge(value: number | undefined, target: Target): string {
  if (value === undefined) return 'not measured';
  return ('atLeast' in target ? value >= target.atLeast : value <= target.atMost) ? 'met' : 'missed';
}

export function formatTargets(report: Report): string {
  const rows = readTargets(report);
  if (rows.length === 0) return '';
  const widths = HEADER.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const lines = rows.map((row) => row.map((cell, column) => cell.padEnd(widths[column] as number)).join('  '));
  return `\n${lines.map((line) => line.trimEnd()).join('\n')}\n`;
}
