/** `quorate schedules`: lists schedules with their recent outcomes, and runs, pauses or resumes one of them. */
import { realEnv } from '../../../runtime/internal.ts';
import { cron, runAndWait } from '../../coordination/cron/cron.ts';
import type { PastTick, ScheduleStatus } from '../../coordination/cron/status.ts';
import { dateOf } from '../../coordination/cron/ticks.ts';
import type { SchedulesCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { withGuest } from './guest.ts';
import { printJson, printLines, printNotice } from './print.ts';

const PAST_TICKS_SHOWN = 5;
/** An idle instance starts a tick within a second, so a tick that is this late suggests that no instance is running. */
const OVERDUE_MS = 10_000;

export function runSchedulesCommand({ act, json, ...options }: SchedulesCommand): Promise<number> {
  return withGuest(options, async () => {
    if (act?.kind === 'run') await runNow(act.name);
    else if (act !== undefined) await cron[act.kind](act.name);
    const all = await cron.list();
    const shown = act === undefined ? all : all.filter(({ name }) => name === act.name);
    if (json) printJson(shown);
    else if (all.length === 0) printNotice('There are no schedules.');
    else printLines(shown.flatMap(describe));
    return EXIT_CODES.ok.code;
  });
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
