/** `quorate schedules`: lists schedules with their recent outcomes, and runs, pauses or resumes one of them. */
import { realEnv, type Scheduler } from '../../../runtime/internal.ts';
import { cron, runAndWait } from '../../coordination/cron/cron.ts';
import type { PastTick, ScheduleStatus } from '../../coordination/cron/status.ts';
import { dateOf } from '../../coordination/cron/ticks.ts';
import { listLocks } from '../../coordination/locks/query.ts';
import { pause } from '../../waiting.ts';
import { askInstances } from './ask-instances.ts';
import type { SchedulesCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { withGuest } from './guest.ts';
import { printJson, printLines, printNotice } from './print.ts';

const PAST_TICKS_SHOWN = 5;
/** An idle instance starts a tick within a second, so a tick that is this late suggests that no instance is running. */
const OVERDUE_MS = 10_000;
const LEASE_POLL_MS = 500;

export function runSchedulesCommand({ act, json, ...options }: SchedulesCommand): Promise<number> {
  return withGuest(options, async ({ node }) => {
    if (act?.kind === 'run') await runNow(act.name);
    else if (act !== undefined) await cron[act.kind](act.name);
    const all = await listSettled(node.scheduler);
    const shown = act === undefined ? all : all.filter(({ name }) => name === act.name);
    if (json) printJson(shown);
    else if (all.length === 0) printNotice('There are no schedules.');
    else printLines(shown.flatMap(describe));
    return EXIT_CODES.ok.code;
  });
}

/** This command must watch the lease of a crashed instance for its whole duration before that lease can expire. */
async function listSettled(at: Scheduler): Promise<ScheduleStatus[]> {
  const runnersOf = (all: readonly ScheduleStatus[]): string[] =>
    all.flatMap(({ running }) => running.map(({ node }) => node));
  let all = await cron.list();
  const reports = await askInstances(at, [...new Set(runnersOf(all))]);
  const silent = reports.flatMap(({ node, answer }) => (answer === null ? node : []));
  if (silent.length === 0) return all;
  printNotice(`No answer from ${silent.join(', ')}. Waiting to see whether its lease expires.`);
  const leasesMs = (await listLocks('cron')).flatMap(({ holders }) => holders.map(({ leaseMs }) => leaseMs));
  const untilMs = at.env.now() + 2 * Math.max(0, ...leasesMs);
  do all = await pause(at.env, LEASE_POLL_MS).then(() => cron.list());
  while (at.env.now() < untilMs && runnersOf(all).some((node) => silent.includes(node)));
  return all;
}

async function runNow(name: string): Promise<void> {
  if ((await cron.list()).some((schedule) => schedule.name === name))
    printNotice(`Running ${name} and waiting for it to end.`);
  const { tick, outcome, error } = await runAndWait(name, {}, () =>
    printNotice(`${noInstance(name)} The run stays queued, even if you end this command.`),
  );
  if (outcome !== 'done') throw new CommandError('refused', `${tick} ${outcome}${error === null ? '' : `: ${error}`}`);
}

function noInstance(name: string): string {
  return `No instance seems to run schedule ${name}. Start one, or delete the schedule with cron.remove.`;
}

function describe({ name, when, timeZone, isPaused, next, due, running, past }: ScheduleStatus): string[] {
  const times =
    typeof when === 'number' ? `every ${when} ms` : dateOf(when) === null ? `${when} ${timeZone}` : `once at ${when}`;
  const nextText = isPaused ? 'paused' : next === null ? 'no more ticks' : `next ${next.toISOString()}`;
  const isOverdue = running.length === 0 && next !== null && next.getTime() < realEnv.systemTime() - OVERDUE_MS;
  return [
    `${name}: ${times}, ${nextText}`,
    ...(isOverdue ? [`  overdue by this machine's clock: ${noInstance(name)}`] : []),
    ...past.slice(-PAST_TICKS_SHOWN).map(describePast),
    ...running.map(({ tick, node, startedAt }) => `  running on ${node} since ${startedAt.toISOString()}: ${tick}`),
    ...due.map((tick) => `  waiting: ${tick}`),
  ];
}

function describePast({ tick, outcome, node, error }: PastTick): string {
  return `  ${outcome}${node === null ? '' : ` on ${node}`}: ${tick}${error === null ? '' : `: ${error}`}`;
}
