/** Compares supervisors and servers across threads and nodes with the answers recorded from OTP 25. */
import { test } from 'node:test';
import { assertConforms, groupOf, loadSupervisorsKit } from './kit.ts';
import { appliesTo } from './supervisors/runner.ts';

const kit = loadSupervisorsKit();
/** The scenarios wait in real time, so each test takes a sample. The soak test runs all. */
const GROUPS_ON_THREADS = ['gs_name'];

test('supervisors and servers match OTP 25 across worker threads', () => {
  const files = kit.files.filter((file) => appliesTo('threads', file) && GROUPS_ON_THREADS.includes(groupOf(file)));
  return assertConforms(
    kit,
    'threads',
    files.filter((_, index) => index % 3 === 0),
  );
});

test('servers match OTP 25 across nodes', () => {
  const files = kit.files.filter((file) => appliesTo('nodes', file)).filter((_, index) => index % 9 === 0);
  return assertConforms(kit, 'nodes', files);
});
