/**
 * The `soak` command runs the scenarios in rotation until a violation, a signal or the time limit ends it. By default
 * the first seed is derived from the current time, so that every soak covers new seeds.
 */
import { addTo, describeTotals } from './output.ts';
import { reportFailure, scenarioOptions } from './run-seeds.ts';
import type { Totals } from './output.ts';
import type { SimOptions } from './options.ts';
import type { Scenario } from '../scenario.ts';

const PROGRESS_MS = 10_000;
/** The number of seeds that one scenario runs before the next scenario takes over. */
const SEEDS_PER_TURN = 10;

export async function soak(scenarios: readonly Scenario[], options: SimOptions): Promise<number> {
  let isStopping = false;
  const stop = (): void => {
    isStopping = true;
  };
  process.on('SIGINT', stop).on('SIGTERM', stop);
  const startedMs = performance.now();
  const untilMs = options.minutes === null ? Infinity : startedMs + options.minutes * 60_000;
  const first = options.start > 1 ? options.start : (Math.floor(Date.now() / 1000) % 900_000) * 1000;
  const totals: Totals = { scenario: 'soak', seeds: 0, events: 0, seconds: 0, counts: {} };
  let reportedMs = startedMs;
  try {
    if (!options.json)
      console.log(`Soaking ${scenarios.length} scenarios, starting at seed ${first}. Press Ctrl-C to stop.`);
    for (let turn = 0; ; turn++) {
      for (const scenario of scenarios) {
        for (let i = 0; i < Math.ceil(SEEDS_PER_TURN / (scenario.oneIn ?? 1)); i++) {
          // Yield to the event loop, so that the signal handlers can run.
          await new Promise((resolve) => setImmediate(resolve));
          const nowMs = performance.now();
          totals.seconds = (nowMs - startedMs) / 1000;
          if (isStopping || nowMs >= untilMs) return finish(totals, options);
          if (nowMs - reportedMs >= PROGRESS_MS) {
            reportedMs = nowMs;
            progress(totals, options);
          }
          const seed = first + turn * SEEDS_PER_TURN + i;
          const report = await scenario.run(seed, scenarioOptions(options, null));
          addTo(totals, report);
          if (report.violation === null) continue;
          const { knobs, off } = options;
          await reportFailure(scenario, { scenario: scenario.name, seed, knobs, off, report }, options);
          return 1;
        }
      }
    }
  } finally {
    process.off('SIGINT', stop).off('SIGTERM', stop);
  }
}

function progress(totals: Totals, options: SimOptions): void {
  console.log(options.json ? JSON.stringify({ progress: true, ...totals }) : describeTotals(totals));
}

function finish(totals: Totals, options: SimOptions): number {
  console.log(
    options.json ? JSON.stringify({ ok: true, ...totals }) : `ended without a violation: ${describeTotals(totals)}`,
  );
  return 0;
}
