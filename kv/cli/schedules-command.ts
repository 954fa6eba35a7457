/**
 * `quorate schedules`: when they come next and what became of the last ticks; and running one now, pausing it, going
 * on.
 */
import { realEnv } from '../../runtime/internal.ts';
import { StoreError } from '../errors.ts';
import { cron, tellIfUntaken } from '../coordination/cron/cron.ts';
import { explainUntaken, UNTAKEN_MS, type PastTick, type ScheduleStatus } from '../coordination/cron/status.ts';
import type { SchedulesCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { startGuest } from './guest.ts';
import { printJson, printLines, tell } from './print.ts';

/** So many of the last ticks are shown. */
const PAST_SHOWN = 5;

export async function runSchedulesCommand({ act, json, ...asked }: SchedulesCommand): Promise<number> {
  const guest = await startGuest(asked);
  try {
    if (act?.kind === 'run') {
      if ((await cron.list()).some(({ name }) => name === act.name))
        tell(`${act.name} is to run now, on an instance that has started it; this command waits for its end`);
      const over = new AbortController();
      void tellIfUntaken(guest.node.scheduler, act.name, over.signal, tell);
      assertDone(await cron.run(act.name).finally(() => over.abort()));
    } else if (act !== undefined) await cron[act.kind](act.name);
    const all = await cron.list();
    const shown = act === undefined ? all : all.filter(({ name }) => name === act.name);
    if (json) printJson(shown);
    else printLines(shown.flatMap(describe));
    return EXIT_CODES.ok.code;
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    throw new CommandError(error.code === 'invalid_value' ? 'refused' : 'unreachable', error.message, error);
  } finally {
    await guest.stop();
  }
}

function assertDone({ tick, outcome, error }: PastTick): void {
  if (outcome !== 'done') throw new CommandError('refused', `${tick} ${outcome}${error === null ? '' : `: ${error}`}`);
}

function describe({ name, when, timeZone, isPaused, next, due, running, past }: ScheduleStatus): string[] {
  const times = typeof when === 'number' ? `every ${when} ms` : `${when} ${timeZone}`;
  const nextText = isPaused ? 'paused' : next === null ? 'never comes again' : `next ${next.toISOString()}`;
  const isOverdue = running.length === 0 && next !== null && next.getTime() < realEnv.systemTime() - UNTAKEN_MS;
  return [
    `${name}: ${times}, ${nextText}`,
    ...(isOverdue ? [`  overdue by this machine's clock: ${explainUntaken(name)}`] : []),
    ...past.slice(-PAST_SHOWN).map(({ tick, outcome, node, error }) => {
      const where = node === null ? '' : ` on ${node}`;
      return `  ${outcome}${where}: ${tick}${error === null ? '' : `: ${error}`}`;
    }),
    ...running.map(({ tick, node, startedAt }) => `  runs on ${node} since ${startedAt.toISOString()}: ${tick}`),
    ...due.map((tick) => `  waits: ${tick}`),
  ];
}
