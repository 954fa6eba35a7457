/**
 * The types of a benchmark case. The variants of a case do the same work with quorate and with the baselines that it is
 * compared to. Each variant runs several times, in a new OS process and in rotating order. Absolute figures drift, so
 * compare only the figures of one run.
 *
 * A variant checks its own result, and throws if it did not do the work.
 */

export type Unit = 'per_s' | 'us' | 'bytes' | 'times' | 'count';

/** The size of the workload: tiny for a smoke test, or large enough to measure. */
export class Size {
  readonly smoke: boolean;
  readonly #scale: number;

  constructor(smoke: boolean, scale: number) {
    this.smoke = smoke;
    this.#scale = scale;
  }

  of(real: number, tiny: number): number {
    return this.smoke ? tiny : Math.ceil(real * this.#scale);
  }
}

/** Samples by figure: `{ rate: [...] }`. */
export type Samples = Readonly<Record<string, readonly number[]>>;

export interface Variant {
  readonly name: string;
  /** Returns why the variant cannot run on this machine, or null if it can. */
  readonly missing?: () => string | null;
  run(size: Size): Promise<Samples>;
}

/** The bound that a ratio should keep. The label describes the ratio in the table of targets. */
export type Target = { readonly label: string } & ({ readonly atLeast: number } | { readonly atMost: number });

/** A figure of one variant, divided by the same figure of another variant. */
export interface Ratio {
  readonly figure: string;
  readonly of: string;
  readonly to: string;
  /** The name of the figure in `to`, if it differs. */
  readonly toFigure?: string;
  readonly target?: Target;
}

export interface BenchCase {
  /** The command line selects `process/spawn` by its full name or by the prefix `process`. */
  readonly name: string;
  readonly about: string;
  readonly figures: Readonly<Record<string, Unit>>;
  readonly variants: readonly Variant[];
  readonly ratios?: readonly Ratio[];
  /** How many times each variant runs, each time in a new OS process. The default is 3. */
  readonly passes?: number;
  /** The time limit for one run of a variant. The default is four minutes. */
  readonly timeoutMs?: number;
}
