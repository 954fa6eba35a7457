/** The report of a benchmark run, and the pure functions that format it as a table. */
import type { Unit } from './case.ts';
import type { CaseResult, FigureResult, RatioResult } from './harness.ts';

export interface Report {
  /** Incremented whenever the shape of the report changes. */
  readonly format: 2;
  readonly node: string;
  readonly cpus: number;
  /** The one-minute load average before the run. */
  readonly loadBefore: number;
  readonly smoke: boolean;
  /** The value of `--scale`, unless it is 1. */
  readonly scale?: number;
  readonly elapsedMs: number;
  readonly cases: readonly CaseResult[];
}

/** Whether the machine was so busy that even ratios are unreliable. */
export function isDisturbed({ loadBefore, cpus }: Pick<Report, 'loadBefore' | 'cpus'>): boolean {
  return loadBefore > cpus / 2;
}

export function formatReport(report: Report): string {
  const lines: string[] = [];
  for (const result of report.cases) lines.push(...formatCase(result), '');
  lines.push(...formatFooter(report, 'Medians; quartiles in brackets.'));
  return `${lines.join('\n')}\n`;
}

/** Describes the machine and the run, and warns when the figures are not reliable. */
export function formatFooter(report: Report, legend: string): string[] {
  const lines = [`Node ${report.node}, ${report.cpus} cores, ${(report.elapsedMs / 1000).toFixed(0)} s. ${legend}`];
  if (isDisturbed(report)) {
    const load = `load average ${report.loadBefore.toFixed(1)} on ${report.cpus} cores`;
    lines.push(`The machine was busy before the run (${load}): do not trust the figures.`);
  }
  if (report.scale !== undefined)
    lines.push(`Run with --scale ${report.scale}: durations and sizes differ from the descriptions.`);
  if (report.smoke) lines.push('Run with --smoke: the figures mean nothing.');
  return lines;
}

function formatCase(result: CaseResult): string[] {
  const lines = [`${result.name}: ${result.about}`];
  const width = Math.max(...result.variants.map(({ name }) => name.length));
  for (const { name, figures, missing, error } of result.variants) {
    const label = `  ${name.padEnd(width)}  `;
    if (missing !== null) lines.push(`${label}not run: ${missing}`);
    else if (error !== null) lines.push(`${label}FAILED: ${error}`);
    else lines.push(...formatFigures(label, figures));
  }
  for (const ratio of result.ratios) lines.push(`  -> ${formatRatio(ratio)}`);
  return lines;
}

/** Formats the figures of one variant. Figures with the same `@level` suffix share a line. */
function formatFigures(label: string, figures: Readonly<Record<string, FigureResult>>): string[] {
  const levels = new Map<string, string[]>();
  for (const [name, figure] of Object.entries(figures)) {
    const [what = name, level = ''] = name.split('@');
    const line = levels.get(level) ?? [];
    line.push(formatFigure([what, figure]));
    levels.set(level, line);
  }
  return [...levels].map(([level, line], i) => {
    const start = i === 0 ? label : ' '.repeat(label.length);
    return `${start}${level === '' ? '' : `@${level.padEnd(4)} `}${line.join('   ')}`;
  });
}

function formatFigure([name, figure]: [string, FigureResult]): string {
  const { unit, median, low, high } = figure;
  return `${name} ${formatValue(median, unit)} [${formatValue(low, unit)} .. ${formatValue(high, unit)}]`;
}

export function formatValue(value: number, unit: Unit): string {
  if (unit === 'us') return `${significant(value)} us`;
  if (unit === 'bytes') return `${Math.round(value)} B`;
  if (unit === 'count') return String(Math.round(value));
  if (unit === 'times') return `x ${significant(value)}`;
  if (value >= 1e6) return `${significant(value / 1e6)} M/s`;
  if (value >= 1e3) return `${significant(value / 1e3)} k/s`;
  return `${significant(value)} /s`;
}

/** Returns a line such as `quorate / beam rate: x 1.42 [1.40 .. 1.45]`. */
export function formatRatio(ratio: RatioResult): string {
  return `${nameRatio(ratio)}: x ${significant(ratio.median)} [${significant(ratio.low)} .. ${significant(ratio.high)}]`;
}

/** Returns a name that is unique among the ratios of a case. */
export function nameRatio({
  figure,
  of,
  to,
  toFigure,
}: Pick<RatioResult, 'figure' | 'of' | 'to' | 'toFigure'>): string {
  return toFigure === undefined ? `${of} / ${to} ${figure}` : `${of} ${figure} / ${to} ${toFigure}`;
}

export function significant(value: number): string {
  if (!Number.isFinite(value)) return '-';
  if (Math.abs(value) >= 100) return value.toFixed(0);
  return value.toPrecision(3);
}
