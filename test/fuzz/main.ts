/**
 * The command `npm run fuzz -- [--runs N] [--seed S]`. It feeds mutated terms, frames, streams, handshakes and EPMD
 * messages to their parsers, and mutated messages to the servers of a running store. It stops at the first input that
 * is neither accepted nor rejected cleanly.
 *
 * The output has the seed, the failing input in hex, and the peak memory usage. The exit code is 1 for a failure and 2
 * for an invalid command line.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { makeCorpus } from './corpus.ts';
import { fuzz } from './fuzz.ts';
import { startLiveStore } from './live-store.ts';
import { createTargets } from './targets.ts';

function numberOf(text: string, option: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value >= 0) return value;
  process.stderr.write(`fuzz: --${option} must be an integer, not ${text}\n`);
  process.exit(2);
}

const USAGE = 'npm run fuzz -- [--runs N] [--seed S]   (default: 100000 runs from seed 1)';

function readArguments(): { readonly runs: string; readonly seed: string } {
  const text = (value: string): { readonly type: 'string'; readonly default: string } => ({
    type: 'string',
    default: value,
  });
  try {
    const { values } = parseArgs({ options: { runs: text('100000'), seed: text('1'), help: { type: 'boolean' } } });
    if (values.help !== true) return values;
    process.stdout.write(`${USAGE}\n`);
    process.exit(0);
  } catch (error) {
    process.stderr.write(`fuzz: ${(error as Error).message}\n${USAGE}\n`);
    process.exit(2);
  }
}

const values = readArguments();
const runs = numberOf(values.runs, 'runs');
const seed = numberOf(values.seed, 'seed');
const startedAt = performance.now();
let rssMax = 0;

const store = await startLiveStore();
const report = await fuzz({
  runs,
  seed,
  targets: [...createTargets(), store.target],
  corpus: makeCorpus(seed),
  async onTurn(done) {
    rssMax = Math.max(rssMax, process.memoryUsage.rss());
    await nextTurn();
    await store.check();
    if (done % 100_000 === 0) process.stderr.write(`${done} inputs\n`);
  },
});

await store.stop();
const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
for (const [name, { runs: had, accepted }] of report.counts) {
  console.log(`${name.padEnd(20)} ${String(had).padStart(9)} inputs, ${accepted} accepted`);
}
console.log(
  `${report.runs} inputs with seed ${seed} in ${seconds} s; slowest ${report.slowestMs.toFixed(1)} ms; peak memory ${(rssMax / 1e6).toFixed(0)} MB`,
);
if (report.failure !== null) {
  const { target, run, input, error } = report.failure;
  console.log(`FAILED: input ${run}, to ${target}:\n${Buffer.from(input).toString('hex')}`);
  console.log(error instanceof Error ? error.stack : error);
  process.exitCode = 1;
}
