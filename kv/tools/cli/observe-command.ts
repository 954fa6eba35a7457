/**
 * `quorate observe` serves the dashboard without any change to the application. It joins the cluster as a non-voting
 * node, and runs until it is interrupted.
 */
import { hasCode } from '../../../runtime/index.ts';
import type { NodeReport } from '../dashboard/api-types.ts';
import { Collector } from '../dashboard/collector.ts';
import { startDashboard } from '../dashboard/server.ts';
import type { BucketSpec } from '../../node/cluster-tree.ts';
import type { Connection } from './connection.ts';
import type { ObserveCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { startGuest } from './guest.ts';

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;

export async function runObserveCommand({ serve, mayAct, json, ...target }: ObserveCommand): Promise<number> {
  const isInterrupted = new Promise<void>((resolve) => {
    for (const signal of SIGNALS) process.once(signal, () => resolve());
  });
  const guest = await startGuest(target, bucketsOf);
  try {
    const page = await startDashboard(guest.node, guest.by, { ...serve, actions: mayAct });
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

/** Returns the buckets that the contacted node runs. */
async function bucketsOf({ node, name }: Connection): Promise<readonly BucketSpec[]> {
  const report = await new Collector(node.scheduler, () => name).ask<NodeReport>(name, { kind: 'report' });
  if (report.ok) return report.value.buckets.map(({ bucket }) => ({ bucket }));
  const why = {
    no_reporter: 'it is still starting, or is not a quorate node',
    timeout: 'the request timed out',
    disconnected: 'the connection was lost',
  };
  throw new CommandError(
    'unreachable',
    `Cannot get dashboard data from ${name}: ${why[report.failure]}. Retry, or select another node with --name.`,
  );
}
