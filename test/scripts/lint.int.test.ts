/**
 * Negative controls for the lint settings. Each case plants one violation in a directory with the repository's layout,
 * and the linter must report exactly the expected rule. A clean case checks for false positives.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { before, test } from 'node:test';
import { repositoryRoot } from '../../scripts/repository.ts';

type Files = Readonly<Record<string, string>>;

interface Finding {
  readonly code: string;
  readonly filename: string;
}

/** Lints all files in one run, because startup dominates the linter's time. */
function lint(files: Files): readonly Finding[] {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-lint-'));
  try {
    symlinkSync(join(repositoryRoot, 'node_modules'), join(directory, 'node_modules'));
    const compilerOptions = { strict: true, module: 'nodenext', target: 'es2022', types: ['node'], noEmit: true };
    writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['**/*.ts'] }));
    writeFileSync(join(directory, 'package.json'), '{ "type": "module" }');
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(directory, path)), { recursive: true });
      writeFileSync(join(directory, path), text);
    }
    const linter = join(repositoryRoot, 'node_modules', 'oxlint', 'bin', 'oxlint');
    const config = join(repositoryRoot, 'scripts', 'oxlint.json');
    const args = [linter, '-c', config, '--type-aware', '--format=json', ...Object.keys(files)];
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: directory, encoding: 'utf8' });
    assert.match(stdout, /"diagnostics"/, `the linter did not work: ${stderr}${stdout}`);
    const { diagnostics } = JSON.parse(stdout) as { diagnostics: Finding[] };
    assert.equal(status === 0, diagnostics.length === 0, 'a finding makes the linter fail');
    return diagnostics;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

const globals = 'eslint(no-restricted-globals)';
const properties = 'eslint(no-restricted-properties)';
const imports = 'eslint(no-restricted-imports)';

const planted: readonly (readonly [what: string, path: string, text: string, rule: string])[] = [
  ['Date.now in kv', 'kv/a.ts', 'export const a = Date.now();', properties],
  ['Math.random in supervisors', 'supervisors/a.ts', 'export const a = Math.random();', properties],
  ['setTimeout in runtime', 'runtime/a.ts', 'setTimeout(() => {}, 1);', globals],
  ['setInterval in runtime', 'runtime/a.ts', 'setInterval(() => {}, 1);', globals],
  ['setImmediate in runtime', 'runtime/a.ts', 'setImmediate(() => {});', globals],
  ['queueMicrotask in runtime', 'runtime/a.ts', 'queueMicrotask(() => {});', globals],
  ['performance.now in runtime', 'runtime/a.ts', 'export const a = performance.now();', globals],
  ['globalThis.setTimeout in kv', 'kv/a.ts', 'globalThis.setTimeout(() => {}, 1);', properties],
  ['crypto.randomUUID in kv', 'kv/a.ts', 'export const a = crypto.randomUUID();', globals],
  ['imported random bytes', 'kv/a.ts', "export { randomBytes } from 'node:crypto';", imports],
  ['imported random bytes in runtime/term', 'runtime/term/a.ts', "export { randomBytes } from 'node:crypto';", imports],
  ['imported timers', 'runtime/dist/a.ts', "export { setTimeout } from 'node:timers/promises';", imports],
  ['node:net in the Paxos core', 'kv/paxos/a.ts', "export { connect } from 'node:net';", imports],
  ['node:buffer in the Paxos core', 'kv/paxos/a.ts', "export { Buffer } from 'node:buffer';", imports],
  ['node:fs in the codec', 'runtime/codec/a.ts', "export { readFileSync } from 'node:fs';", imports],
  ['the package by path in an example', 'examples/a/a.ts', "export { a } from '../../kv/index.ts';", imports],
  ['the package by name', 'test/a.ts', "export { a } from 'quorate/kv';", imports],
  [
    'a floating promise',
    'kv/a.ts',
    'export async function a(): Promise<void> {}\na();',
    'typescript(no-floating-promises)',
  ],
  [
    'a switch that forgets a case',
    'kv/a.ts',
    "export function a(k: 'x' | 'y'): void {\n  switch (k) {\n    case 'x':\n      break;\n  }\n}",
    'typescript(switch-exhaustiveness-check)',
  ],
  ['any', 'kv/a.ts', 'export const a: any = 1;', 'typescript(no-explicit-any)'],
  ['a default export', 'kv/a.ts', 'export default 1;', 'import(no-default-export)'],
  [
    'a function of 80 lines',
    'kv/a.ts',
    `export function a(): number {\n  let b = 0;\n${'  b += 1;\n'.repeat(80)}  return b;\n}`,
    'eslint(max-lines-per-function)',
  ],
];

/** Returns two files that import each other. */
function importCycle(at: string, a: string, b: string): Files {
  return { [`${at}/a.ts`]: `import ${a}`, [`${at}/b.ts`]: `import ${b}` };
}

const typeCycle = (at: string): Files =>
  importCycle(
    at,
    "type { B } from './b.ts';\nexport type A = B | null;\n",
    "type { A } from './a.ts';\nexport interface B {\n  readonly a: A;\n}\n",
  );

/** Each violation, with its files and the rule that must report it. */
const refused: readonly (readonly [what: string, files: Files, rule: string])[] = [
  ...planted.map(([what, path, text, rule], i) => {
    // Each violation gets its own path.
    return [what, { [path.replace('a.ts', `a${i}.ts`)]: `${text}\n` }, rule] as const;
  }),
  [
    'an import cycle',
    importCycle(
      'kv/cycle',
      "{ b } from './b.ts';\nexport const a = (): unknown => b;\n",
      "{ a } from './a.ts';\nexport const b = (): unknown => a;\n",
    ),
    'import(no-cycle)',
  ],
  ...['runtime/process', 'supervisors/start', 'kv/bucket', 'kv'].map(
    (at) => [`a type-only import cycle in ${at}`, typeCycle(at), 'import(no-cycle)'] as const,
  ),
];

let found: readonly Finding[];
before(() => {
  found = lint(Object.assign({}, ...refused.map(([, files]) => files)) as Files);
});

for (const [what, files, rule] of refused) {
  test(`the linter rejects ${what}`, () => {
    const rules = found.filter(({ filename }) => filename in files).map(({ code }) => code);
    assert.deepEqual([...new Set(rules)], [rule]);
  });
}

test('the linter allows the clock in runtime/env.ts, node:buffer in the codec, and timers and type cycles in tests', () => {
  const allowed = lint({
    'runtime/env.ts': 'export const now = (): number => Date.now() + performance.now() + Math.random();\n',
    'runtime/codec/a.ts': "export { Buffer } from 'node:buffer';\n",
    'test/timers.ts': 'setTimeout(() => {}, Date.now());\n',
    ...typeCycle('test'),
  });
  assert.deepEqual(allowed, []);
});
