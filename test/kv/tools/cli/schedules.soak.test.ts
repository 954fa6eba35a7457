/** `quorate schedules`, run from another OS process than the one that runs the jobs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import { until } from '../../../kit/wait.ts';
import { Machine } from './machine.ts';

test('schedules are listed, run by hand, paused and resumed', async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--cluster-size', '1']);
  await node.type(`let fails = false`, /^/);
  await node.type(`const job = () => { if (fails) throw new Error('no database'); }`, /^/);
  await node.type(`cron('report', '0 6 * * *', job, { timeZone: 'Europe/Berlin' }).name`, /report/);
  const run = await machine.run(['schedules', 'run', 'report']);
  assert.match(
    run.stdout,
    /^report: 0 6 \* \* \* Europe\/Berlin, next \S+Z\n {2}done on n1@127\.0\.0\.1: report \S+ by hand\n$/,
  );
  assert.match((await machine.run(['schedules', 'pause', 'report'])).stdout, /Berlin, paused/);
  const [listed] = JSON.parse((await machine.run(['schedules', '--json'])).stdout) as Record<string, unknown>[];
  assert.deepEqual([listed?.['name'], listed?.['isPaused'], listed?.['next']], ['report', true, null]);
  assert.match((await machine.run(['schedules', 'resume', 'report'])).stdout, /Berlin, next/);
  await node.type('fails = true', /true/);
  const failed = await machine.run(['schedules', 'run', 'report']);
  assert.equal(failed.status, EXIT_CODES.refused.code);
  assert.match(failed.stderr, /report \S+ by hand failed: no database/);
  assert.match((await machine.run(['schedules', 'run', 'reports'])).stderr, /no schedule reports/);
  assert.match(
    (await machine.run(['schedules', 'stop', 'report'])).stderr,
    /unknown action stop .* run, pause, resume/,
  );
});

test('names and errors are printed with terminal control characters escaped', async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--cluster-size', '1']);
  const name = 'a\u001B[2J\u009B\u202E\nb';
  await node.type(`const name = decodeURI('${encodeURI(name)}')`, /^/);
  await node.type(`cron(name, '@daily', () => Promise.reject(new Error(name))); 'scheduled'`, /scheduled/);
  await node.type(`await Paxtor.lock(name); 'locked'`, /locked/);
  const asked = [['schedules', 'run', name], ['schedules'], ['locks'], ['locks', '--json']];
  const [run, schedules, locks, json] = await Promise.all(asked.map((args) => machine.run(args)));
  for (const printed of [run?.stderr, schedules?.stdout, locks?.stdout, json?.stdout]) {
    assert.match(printed ?? '', /a\\u001b\[2J\\u009b\\u202e/);
    assert.doesNotMatch(printed ?? '', /^b|(?!\n)[\p{Cc}\u202E]/mu);
  }
  assert.ok((JSON.parse(json?.stdout ?? '') as { name: string }[]).some((lock) => lock.name === name));
});

test('a schedule that no instance runs any more is shown as overdue', async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start(['node', '1', '--cluster-size', '1']);
  await node.type(`const job = cron('left', '@daily', () => undefined); await cron.resume('left'); 'runs'`, /runs/);
  assert.doesNotMatch((await machine.run(['schedules'])).stdout, /overdue/);
  // Move the record two days into the past.
  const earlier = `(record) => ({ ...record, sinceMs: record.sinceMs - 2e8, decidedMs: record.decidedMs - 2e8 })`;
  await node.type(
    `await job.stop(); await kv.update(tuple(atom('$cron'), atom('schedule'), 'left'), ${earlier}, { bucket: 'Paxtor' }); 'gone'`,
    /gone/,
  );
  assert.match((await machine.run(['schedules'])).stdout, /overdue .*schedule left/);
  const run = machine.start(['schedules', 'run', 'left']);
  let stderr = '';
  run.child.stderr?.on('data', (text) => (stderr += String(text)));
  await until(() => stderr.includes('No instance'), 'the command to explain why it waits', 60_000);
});
