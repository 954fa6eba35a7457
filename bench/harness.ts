/**
 * Runs the variants of a case in several passes, each variant in its own OS process. The order rotates, so that changes
 * in the machine's speed affect all variants. Ratios are computed within each pass and then summarized.
 */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { BenchCase, Ratio, Samples, Unit, Variant } from './case.ts';
import type { ChildReport } from './child.ts';
import { medianOf, summarize, type Summary } from './statistics.ts';

export interface FigureResult extends Summary {
  readonly unit: Unit;
}

export interface VariantResult {
  readonly name: string;
  readonly figures: Readonly<Record<string, FigureResult>>;
  /** Why the variant did not run, or null if it ran. */
  readonly missing: string | null;
  readonly error: string | null;
}

export type RatioResult = Ratio & Summary;

export interface CaseResult {
  readonly name: string;
  readonly about: string;
  readonly variants: readonly VariantResult[];
  readonly ratios: readonly RatioResult[];
}

export interface RunOptions {
  readonly smoke: boolean;
  /** Multiplies the durations and sizes of the workloads. */
  readonly scale: number;
  /** Further arguments for Node.js in the OS process of each variant, which its instances inherit. */
  readonly nodeArgs: readonly string[];
  /** Called before each run of a variant. */
  onProgress(benchCase: BenchCase, variant: Variant, pass: number, passes: number): void;
}

const PASSES = 3;
const VARIANT_TIMEOUT_MS = 240_000;

export async function runCase(benchCase: BenchCase, options: RunOptions): Promise<CaseResult> {
  const passes = options.smoke ? 1 : (benchCase.passes ?? PASSES);
  const missing = new Map(benchCase.variants.map((variant) => [variant.name, variant.missing?.() ?? null]));
  const errors = new Map<string, string>();
  const samples = new Map<string, Samples[]>(benchCase.variants.map(({ name }) => [name, []]));
  for (let pass = 0; pass < passes; pass++) {
    for (const variant of rotate(benchCase.variants, pass)) {
      if (missing.get(variant.name) !== null || errors.has(variant.name)) continue;
      options.onProgress(benchCase, variant, pass + 1, passes);
      const report = await runInChild(benchCase, variant.name, options);
      if ('error' in report) errors.set(variant.name, report.error);
      else samples.get(variant.name)?.push(report.samples);
    }
  }
  return {
    name: benchCase.name,
    about: benchCase.about,
    variants: benchCase.variants.map(({ name }) => ({
      name,
      figures: summarizeFigures(samples.get(name) ?? [], benchCase.figures),
      missing: missing.get(name) ?? null,
      error: errors.get(name) ?? null,
    })),
    ratios: (benchCase.ratios ?? []).flatMap((ratio) => evaluateRatio(ratio, samples) ?? []),
  };
}

function rotate<T>(items: readonly T[], by: number): T[] {
  const from = by % items.length;
  return [...items.slice(from), ...items.slice(0, from)];
}

function summarizeFigures(passes: readonly Samples[], units: BenchCase['figures']): Record<string, FigureResult> {
  const figures: Record<string, FigureResult> = {};
  for (const [figure, unit] of Object.entries(units)) {
    const all = passes.flatMap((pass) => pass[figure] ?? []);
    if (all.length > 0) figures[figure] = { unit, ...summarize(all) };
  }
  return figures;
}

/** Returns null if one of the two variants did not run. */
export function evaluateRatio(ratio: Ratio, samples: ReadonlyMap<string, readonly Samples[]>): RatioResult | null {
  const ours = samples.get(ratio.of) ?? [];
  const baselines = samples.get(ratio.to) ?? [];
  const values: number[] = [];
  for (const [pass, own] of ours.entries()) {
    const value = medianOf(own[ratio.figure] ?? []);
    const baseline = medianOf(baselines[pass]?.[ratio.toFigure ?? ratio.figure] ?? []);
    if (Number.isFinite(value / baseline)) values.push(value / baseline);
  }
  return values.length === 0 ? null : { ...ratio, ...summarize(values) };
}

function runInChild(benchCase: BenchCase, variantName: string, options: RunOptions): Promise<ChildReport> {
  const { smoke, scale, nodeArgs } = options;
  const { name, timeoutMs = VARIANT_TIMEOUT_MS } = benchCase;
  return new Promise((resolve) => {
    const args = [name, variantName, smoke ? 'smoke' : 'real', String(scale)];
    const child = fork(fileURLToPath(new URL('./child.js', import.meta.url)), args, {
      execArgv: ['--expose-gc', ...nodeArgs],
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      serialization: 'advanced',
    });
    let output = '';
    let report: ChildReport | null = null;
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk: Buffer) => (output += chunk.toString()));
    child.on('message', (message) => (report = message as ChildReport));
    const timer = setTimeout(() => child.kill('SIGKILL'), timeoutMs);
    child.on('close', (code, signal) => {
      clearTimeout(timer);
      resolve(
        report ?? {
          error: `exited (${signal ?? code}) without a result; the time limit is ${timeoutMs} ms\n${output}`.trim(),
        },
      );
    });
  });
}
