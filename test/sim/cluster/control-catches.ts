/**
 * How each negative control is caught: the violation that the broken rule must cause, and a seed that has shown it. A
 * change to the timing of the library can shift a seed. `npm run sim -- catches` then records another one.
 */

export interface Catch {
  readonly seed: number;
  readonly violation: RegExp;
}

const by = (seed: number, violation: RegExp): Catch => ({ seed, violation });

const LOST_WRITE = /are complete in epoch \d+, and lack|a read of item\d+ \(version \d+\) returns/;
const DAMAGED_LOG = /"state_unavailable"/;
const EARLY_GRANT = /was guaranteed another/;
const OUTLASTS_LEASE = /expired while remainingMs was still positive|has a remainingMs that outlasts its lease/;
const VERSION_WENT_BACK = /the version of .* went from/;
const LOST_STATE = /a state was lost|is stale|yielded an older state/;
const LOST_MESSAGE = /has only a debit|has no entry/;
const BOOKED_TWICE = /the credit of \w+ was booked twice/;
const OVERTAKEN = /has overtaken/;
const OVER_LIMIT = /more runs at once than|more starts than/;
const NOT_ERASED = /after it was erased|a register holds a value of the erased job/;
const LOST_ROWS = /a commit was lost|wrong rows|a wrong read/;

export const CATCHES: Readonly<Record<string, Catch>> = {
  'replies-unsynced': by(22, LOST_WRITE),
  'combined-apart': by(1, /is not linearizable/),
  'combined-again': by(1, /is not linearizable/),
  'ignores-failed-sync': by(1, DAMAGED_LOG),
  'checkpoint-unsynced': by(1, DAMAGED_LOG),
  'short-log-accepted': by(13, /votes with lost or damaged tables/),
  'votes-unsaved': by(1, /members have saved their vote/),
  'acts-before-save': by(1, /has not saved that it is a member/),
  'ignores-accepted': by(169, /two configurations for one epoch/),
  'lost-member-votes': by(1, /votes in that epoch again/),
  'outdated-member-votes': by(1, LOST_WRITE),
  'memory-stays-complete': by(1, /votes with lost or damaged tables/),
  'skips-last-changes': by(1, LOST_WRITE),
  'keeps-old-tables': by(8, LOST_WRITE),
  'skips-idle-buckets': by(3, LOST_WRITE),
  'one-source': by(1, LOST_WRITE),
  'shrinks-without-transfer': by(4, LOST_WRITE),
  'restarts-too-early': by(60, /restarts empty .*, although a member still has data/),
  'merges-common-keys': by(1, LOST_WRITE),
  'packs-unchanged': by(1, LOST_WRITE),
  'mass-unobserved': by(23, /keys that were not erased and purged/),
  'replies-unauthenticated': by(3, /is not linearizable/),
  'pages-unsorted': by(8, /a listing is not in key order/),
  'pages-overrun': by(4, /a listing lacks the key/),
  'swap-ignores-version': by(2, LOST_STATE),
  'swap-overwrites': by(4, LOST_STATE),
  'gaps-hidden': by(3, /neither as a change nor as a gap/),
  'watches-never-poll': by(7, /has not caught up/),

  'no-margin': by(13, EARLY_GRANT),
  'wait-from-send': by(20, OUTLASTS_LEASE),
  'shutdown-hands-over': by(1, /a shutdown has taken the lock/),
  'deadline-from-reply': by(4, OUTLASTS_LEASE),
  'expiry-unconditional': by(2, OUTLASTS_LEASE),
  'renewal-revives': by(1, /has revived an expired lease/),
  'sleep-unnoticed': by(17, /hold lock \d+ at once/),
  'own-duration': by(1, EARLY_GRANT),
  'releases-early': by(8, OUTLASTS_LEASE),
  'no-forced-write': by(12, /still holds lock \d+ without a request/),
  'process-continues': by(16, /hold lock \d+ at once/),
  'global-continues': by(6, /hold global \d+ at once/),
  'singleton-continues': by(2, /hold singleton \d+ at once/),
  'suspicion-expires': by(1, EARLY_GRANT),
  'queue-jumped': by(2, /got the lock before the earlier request/),
  'waiters-sleep': by(2, /all locks are free, but these requests wait/),
  'stay-unreserved': by(10, /with the token of|had a higher token/),
  'stay-unrecalled': by(1, /was told that a free lock is held/),
  'stay-forgets-holder': by(1, /lock_lost|hold lock \d+ at once|was guaranteed another/),
  'guards-forgotten': by(1, /wrote with token \d+ after a write with/),
  'restarts-at-once': by(19, EARLY_GRANT),

  'replies-before-commit': by(1, /has no entry|is stale/),
  'reads-without-lease': by(1, /is stale/),
  'takes-from-member': by(22, /is stale|yielded an older state/),
  'results-not-stored': by(1, /a call was applied twice/),
  'effects-before-commit': by(4, LOST_STATE),
  'sends-survive-throw': by(2, /was rolled back, but has an entry/),
  'sends-before-commit': by(11, /booked twice|has only a credit|was rolled back/),
  'mark-ignored': by(1, BOOKED_TWICE),
  'acknowledges-early': by(17, LOST_MESSAGE),
  'mailbox-overtaken': by(4, LOST_MESSAGE),
  'moved-sender-overtakes': by(1, OVERTAKEN),
  'entries-without-epoch': by(1, OVERTAKEN),
  'mailbox-listed-once': by(4, LOST_MESSAGE),
  'entry-removed-early': by(2, LOST_MESSAGE),
  'outbox-left-at-release': by(6, /has only a debit|the row "o/),
  'outbox-not-recovered': by(2, /has only a debit|the row "o/),
  'taken-forgotten': by(2, BOOKED_TWICE),
  'transaction-overtaken': by(11, OVERTAKEN),
  'entries-by-first': by(11, OVERTAKEN),
  'counts-drift': by(1, /the counts of shard/),

  'grants-before-commit': by(5, OVER_LIMIT),
  'limiter-starts-empty': by(2, OVER_LIMIT),
  'departed-starts-uncounted': by(6, /more starts than/),
  'permits-freed-on-disconnect': by(4, /more runs at once than/),
  'departed-permits-kept': by(2, /holds a permit|operations did not finish: result/),
  'throttling-uses-attempt': by(1, /has used attempts without failing/),
  'cancel-without-abort': by(1, /still runs after it was canceled/),
  'ended-task-saves': by(3, /operations did not finish: result|the number of rows 't'/),
  'ended-task-emits': by(1, /stored an event after its signal had aborted/),
  'cancels-running-message': by(4, /still runs after it was canceled|although it was canceled/),
  'progress-not-stored': by(8, /does not have each event once/),
  'erases-without-flush': by(5, NOT_ERASED),
  'erasure-leaves-logs': by(1, /a register holds a value of the erased job/),
  'erases-without-drain': by(1, NOT_ERASED),

  'log-epoch-unchecked': by(70, LOST_ROWS),
  'log-unsealed': by(3, LOST_ROWS),
  'log-opens-unchecked': by(7, LOST_ROWS),
  'log-conflict-ignored': by(1, LOST_ROWS),
  'log-ring-overrun': by(3, LOST_ROWS),
  'log-parts-count': by(1, LOST_ROWS),
  'log-commits-after-parts': by(2, LOST_ROWS),
  'log-passes-parts': by(83, LOST_ROWS),
  'log-version-late': by(1, LOST_ROWS),
  'log-passes-batch': by(1, LOST_ROWS),
  'log-not-voided': by(12, LOST_ROWS),
  'log-voided-dropped': by(103, LOST_ROWS),
  'log-deletion-skipped': by(1, LOST_ROWS),
  'log-releases-unapplied': by(3, LOST_ROWS),
  'log-former-changes-map': by(3, LOST_ROWS),
  'log-applies-under-read': by(3, /the owner read/),
  'log-header-only-before': by(3, /a wrong read/),
  'log-header-only-after': by(12, /a wrong read/),
  'log-map-unchecked': by(1, /a wrong read/),
  'log-page-ends-in-tie': by(1, /a wrong read|wrong rows/),

  'postgres-locks-unordered': by(7, /transactions have deadlocked/),
  'postgres-checks-before-lock': by(1, /the condition of the write .* did not hold/),
  'postgres-version-before-lock': by(1, VERSION_WENT_BACK),
  'postgres-purges-at-once': by(31, VERSION_WENT_BACK),
  'postgres-batch-unlimited': by(7, VERSION_WENT_BACK),
  'postgres-batch-out-of-turn': by(2, /was applied twice/),
  'postgres-trusts-sequence': by(6, VERSION_WENT_BACK),
  'postgres-batch-unresolved': by(3, /was reported as not applied/),
  'postgres-reads-join-late': by(1, /an operation returned/),
  'postgres-follows-once': by(1, /was not hinted/),
  'postgres-purges-when-busy': by(10, /tombstones were not purged/),
  'postgres-versions-continue': by(36, VERSION_WENT_BACK),
  'postgres-loss-unnoticed': by(62, /did not notice that the database has lost/),

  'redis-no-transfer': by(6, /members are complete but lack/),
  'redis-shrinks-without-transfer': by(45, /members are complete but lack/),
  'redis-trusts-at-once': by(7, /a listing lacks|is not linearizable|members are complete but lack/),
  'redis-follows-foreign': by(25, /a server of another store was used/),
  'redis-bootstrap-stays': by(20, /not all servers vote after healing/),
  'redis-sweeps-one': by(41, /garbage was not purged/),
  'redis-own-successor': by(8, /two configurations in epoch/),
  'redis-restarts-empty': by(1, /not all servers vote after healing|the store restarted empty/),
  'redis-restless': by(1, /garbage was not purged|the configuration keeps changing/),
  'redis-lists-one': by(1, /a listing lacks/),
  'redis-lists-past-cut': by(4, /a listing lacks/),
  'redis-lists-partial-index': by(6, /a listing lacks/),
  'redis-transfer-unindexed': by(7, /a listing lacks/),
};
