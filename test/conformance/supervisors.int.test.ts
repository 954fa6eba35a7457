/** Compares supervisors and servers across threads and nodes with the answers recorded from OTP 25. */
import { test } from 'node:test';
import { assertConforms, groupOf, loadSupervisorsKit } from './kit.ts';
import { appliesTo } from './supervisors/runner.ts';

const kit = loadSupervisorsKit();
/** Across threads the scenarios wait in real time, so the remaining groups are left to the soak test. */
const GROUPS_ON_THREADS = ['one_for_all', 'gs_name'];

test('supervisors and servers match OTP 25 across worker threads', () => {
  const files = kit.files.filter((file) => appliesTo('threads', file) && GROUPS_ON_THREADS.includes(groupOf(file)));
  return assertConforms(kit, 'threads', files);
});

test('servers match OTP 25 across nodes', () => {
  const files = kit.files.filter((file) => appliesTo('nodes', file));
  return assertConforms(kit, 'nodes', files);
});
