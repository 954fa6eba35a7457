/** `quorate` without arguments runs the tour. On a terminal, it then opens a REPL on node 1 of the tour's cluster. */
import type { Env } from '../../../runtime/index.ts';
import { EXIT_CODES } from './exit-codes.ts';
import type { TourCommand } from './commands.ts';
import { createJsonReport, createTextReport, Tour } from './tour.ts';
import { TOUR_STEPS } from './tour-steps.ts';
import type { TourAction } from './tour-steps.ts';

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

export async function runTourCommand(
  command: TourCommand,
  env: Env,
  steps: readonly TourAction[] = TOUR_STEPS,
): Promise<number> {
  const { stdin, stdout } = process;
  const tour = new Tour(env, command.json ? createJsonReport(stdout) : createTextReport(stdout));
  const onSignal = (): void => tour.interrupt();
  for (const signal of SIGNALS) process.once(signal, onSignal);
  try {
    const passed = await tour.run(steps);
    if (command.repl ?? (stdin.isTTY && stdout.isTTY && !command.json)) await playground(tour);
    return passed ? EXIT_CODES.ok.code : EXIT_CODES.failed.code;
  } finally {
    await tour.close();
    for (const signal of SIGNALS) process.off(signal, onSignal);
  }
}

/** Restarts the cluster and opens a REPL. The restart is needed because the tour ends with two nodes killed. */
async function playground(tour: Tour): Promise<void> {
  process.stdout.write('\nRestarting all three nodes with the keys that they stored on disk.\n');
  await tour.stopNodes();
  await Promise.all([tour.start(2), tour.start(3)]);
  process.stdout.write("Try get('apple') or put('plum', 1). Type help for more, or .exit to leave.\n");
  await tour.startOnTerminal(1);
}
