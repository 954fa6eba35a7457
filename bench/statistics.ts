/** Pure functions for medians and quartiles. */

export interface Summary {
  readonly median: number;
  /** `low` and `high` are the first and third quartiles. */
  readonly low: number;
  readonly high: number;
  readonly samples: number;
}

/** Returns the interpolated quantile of the sorted samples. `share` is between 0 and 1. */
export function quantileOf(sorted: readonly number[], share: number): number {
  if (sorted.length === 0) return NaN;
  const place = (sorted.length - 1) * share;
  const below = Math.floor(place);
  const low = sorted[below] as number;
  const high = sorted[Math.min(below + 1, sorted.length - 1)] as number;
  return low + (high - low) * (place - below);
}

export function sortNumbers(values: readonly number[]): number[] {
  return [...values].sort((a, b) => a - b);
}

export function summarize(values: readonly number[]): Summary {
  const sorted = sortNumbers(values);
  return {
    median: quantileOf(sorted, 0.5),
    low: quantileOf(sorted, 0.25),
    high: quantileOf(sorted, 0.75),
    samples: sorted.length,
  };
}

export function medianOf(values: readonly number[]): number {
  return quantileOf(sortNumbers(values), 0.5);
}
