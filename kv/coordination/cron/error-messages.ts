/** The errors of cron, in the format of runtime/error-messages.ts. */
import { storeErrorFactory, type StoreErrorFactory } from '../../errors.ts';

export const CRON_ERRORS = {
  cron_invalid_expression: [
    'invalid_value',
    "cron: '<expression>' is not a cron expression like '0 6 * * *'. <detail>",
  ],
  cron_ambiguous: ['invalid_value', "cron: '<expression>' has two readings. <detail>"],
  cron_invalid_time_zone: ['invalid_value', "cron: the timeZone '<name>' is unknown or ambiguous. <detail>"],
  cron_arguments: [
    'invalid_value',
    "cron: write cron(name, when, job, options), as in cron('report', '0 6 * * *', sendReport). The name identifies the job in the cluster.",
  ],
  cron_never_matches: ['invalid_value', "cron: '<expression>' matches no time in the future."],
  cron_not_found: ['invalid_value', '<operation>: there is no schedule <name>.'],
  cron_queue_full: ['overloaded', 'cron.run: <limit> ticks of <name> are already waiting.'],
  cron_run_queued: ['unknown', 'cron.run: the new run of <name> starts after the calling job, which cannot await it.'],
  cron_outcome_lost: ['unknown', 'cron.run: <name> was removed, or its history no longer contains this run.'],
  cron_timed_out: ['timeout', 'The job took longer than <timeoutMs> ms.'],
  cron_run_replaced: ['aborted', 'The next tick has replaced this run.'],
  tick_repeated: [
    'invalid_value',
    'Skipped a run of <name>, because this instance was already called for the same tick. Unless the clocks have just changed, give each job its own name. To change the times while the application runs, use cron(name, when, job).',
  ],
  tick_claim_timed_out: ['timeout', 'Skipped a tick of <name>, because the store was unavailable for <timeoutMs> ms.'],
} as const;

export const cronError: StoreErrorFactory<typeof CRON_ERRORS> = storeErrorFactory(CRON_ERRORS);
