/** Applies the rules of tidy.ts to the repository, and has negative controls for the rules. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findCycles } from '../../scripts/cycles.ts';
import { readRepositoryTexts } from '../../scripts/repository.ts';
import { findProblems, isLayer } from '../../scripts/tidy.ts';

test('every text file in the repository follows the rules', () => {
  const texts = readRepositoryTexts();
  assert.ok(texts.some(({ path }) => path === 'runtime/env.ts') && texts.some(({ path }) => path === 'package.json'));
  assert.deepEqual(
    texts.flatMap(({ path, text }) => findProblems(path, text)),
    [],
  );
});

const header = '/** A file. */\n';
const planted: readonly (readonly [rule: string, path: string, text: string])[] = [
  ['leftover', 'kv/a.ts', `${header}// TO${'DO'}: later\n`],
  ['leftover', 'README.md', `FIX${'ME'}\n`],
  ['only', 'test/a.test.ts', `test${'.only'}('x', () => {});\n`],
  ['only', 'test/a.test.ts', `test('x', { ${'only'}: true }, () => {});\n`],
  ['machine-path', 'README.md', `see /${'home'}/me/notes\n`],
  ['registry', 'package-lock.json', `"resolved": "https://npm-${'registry'}.example.com/a.tgz"\n`],
  ['clock', 'runtime/a.ts', `${header}const now = new ${'Date'}();\n`],
  ['instanceof', 'kv/a.ts', `${header}const is = a instanceof Pid;\n`],
  ['export-star', 'runtime/index.ts', `${header}export * from './a.ts';\n`],
  ['import-order', 'kv/membership/a.ts', `${header}import type {\n  A,\n} from '../bucket/a.ts';\n`],
  ['import-order', 'kv/bucket/a.ts', `${header}import { a } from '../operations/run-request.ts';\n`],
  ['import-order', 'kv/node/a.ts', `${header}import type { A } from '../tools/dashboard/a.ts';\n`],
  ['import-order', 'kv/tools/a.ts', `${header}import { a } from '../index.ts';\n`],
  ['import-order', 'kv/coordination/a.ts', `${header}import { a } from '../actors/a.ts';\n`],
  ['import-order', 'kv/backends/a.ts', `${header}import { a } from '../store/a.ts';\n`],
  ['backend', 'kv/actors/a.ts', `${header}import { a } from '../backends/postgres/a.ts';\n`],
  ['import-order', 'supervisors/server/a.ts', `${header}import { a } from '../task/task.ts';\n`],
  ['import-order', 'runtime/codec/a.ts', `${header}export type A = import('../process/a.ts').A;\n`],
  ['import-order', 'runtime/node/a.ts', `${header}import { a } from '../internal.ts';\n`],
  ['runtime-import', 'kv/bucket/a.ts', `${header}import type { Pid } from '../../runtime/term/pid.ts';\n`],
  ['runtime-import', 'supervisors/a.ts', `${header}export { a } from '../runtime/env.ts';\n`],
  ['line-length', 'test/a.ts', `const a = '${'x'.repeat(200)}';\n`],
  ['comment-length', 'test/a.ts', `// ${'x'.repeat(120)}\n`],
  ['header', 'kv/a.ts', 'export const a = 1;\n'],
];

for (const [rule, path, text] of planted) {
  test(`the rule ${rule} reports a violation in ${path}`, () => {
    const rules = findProblems(path, text).map((problem) => problem.split(': ')[1]);
    assert.deepEqual(rules, [rule]);
  });
}

test('a directory may import lower directories and shared modules', () => {
  const known = ['./b.ts', '../membership/a.ts', '../key.ts', '../../runtime/index.ts', '../../runtime/internal.ts'];
  const text = known.map((path) => `import '${path}';\n`).join('');
  assert.deepEqual(findProblems('kv/bucket/a.ts', header + text), []);
});

test('coordination may import the Registers interface, but no backend and nothing below it', () => {
  const rulesFor = (target: string, path = 'kv/coordination/locks/a.ts'): unknown[] =>
    findProblems(path, `${header}import { a } from '../../${target}';\n`).map((problem) => problem.split(': ')[1]);
  for (const target of [
    'backends/registers.ts',
    'store/fence.ts',
    'servers/casts.ts',
    'errors.ts',
    '../runtime/index.ts',
  ])
    assert.deepEqual(rulesFor(target), []);
  for (const target of ['backends/paxos.ts', 'paxos/change.ts', 'bucket/a.ts', 'membership/a.ts', 'store/kv.ts'])
    assert.deepEqual(rulesFor(target), ['backend']);
  assert.deepEqual(rulesFor('backends/paxos.ts', 'kv/node/a/b.ts'), []);
});

test('a long file with a header and a link to the public registry are accepted', () => {
  assert.deepEqual(findProblems('kv/a.ts', header + 'const a = 1;\n'.repeat(2000)), []);
  assert.deepEqual(findProblems('package-lock.json', '"resolved": "https://registry.npmjs.org/a/-/a-1.tgz"\n'), []);
});

test('the library has no import cycles between directories at any depth', () => {
  const texts = readRepositoryTexts().filter(({ path }) => isLayer(path));
  assert.deepEqual(findCycles(texts), []);
  const back = { path: 'kv/storage/keys/a.ts', text: "import type { A } from '../../membership/a.ts';" };
  assert.ok(findCycles([...texts, back]).includes('kv/storage -> kv/membership'));
});
