/**
 * The entry point of `npm run bench`. It prints results to stdout and progress to stderr. The exit code is 2 for
 * invalid arguments, and 1 if a variant failed.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { availableParallelism, loadavg } from 'node:os';
import type { BenchCase } from './case.ts';
import { benchCases } from './cases/index.ts';
import { compareReports, formatComparison, readReport } from './compare.ts';
import { runCase, type CaseResult } from './harness.ts';
import { setBaseline } from './load/baseline.ts';
import { describeUsage, filterVariants, isChosen, parseOptions, UsageError, type BenchOptions } from './options.ts';
import { formatReport, isDisturbed, type Report } from './report.ts';
import { actorCases } from './results/actors.ts';
import { renderResults, saveResults } from './results/files.ts';
import { matrixCase } from './results/matrix.ts';
import { rowCases } from './results/rows.ts';
import { formatSummary, selectHeadlines } from './summary.ts';
import { formatTargets, withTargets } from './targets.ts';

const caseNames = benchCases.map(({ name }) => name);

async function measure(chosen: readonly BenchCase[], { smoke, scale, nodeArgs }: BenchOptions): Promise<Report> {
  const startedAt = performance.now();
  const loadBefore = loadavg()[0] as number;
  const cpus = availableParallelism();
  if (isDisturbed({ loadBefore, cpus })) {
    process.stderr.write(`the machine is busy: load average ${loadBefore.toFixed(1)} on ${cpus} cores\n`);
  }
  const cases: CaseResult[] = [];
  for (const [index, benchCase] of chosen.entries()) {
    const result = await runCase(benchCase, {
      smoke,
      scale,
      nodeArgs,
      onProgress: ({ name }, variant, pass, passes) => {
        const elapsed = ((performance.now() - startedAt) / 1000).toFixed(0).padStart(3);
        const position = `[${index + 1}/${chosen.length}]`;
        process.stderr.write(`${elapsed} s  ${position} ${name}: ${variant.name} (pass ${pass} of ${passes})\n`);
      },
    });
    cases.push(result);
  }
  const elapsedMs = Math.round(performance.now() - startedAt);
  return { format: 2, node: process.version, cpus, loadBefore, smoke, ...(scale !== 1 && { scale }), elapsedMs, cases };
}

async function main(args: readonly string[]): Promise<number> {
  const options = parseOptions(args, caseNames);
  if (options.baseline !== null) setBaseline(options.baseline);
  if (options.help) process.stdout.write(describeUsage(caseNames));
  else if (options.list) process.stdout.write(`${caseNames.join('\n')}\n`);
  else if (options.render) await renderResults();
  else if (options.ours) process.stdout.write(JSON.stringify(await measure(rowCases(true), options)));
  else return options.results ? runResults(options) : run(options);
  return 0;
}

async function run(options: BenchOptions): Promise<number> {
  const { compare } = options;
  const before = compare === null ? null : readReport(readFileSync(compare, 'utf8'), compare);
  const named = options.summary ? selectHeadlines() : benchCases.filter(({ name }) => isChosen(name, options.names));
  const chosen = filterVariants(named, options.only);
  const { passes } = options;
  const report = await measure(passes === null ? chosen : chosen.map((one) => ({ ...one, passes })), options);
  const changes = before === null ? null : compareReports(before, report);
  if (options.json)
    process.stdout.write(`${JSON.stringify(changes === null ? report : { ...report, changes }, null, 2)}\n`);
  else {
    process.stdout.write(options.summary ? formatSummary(report) : formatReport(report) + formatTargets(report));
    if (changes !== null) process.stdout.write(`\n${formatComparison(changes)}`);
  }
  return hasFailed(report) ? 1 : 0;
}

async function runResults(options: BenchOptions): Promise<number> {
  const { smoke, beside } = options;
  const cases = withTargets([...rowCases(), matrixCase(), ...actorCases()]);
  const missing = new Set(cases.flatMap(({ variants }) => variants.flatMap((variant) => variant.missing?.() ?? [])));
  if (missing.size > 0) throw new Error(`--results needs every peer: ${[...missing].join('; ')}`);
  // The cases of the first table run early, so this order keeps its two columns close in time.
  const besideReport = beside === null ? undefined : measureWith(beside, smoke);
  const report = await measure(cases, options);
  process.stdout.write(formatReport(report) + formatTargets(report));
  if (hasFailed(report)) return 1;
  process.stdout.write(`Wrote ${await saveResults(report, besideReport)}\n`);
  return 0;
}

function measureWith(node: string, smoke: boolean): Report {
  const args = [process.argv[1] as string, '--ours', ...(smoke ? ['--smoke'] : [])];
  return JSON.parse(execFileSync(node, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] })) as Report;
}

function hasFailed(report: Report): boolean {
  return report.cases.some(({ variants }) => variants.some(({ error }) => error !== null));
}

main(process.argv.slice(2)).then(
  (code) => (process.exitCode = code),
  (error: Error) => {
    process.stderr.write(`bench: ${error.message}\n`);
    process.exitCode = error instanceof UsageError ? 2 : 1;
  },
);
