/**
 * `quorate observe` serves the dashboard without any change to the application. It joins the store as a guest,
 * and runs until it is interrupted.
 */
import { hasCode } from '../../../runtime/index.ts';
import { startDashboard } from '../dashboard/server.ts';
import type { ObserveCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { startGuest } from './guest.ts';

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;

export async function runObserveCommand({ serve, mayAct, json, ...target }: ObserveCommand): Promise<number> {
  const isInterrupted = new Promise<void>((resolve) => {
    for (const signal of SIGNALS) process.once(signal, () => resolve());
  });
  const guest = await startGuest({ ...target, mayLackLocks: true });
  try {
    await guest.open(await guest.buckets());
    const page = await startDashboard(guest.node, guest.contact, { ...serve, actions: mayAct });
    process.stdout.write(json ? `${JSON.stringify({ url: page.url })}\n` : `${page.url}\n`);
    process.stderr.write('quorate: Open this URL in a browser. Press Ctrl-C to stop the dashboard.\n');
    await isInterrupted;
    await page.stop();
    return EXIT_CODES.ok.code;
  } catch (error) {
    if (hasCode(error, 'port_in_use')) throw new CommandError('portInUse', (error as Error).message, error);
    if (hasCode(error, 'badarg')) throw new CommandError('usage', (error as Error).message, error);
    throw error;
  } finally {
    await guest.stop();
  }
}
