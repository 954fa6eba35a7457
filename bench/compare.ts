/**
 * Compares two reports by their ratios, because absolute figures from different runs are not comparable. A ratio counts
 * as changed if its interquartile ranges in the two reports do not overlap.
 */
import type { RatioResult } from './harness.ts';
import { nameRatio, significant, type Report } from './report.ts';

export interface RatioChange {
  readonly case: string;
  readonly ratio: string;
  readonly before: number;
  readonly now: number;
  /** `now` divided by `before`. */
  readonly change: number;
  readonly changed: boolean;
}

export function compareReports(before: Report, now: Report): RatioChange[] {
  return now.cases.flatMap((result) => {
    const former = before.cases.find(({ name }) => name === result.name);
    return result.ratios.flatMap((ratio) => {
      const then = former?.ratios.find((candidate) => nameRatio(candidate) === nameRatio(ratio));
      return then === undefined ? [] : [compareRatio(result.name, then, ratio)];
    });
  });
}

function compareRatio(name: string, then: RatioResult, ratio: RatioResult): RatioChange {
  return {
    case: name,
    ratio: nameRatio(ratio),
    before: then.median,
    now: ratio.median,
    change: ratio.median / then.median,
    changed: ratio.low > then.high || ratio.high < then.low,
  };
}

export function formatComparison(changes: readonly RatioChange[]): string {
  if (changes.length === 0) return 'The two reports have no ratio in common.\n';
  const lines = changes.map(({ case: name, ratio, before, now, change, changed }) => {
    const verdict = changed ? '' : ' (within the spread)';
    return `${name}: ${ratio}: ${significant(before)} -> ${significant(now)}, x ${significant(change)}${verdict}`;
  });
  return `${lines.join('\n')}\n`;
}

/** @throws if the text is not a report in the current format */
export function readReport(text: string, file: string): Report {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new Error(`${file} is not JSON; use the output of --json`, { cause });
  }
  const report = value as Partial<Report> | null;
  if (report?.format !== 2 || !Array.isArray(report.cases))
    throw new Error(`${file} is not a report of --json, format 2`);
  return report as Report;
}
