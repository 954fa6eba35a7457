/** The selection of test files by tier, and the files that run alone. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join, sep } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../../scripts/repository.ts';
import { groupByProcess, RUN_ALONE, RUN_ALONE_IN_SOAK, runsAlone, selectFiles, type TestFile } from './tiers.ts';

const FILES: readonly TestFile[] = [
  { path: 'kv/a.unit.test.ts', scalesUp: false },
  { path: 'kv/b.int.test.ts', scalesUp: false },
  { path: 'kv/c.soak.test.ts', scalesUp: false },
  { path: 'runtime/d.unit.test.ts', scalesUp: true },
];

test('a run without arguments is the unit tier', () => {
  assert.deepEqual(selectFiles(FILES, undefined, []), ['kv/a.unit.test.ts', 'runtime/d.unit.test.ts']);
});

test('the soak tier includes the files of other tiers that scale up', () => {
  assert.deepEqual(selectFiles(FILES, 'soak', []), ['kv/c.soak.test.ts', 'runtime/d.unit.test.ts']);
});

test('a word selects files of all tiers, unless a tier is given', () => {
  assert.equal(selectFiles(FILES, undefined, ['kv/']).length, 3);
  assert.deepEqual(selectFiles(FILES, 'int', ['kv/']), ['kv/b.int.test.ts']);
});

test('a file without a tier is refused, even if the run would not select it', () => {
  const files = [...FILES, { path: 'kv/new.test.ts', scalesUp: false }];
  assert.throws(() => selectFiles(files, undefined, ['runtime/']), /kv\/new\.test\.ts/);
});

test('a listed file runs alone, unless it is a unit test', () => {
  const [always, inSoak, soak] = [
    'deployments/pm2.int.test.ts',
    'deployments/a.int.test.ts',
    'deployments/b.soak.test.ts',
  ];
  const paths = [always, inSoak, soak, 'deployments/c.unit.test.ts', 'kv/d.int.test.ts'];
  assert.deepEqual(
    paths.filter((path) => runsAlone(path)),
    [always, soak],
  );
  assert.deepEqual(
    paths.filter((path) => runsAlone(path, 'soak')),
    [always, inSoak, soak],
  );
});

test('every prefix of the files that run alone matches a file', () => {
  const paths = readdirSync(join(repositoryRoot, 'test'), { recursive: true, encoding: 'utf8' });
  const matchesNothing = (prefix: string): boolean =>
    !paths.some((path) => path.startsWith(prefix.replaceAll('/', sep)));
  assert.deepEqual([...RUN_ALONE, ...RUN_ALONE_IN_SOAK].filter(matchesNothing), []);
});

test('simulations of one directory share an OS process, unless a file has a setup or the tier is soak', () => {
  const [one, two, three, other] = ['kv/actors/a', 'kv/actors/b', 'kv/actors/c', 'docs/d'].map(
    (name) => `${name}.unit.test.ts`,
  ) as [string, string, string, string];
  const files = [one, two, three, other].map((path) => ({ path, scalesUp: false, hasSetup: path === two }));
  assert.deepEqual(groupByProcess(files, 'unit'), [[one, three], [two], [other]]);
  assert.equal(groupByProcess(files, 'soak').length, 4);
});
