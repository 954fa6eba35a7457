/** What is agreed on about a schedule, under instances that do and lose things in any order. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  agreeOn,
  begin,
  decide,
  DUE_MAX,
  end,
  giveBack,
  idByHand,
  isOpen,
  nextLookMs,
  pauseOrResume,
  RUNNING_MAX,
  runNow,
  runOf,
  take,
  type Claim,
  type Outcome,
  type Plan,
  type ScheduleRecord,
} from '../../../../kv/coordination/cron/record.ts';
import { readRecord } from '../../../../kv/coordination/cron/read-record.ts';
import { nameAtom } from '../../../../runtime/term/atom.ts';
import { makePid } from '../../../../runtime/term/pid.ts';
import { Random } from '../../../../kv/testing/random.ts';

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
  return agreeOn(null, 'job', { ...PLAN, ...plan }, nowMs, 0.5);
}

const claimOf = (instance: number, claim = 1): Claim => ({
  runner: makePid(nameAtom(`n${instance}@host`), 1, 0, instance),
  claim,
});
const outcomes = ({ past }: ScheduleRecord): Outcome[] => past.map(({ outcome }) => outcome);
const due = (record: ScheduleRecord): number[] => record.due.map(({ plannedMs }) => plannedMs);

test('a tick is taken by one, and the next one waits for its plan', () => {
  const decided = decide(createRecord(), 1010);
  assert.deepEqual(due(decided), [1000]);
  const taken = take(decided, claimOf(1), 1010);
  assert.equal(taken.running[0]?.id, 'job 1970-01-01T00:00:01.000Z');
  assert.equal(take(taken, claimOf(2), 1010), taken);
  assert.equal(decide(taken, 1010), taken);
  assert.equal(nextLookMs(taken), 2000);
  const ended = end(taken, claimOf(1), 'done', null, 1500);
  assert.deepEqual(outcomes(ended), ['done']);
  assert.deepEqual(ended.running, []);
});

test('a tick that comes while the one before goes on is skipped, waits, runs beside it, or takes its place', () => {
  const busy = (overlap: Plan['overlap']): ScheduleRecord =>
    decide(begin(take(decide(createRecord({ overlap }), 1010), claimOf(1), 1010), claimOf(1), 1010), 3010);
  assert.deepEqual([due(busy('skip')), outcomes(busy('skip'))], [[], ['skipped', 'skipped']]);
  assert.deepEqual([due(busy('queue')), isOpen(busy('queue'))], [[2000, 3000], false]);
  assert.deepEqual([due(busy('allow')), isOpen(busy('allow'))], [[2000, 3000], true]);
  const replaced = busy('replace');
  assert.deepEqual([due(replaced), isOpen(replaced), replaced.running[0]?.isReplaced], [[3000], false, true]);
  assert.ok(isOpen(end(replaced, claimOf(1), 'replaced', null, 3020)));
});

test('ticks that nobody ran in time are missed, made up for by one run, or run one after the other', () => {
  const late = (missed: Plan['missed'], when: string): ScheduleRecord =>
    decide(createRecord({ missed, when }), 6 * 3_600_000 - 1000);
  const minutes = (count: number): number[] => Array.from({ length: count }, (_, i) => (i + 1) * 3_600_000);
  assert.deepEqual(
    [due(late('skip', '0 * * * *')), outcomes(late('skip', '0 * * * *'))],
    [[], Array(5).fill('missed')],
  );
  assert.deepEqual(due(late('once', '0 * * * *')), [5 * 3_600_000]);
  assert.deepEqual(due(late('all', '0 * * * *')), minutes(5));
  // one that comes in time makes up for the others
  assert.deepEqual(due(late('once', '* * * * *')), [6 * 3_600_000 - 60_000]);
  // those that come together, less than a minute late, were not in each other's way
  assert.deepEqual(due(decide(createRecord({ when: 15_000 }), 59_000)), [15_000, 30_000, 45_000]);
  assert.deepEqual(due(decide(createRecord({ when: 15_000, missed: 'all' }), 91_000)).length, 6);
  // up to a minute is not late
  assert.deepEqual(due(decide(createRecord({ when: 60_000 }), 119_000)), [60_000]);
});

test('the ticks of an outage are not skipped for the first of them, which could not begin either', () => {
  const first = decide(createRecord({}), 1010);
  const taken = take(first, claimOf(1), 1010);
  assert.deepEqual(due(decide(first, 4500)), [1000, 2000, 3000, 4000]);
  assert.deepEqual(due(decide(taken, 4500)), [2000, 3000, 4000]);
  // they are for a job that runs, and so is one that is decided on in time
  assert.deepEqual(due(decide(begin(taken, claimOf(1), 1010), 4500)), []);
  assert.deepEqual(due(decide(first, 2010)), [1000]);
});

test('a run whose instance was lost is reported or begun again, with the same name', () => {
  const taken = (onDeath: Plan['onDeath']): ScheduleRecord =>
    take(decide(createRecord({ onDeath }), 1010), claimOf(1), 1010);
  const reported = end(taken('report'), claimOf(1), 'died', null, 1500);
  assert.deepEqual([due(reported), outcomes(reported)], [[], ['died']]);
  const again = take(end(taken('again'), claimOf(1), 'died', null, 1500), claimOf(2), 1600);
  const [run] = again.running;
  assert.deepEqual([run?.id, run?.attempt], [taken('again').running[0]?.id, 2]);
  // what the lost one says when it is back is of no account
  assert.equal(end(again, claimOf(1), 'done', null, 1700), again);
  // what was skipped for a run that was dead is made up for
  const skipped = decide(taken('report'), 2010);
  assert.deepEqual(due(end(skipped, claimOf(1), 'died', null, 2500)), [2000]);
});

test('a pause leaves out what is planned meanwhile; by hand a tick comes at any time', () => {
  const paused = pauseOrResume(createRecord(), true, 500);
  assert.deepEqual([nextLookMs(paused), decide(paused, 5000)], [null, paused]);
  assert.deepEqual(due(runNow(paused, 700)), [700]);
  const resumed = pauseOrResume(paused, false, 5500);
  assert.equal(nextLookMs(resumed), 6000);
});

test('a run that was asked for is known by its moment, also when the change is made again and it has begun', () => {
  const taken = take(runNow(createRecord(), 700), claimOf(1), 710);
  assert.equal(runNow(taken, 700), taken);
  assert.deepEqual(
    taken.running.map(({ id }) => id),
    [idByHand('job', 700)],
  );
});

test('another plan holds from when it is agreed on, and changes nothing that runs', () => {
  const taken = take(decide(createRecord({ when: '0 * * * *' }), 3_600_000), claimOf(1), 3_600_000);
  const changed = agreeOn(taken, 'job', { ...PLAN, when: '30 * * * *', jitterMs: 10_000 }, 3_700_000, 0.5);
  assert.deepEqual([changed.running, nextLookMs(changed)], [taken.running, 1.5 * 3_600_000 + 5000]);
});

test('a plan with the same times and other options still makes up for what was missed', () => {
  const before = createRecord({ when: '0 * * * *', missed: 'all' });
  const changed = agreeOn(before, 'job', { ...before.plan, timeoutMs: 5 }, 8_000_000, 0);
  assert.deepEqual(due(decide(changed, 8_000_000)), [3_600_000, 7_200_000]);
});

/** Instances that take, finish, lose and give back in any order; every change may be made twice. */
function live(seed: number, plan: Partial<Plan>): void {
  const draws = new Random(seed);
  const random = (): number => draws.unit();
  const started = new Map<string, number>();
  let record = createRecord(plan);
  const open = new Map<number, Claim>();
  const change = (step: (before: ScheduleRecord) => ScheduleRecord): void => {
    record = step(record);
    if (random() < 0.2) assert.deepEqual(step(record), record, 'the second time changes nothing');
  };
  for (let [nowMs, claim] = [0, 0]; claim < 200; claim++) {
    nowMs += random() * (random() < 0.02 ? 200_000 : 800);
    const who = claimOf(Math.ceil(random() * 3), claim);
    const at = nowMs;
    change((before) => take(decide(before, at), who, at));
    const run = runOf(record, who);
    if (run !== undefined) {
      open.set(claim, who);
      started.set(run.id, (started.get(run.id) ?? 0) + 1);
    }
    for (const [key, one] of open) {
      if (random() < 0.5) continue;
      open.delete(key);
      const id = runOf(record, one)?.id ?? '';
      const dice = random();
      if (dice < 0.1) started.set(id, (started.get(id) ?? 1) - 1);
      change((before) =>
        dice < 0.1 ? giveBack(before, one, at) : end(before, one, dice < 0.3 ? 'died' : 'done', null, at),
      );
    }
    assert.equal(record.running.length, open.size);
    if (record.plan.overlap !== 'allow') assert.ok(open.size <= 1, 'one at a time');
  }
  assert.ok(started.size > 20, 'ticks were run');
  if (record.plan.onDeath === 'report')
    for (const [id, times] of started) assert.ok(times <= 1, `${id} ran ${times} times`);
}

test('whatever instances do, no tick runs twice, and none beside another where that is not allowed', () => {
  for (let seed = 1; seed <= 100; seed++) {
    const pick = <T>(choices: readonly T[], step: number): T => choices[Math.floor(seed / step) % choices.length] as T;
    live(seed, {
      overlap: pick(['skip', 'queue', 'allow', 'replace'], 1),
      missed: pick(['skip', 'once', 'all'], 4),
      onDeath: pick(['report', 'again'], 12),
    });
  }
});

test('a run that the next tick has replaced is not begun again, whether it had begun or not', () => {
  const taken = take(decide(createRecord({ overlap: 'replace', onDeath: 'again' }), 1010), claimOf(1), 1010);
  assert.deepEqual(due(end(decide(begin(taken, claimOf(1), 1010), 2010), claimOf(1), 'died', null, 2500)), [2000]);
  assert.deepEqual(due(giveBack(decide(decide(taken, 2010), 3010), claimOf(1), 3500)), [3000]);
});

test('a record whose next tick no date can show counts as none', () => {
  assert.notEqual(readRecord(createRecord()), null);
  assert.equal(readRecord({ ...createRecord(), delayMs: 1e300 }), null);
  assert.equal(readRecord(createRecord({ when: Number.MAX_SAFE_INTEGER })), null);
});

test('in a pause ticks that wait are not begun, and one by hand is', () => {
  const paused = pauseOrResume(decide(createRecord({ overlap: 'queue' }), 1000), true, 1500);
  assert.deepEqual([paused.due.length, isOpen(paused)], [1, false]);
  assert.equal(take(runNow(paused, 1600), claimOf(1), 1600).running[0]?.id, idByHand('job', 1600));
  assert.ok(isOpen(pauseOrResume(paused, false, 1700)));
});

test('runs that never end do not make the record grow for ever, nor is a larger one taken', () => {
  let record = createRecord({ overlap: 'allow' });
  for (let i = 1; i <= 500; i++) record = take(decide(record, i * 1000), claimOf(1, i), i * 1000);
  assert.deepEqual([record.running.length, record.due.length], [RUNNING_MAX, DUE_MAX]);
  assert.equal(readRecord(record), record);
  assert.equal(readRecord({ ...record, running: [...record.running, ...record.running] }), null);
  assert.equal(readRecord(createRecord({ when: `* * * * * * ${'1-9999,'.repeat(200)}1` })), null);
});

test('a pause costs no tick that was missed before it, or that begins after it', () => {
  const briefly = (record: ScheduleRecord, atMs: number): ScheduleRecord =>
    pauseOrResume(pauseOrResume(record, true, atMs), false, atMs + 1);
  assert.deepEqual(due(decide(briefly(createRecord({ jitterMs: 800 }), 1100), 1400)), [1000]);
  assert.deepEqual(due(briefly(createRecord({ when: 100_000, missed: 'all' }), 190_000)), [100_000]);
});

test('a tick that was skipped for one run does not come back when a later one dies', () => {
  const first = begin(take(decide(createRecord(), 1000), claimOf(1), 1000), claimOf(1), 1000);
  const second = take(decide(end(decide(first, 2000), claimOf(1), 'done', null, 2500), 3000), claimOf(2), 3000);
  assert.deepEqual(due(end(second, claimOf(2), 'died', null, 3500)), []);
});
