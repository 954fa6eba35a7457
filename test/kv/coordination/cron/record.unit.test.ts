/** The pure state transitions of a schedule's record. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  applyPlan,
  begin,
  decide,
  DUE_MAX,
  end,
  requeue,
  manualTick,
  canTake,
  nextTickMs,
  setPaused,
  RUNNING_MAX,
  enqueue,
  advance,
  nextAdvanceMs,
  runOf,
  take,
  type Claim,
  type Outcome,
  type Plan,
  type ScheduleRecord,
} from '../../../../kv/coordination/cron/record.ts';
import { parseRecord } from '../../../../kv/coordination/cron/register.ts';
import { nameAtom } from '../../../../runtime/term/atom.ts';
import { makePid } from '../../../../runtime/term/pid.ts';
import { Random } from '../../../../kv/tools/testing/random.ts';

const PLAN: Plan = {
  when: 1000,
  timeZone: 'UTC',
  missed: 'skip',
  overlap: 'skip',
  onDeath: 'report',
  jitterMs: 0,
  timeoutMs: null,
};

function createRecord(plan: Partial<Plan> = {}, nowMs = 0): ScheduleRecord {
  return applyPlan(null, 'job', { ...PLAN, ...plan }, nowMs, 0.5);
}

const claimOf = (instance: number, claim = 1): Claim => ({
  runner: makePid(nameAtom(`n${instance}@host`), 1, 0, instance),
  claim,
});
const outcomes = ({ past }: ScheduleRecord): Outcome[] => past.map(({ outcome }) => outcome);
const due = (record: ScheduleRecord): number[] => record.due.map(({ plannedMs }) => plannedMs);

test('only one instance claims a tick, and the next tick is not due early', () => {
  const decided = decide(createRecord(), 1010);
  assert.deepEqual(due(decided), [1000]);
  const taken = take(decided, claimOf(1), 1010);
  assert.equal(taken.running[0]?.id, 'job 1970-01-01T00:00:01.000Z');
  assert.equal(take(taken, claimOf(2), 1010), taken);
  assert.equal(decide(taken, 1010), taken);
  assert.equal(nextTickMs(taken), 2000);
  const ended = end(taken, claimOf(1), 'done', null, 1500);
  assert.deepEqual(outcomes(ended), ['done']);
  assert.deepEqual(ended.running, []);
});

test('a tick during the previous run is skipped, queued, run concurrently, or replaces that run', () => {
  const busy = (overlap: Plan['overlap']): ScheduleRecord =>
    decide(begin(take(decide(createRecord({ overlap }), 1010), claimOf(1), 1010), claimOf(1), 1010), 3010);
  assert.deepEqual([due(busy('skip')), outcomes(busy('skip'))], [[], ['skipped', 'skipped']]);
  assert.deepEqual([due(busy('queue')), canTake(busy('queue'))], [[2000, 3000], false]);
  assert.deepEqual([due(busy('allow')), canTake(busy('allow'))], [[2000, 3000], true]);
  const replaced = busy('replace');
  assert.deepEqual([due(replaced), canTake(replaced), replaced.running[0]?.isReplaced], [[3000], false, true]);
  assert.ok(canTake(end(replaced, claimOf(1), 'replaced', null, 3020)));
});

test('late ticks are missed, caught up by one run, or all run', () => {
  const late = (missed: Plan['missed'], when: string): ScheduleRecord =>
    decide(createRecord({ missed, when }), 6 * 3_600_000 - 1000);
  const hours = (count: number): number[] => Array.from({ length: count }, (_, i) => (i + 1) * 3_600_000);
  assert.deepEqual(
    [due(late('skip', '0 * * * *')), outcomes(late('skip', '0 * * * *'))],
    [[], Array(5).fill('missed')],
  );
  assert.deepEqual(due(late('once', '0 * * * *')), [5 * 3_600_000]);
  assert.deepEqual(due(late('all', '0 * * * *')), hours(5));
  // A tick that is on time replaces the late ticks.
  assert.deepEqual(due(late('once', '* * * * *')), [6 * 3_600_000 - 60_000]);
  // Ticks that are decided together do not overlap with each other.
  assert.deepEqual(due(decide(createRecord({ when: 15_000 }), 59_000)), [15_000, 30_000, 45_000]);
  assert.deepEqual(due(decide(createRecord({ when: 15_000, missed: 'all' }), 91_000)).length, 6);
  // A delay of up to a minute is not late.
  assert.deepEqual(due(decide(createRecord({ when: 60_000 }), 119_000)), [60_000]);
});

test('the ticks of an outage are not skipped because of an earlier tick that could not start', () => {
  const first = decide(createRecord({}), 1010);
  const taken = take(first, claimOf(1), 1010);
  assert.deepEqual(due(decide(first, 4500)), [1000, 2000, 3000, 4000]);
  assert.deepEqual(due(decide(taken, 4500)), [2000, 3000, 4000]);
  // The ticks are skipped if the job is running, or if there was no outage.
  assert.deepEqual(due(decide(begin(taken, claimOf(1), 1010), 4500)), []);
  assert.deepEqual(due(decide(first, 2010)), [1000]);
});

test('a run whose instance was lost is reported, or runs again with the same id', () => {
  const taken = (onDeath: Plan['onDeath']): ScheduleRecord =>
    take(decide(createRecord({ onDeath }), 1010), claimOf(1), 1010);
  const reported = end(taken('report'), claimOf(1), 'died', null, 1500);
  assert.deepEqual([due(reported), outcomes(reported)], [[], ['died']]);
  const again = take(end(taken('again'), claimOf(1), 'died', null, 1500), claimOf(2), 1600);
  const [run] = again.running;
  assert.deepEqual([run?.id, run?.attempt], [taken('again').running[0]?.id, 2]);
  // A late report from the lost instance is ignored.
  assert.equal(end(again, claimOf(1), 'done', null, 1700), again);
  // A tick that was skipped because of a dead run becomes due again.
  const skipped = decide(taken('report'), 2010);
  assert.deepEqual(due(end(skipped, claimOf(1), 'died', null, 2500)), [2000]);
});

test('a pause drops the planned ticks, but accepts a manual run', () => {
  const paused = setPaused(createRecord(), true, 500);
  assert.deepEqual([nextTickMs(paused), decide(paused, 5000)], [null, paused]);
  assert.deepEqual(due(enqueue(paused, manualTick('job', 700))), [700]);
  const resumed = setPaused(paused, false, 5500);
  assert.equal(nextTickMs(resumed), 6000);
});

test('repeating the request for a manual run does not queue it twice', () => {
  const taken = take(enqueue(createRecord(), manualTick('job', 700)), claimOf(1), 710);
  assert.equal(enqueue(taken, manualTick('job', 700)), taken);
  assert.deepEqual(
    taken.running.map(({ id }) => id),
    [manualTick('job', 700).id],
  );
});

test('a new plan applies from when it is stored, and does not affect a run in progress', () => {
  const taken = take(decide(createRecord({ when: '0 * * * *' }), 3_600_000), claimOf(1), 3_600_000);
  const changed = applyPlan(taken, 'job', { ...PLAN, when: '30 * * * *', jitterMs: 10_000 }, 3_700_000, 0.5);
  assert.deepEqual([changed.running, nextTickMs(changed)], [taken.running, 1.5 * 3_600_000 + 5000]);
});

test('a plan with the same times and other options still catches up on missed ticks', () => {
  const before = createRecord({ when: '0 * * * *', missed: 'all' });
  const changed = applyPlan(before, 'job', { ...before.plan, timeoutMs: 5 }, 8_000_000, 0);
  assert.deepEqual(due(decide(changed, 8_000_000)), [3_600_000, 7_200_000]);
});

/** Claims, ends and gives back runs in a random order. Any change may be applied twice. */
function runRandomly(seed: number, plan: Partial<Plan>): void {
  const draws = new Random(seed);
  const random = (): number => draws.unit();
  const started = new Map<string, number>();
  let record = createRecord(plan);
  const open = new Map<number, Claim>();
  const change = (step: (before: ScheduleRecord) => ScheduleRecord): void => {
    record = step(record);
    if (random() < 0.2) assert.deepEqual(step(record), record, 'a repeated change must have no effect');
  };
  for (let [nowMs, claim] = [0, 0]; claim < 200; claim++) {
    nowMs += random() * (random() < 0.02 ? 200_000 : 800);
    const claimant = claimOf(Math.ceil(random() * 3), claim);
    const at = nowMs;
    change((before) => take(decide(before, at), claimant, at));
    const run = runOf(record, claimant);
    if (run !== undefined) {
      open.set(claim, claimant);
      started.set(run.id, (started.get(run.id) ?? 0) + 1);
    }
    for (const [key, one] of open) {
      if (random() < 0.5) continue;
      open.delete(key);
      const id = runOf(record, one)?.id ?? '';
      const dice = random();
      if (dice < 0.1) started.set(id, (started.get(id) ?? 1) - 1);
      change((before) =>
        dice < 0.1 ? requeue(before, one, at) : end(before, one, dice < 0.3 ? 'died' : 'done', null, at),
      );
    }
    assert.equal(record.running.length, open.size);
    if (record.plan.overlap !== 'allow') assert.ok(open.size <= 1, 'runs must not overlap');
  }
  assert.ok(started.size > 20, 'too few ticks ran');
  if (record.plan.onDeath === 'report')
    for (const [id, times] of started) assert.ok(times <= 1, `${id} ran ${times} times`);
}

test('in any order of changes, no tick runs twice, and runs overlap only if that is allowed', () => {
  for (let seed = 1; seed <= 100; seed++) {
    const pick = <T>(choices: readonly T[], step: number): T => choices[Math.floor(seed / step) % choices.length] as T;
    runRandomly(seed, {
      overlap: pick(['skip', 'queue', 'allow', 'replace'], 1),
      missed: pick(['skip', 'once', 'all'], 4),
      onDeath: pick(['report', 'again'], 12),
    });
  }
});

test('a replaced run does not run again, whether it had started or not', () => {
  const taken = take(decide(createRecord({ overlap: 'replace', onDeath: 'again' }), 1010), claimOf(1), 1010);
  assert.deepEqual(due(end(decide(begin(taken, claimOf(1), 1010), 2010), claimOf(1), 'died', null, 2500)), [2000]);
  assert.deepEqual(due(requeue(decide(decide(taken, 2010), 3010), claimOf(1), 3500)), [3000]);
});

test('a record whose next tick is not a valid date is malformed', () => {
  assert.notEqual(parseRecord(createRecord()), null);
  assert.equal(parseRecord({ ...createRecord(), delayMs: 1e300 }), null);
  assert.equal(parseRecord(createRecord({ when: Number.MAX_SAFE_INTEGER })), null);
});

test('during a pause, queued ticks wait and a manual run starts', () => {
  const paused = setPaused(decide(createRecord({ overlap: 'queue' }), 1000), true, 1500);
  assert.deepEqual([paused.due.length, canTake(paused)], [1, false]);
  assert.equal(
    take(enqueue(paused, manualTick('job', 1600)), claimOf(1), 1600).running[0]?.id,
    manualTick('job', 1600).id,
  );
  assert.ok(canTake(setPaused(paused, false, 1700)));
});

test('the record stays bounded when runs never end, and a larger record is malformed', () => {
  let record = createRecord({ overlap: 'allow' });
  for (let i = 1; i <= 500; i++) record = take(decide(record, i * 1000), claimOf(1, i), i * 1000);
  assert.deepEqual([record.running.length, record.due.length], [RUNNING_MAX, DUE_MAX]);
  assert.equal(parseRecord(record), record);
  assert.equal(parseRecord({ ...record, running: [...record.running, ...record.running] }), null);
  assert.equal(parseRecord(createRecord({ when: `* * * * * * ${'1-9999,'.repeat(200)}1` })), null);
});

test('a pause drops neither a tick that was missed before it nor a tick that starts after it', () => {
  const briefly = (record: ScheduleRecord, atMs: number): ScheduleRecord =>
    setPaused(setPaused(record, true, atMs), false, atMs + 1);
  assert.deepEqual(due(decide(briefly(createRecord({ jitterMs: 800 }), 1100), 1400)), [1000]);
  assert.deepEqual(due(briefly(createRecord({ when: 100_000, missed: 'all' }), 190_000)), [100_000]);
});

test('a tick that was skipped for one run does not become due again when a later run dies', () => {
  const first = begin(take(decide(createRecord(), 1000), claimOf(1), 1000), claimOf(1), 1000);
  const second = take(decide(end(decide(first, 2000), claimOf(1), 'done', null, 2500), 3000), claimOf(2), 3000);
  assert.deepEqual(due(end(second, claimOf(2), 'died', null, 3500)), []);
});

test('a run is marked as stuck once: at its next tick, but after at least 10 s and at most an hour', () => {
  for (const [when, stuckAfterMs] of [
    [1000, 10_000],
    [60_000, 60_000],
    [86_400_000, 3_600_000],
  ] as const) {
    const begun = begin(advance(createRecord({ when }), claimOf(1), when), claimOf(1), when);
    const paused = setPaused(begun, true, when);
    assert.equal(nextAdvanceMs(paused), when + stuckAfterMs);
    assert.equal(advance(paused, claimOf(2), when + stuckAfterMs - 1), paused);
    assert.equal(nextAdvanceMs(advance(paused, claimOf(2), when + stuckAfterMs)), Infinity);
  }
});

test('a date that has run does not run again when its plan is replaced and later restored', () => {
  const first = createRecord({ when: new Date(5000).toISOString(), missed: 'all' });
  const ran = end(advance(first, claimOf(1), 5000), claimOf(1), 'done', null, 5100);
  const other = applyPlan(ran, 'job', { ...PLAN, when: new Date(1000).toISOString() }, 6000, 0);
  const back = decide(applyPlan(other, 'job', first.plan, 7000, 0), 8000);
  assert.deepEqual([outcomes(back), due(back)], [['done'], []]);
});
