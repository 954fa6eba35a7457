/**
 * A job that all three nodes have in their schedule, every second, and that runs once each time. After five times they
 * stop.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Register, Schedule } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

const TIMES = 5;

await onThreeNodes(import.meta.url, async ({ node }) => {
  const job = Schedule.start('report', '* * * * * *', async ({ plannedAt }) => {
    const count = await Register.change<number>('reports', (before) => (before ?? 0) + 1);
    if (Number(count) <= TIMES) console.log(`report ${count} of ${plannedAt.toISOString()}: ${node.name}`);
  });
  while (((await Register.get<number>('reports')) ?? 0) < TIMES) await delay(100);
  await job.stop();
});
