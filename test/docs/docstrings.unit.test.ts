/** Compiles the examples in docstrings against the public exports, as a user's code would be compiled. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { readRepositoryTexts, repositoryRoot } from '../../scripts/repository.ts';
import { findBlocks } from './blocks.ts';

/** The directories whose `index.ts` is an entry point of the package. */
const ENTRIES = [
  'runtime',
  'runtime/erlang',
  'supervisors',
  'kv',
  'kv/tools/otel',
  'kv/store/roles',
  'kv/tools/testing',
];
const texts = readRepositoryTexts();
/** Names that examples use without declaring them. They get the type `any`. */
const PLACEHOLDERS = `Counter Door Ledger Reporter Room Rooms Server Store Worker acceptors assert ballot clients closeIdleConnections cluster cookie counter
  database door fetchPrice from id load message migrate milkTask myRegistry n1 name node page pid pino quorate readFile recount ref report
  risky room schedule sendInvoices ship sendMail sendReport sent server signal specs start task tasks teaTask ticker timer to
  transfer tree urls user warmCache worker`;

/** Declares all exports as globals. `self` is a process in some examples, and the exported function in others. */
function writeGlobals(directory: string): void {
  const names = ENTRIES.flatMap((entry, i) => {
    const exported = JSON.stringify(join(repositoryRoot, 'dist', entry, 'index.js'));
    writeFileSync(join(directory, `entry${i}.d.ts`), `export * from ${exported};\nexport as namespace entry${i};\n`);
    const index = texts.find(({ path }) => path === `${entry}/index.ts`)?.text ?? '';
    return Array.from(index.matchAll(/^export (?:type )?\{([^}]+)\}/gm), ([, list = '']) => list.split(','))
      .flat()
      .map((name) => name.replace(/type |\w+ as /g, '').trim())
      .filter((name) => name !== '' && name !== 'self')
      .map((name) => `import ${name} = entry${i}.${name};`);
  });
  const others = PLACEHOLDERS.split(/\s+/).map((name) => `declare const ${name}: any;\ntype ${name} = any;`);
  const self = 'declare const self: Self & (() => Self);\n';
  writeFileSync(join(directory, 'names.d.ts'), [...names, ...others, self].join('\n'));
}

/** Compiles the programs, which are keyed by file name, and returns the compiler's errors. */
function compile(programs: ReadonlyMap<string, string>): string[] {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-docstrings-'));
  try {
    symlinkSync(join(repositoryRoot, 'node_modules'), join(directory, 'node_modules'));
    writeGlobals(directory);
    for (const [name, code] of programs) writeFileSync(join(directory, `${name}.ts`), `${code}export {};\n`);
    writeFileSync(join(directory, 'package.json'), '{ "type": "module" }');
    const [target, module, lib] = ['es2022', 'nodenext', ['es2023', 'esnext.disposable']];
    const strictness = { strict: true, exactOptionalPropertyTypes: true, skipLibCheck: true };
    const compilerOptions = { target, module, lib, types: ['node'], noEmit: true, ...strictness };
    writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
    const compiler = join(repositoryRoot, 'node_modules', 'typescript', 'bin', 'tsc');
    const { stdout, stderr } = spawnSync(process.execPath, [compiler], { cwd: directory, encoding: 'utf8' });
    return `${stdout}${stderr}`.split('\n').filter((line) => line !== '');
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

test('the examples of all docstrings compile, and one with a wrong name does not', () => {
  const programs = new Map([['planted', "await PaxosKV.putt('apple', 1);\n"]]);
  for (const { path, text } of texts) {
    if (!/^(?:runtime|supervisors|kv)\/.*\.ts$/.test(path)) continue;
    const docs = text.replace(/^(?! *\*).*$/gm, '').replace(/^ *\* ?/gm, '');
    for (const { language, line, code } of findBlocks(docs))
      if (language === 'ts') programs.set(`${path.replaceAll('/', '-')}-line-${line}`, code);
  }
  assert.ok(programs.size > 100);
  const [planted, ...others] = compile(programs).sort(
    (a, b) => Number(b.includes('putt')) - Number(a.includes('putt')),
  );
  assert.match(String(planted), /^planted.*Property 'putt' does not exist/);
  assert.deepEqual(
    others,
    [],
    'If an example uses a name without declaring it, add the name to the list in this file.',
  );
});

test('every function that the package exports has an example', () => {
  const functions = ENTRIES.flatMap((entry) => {
    const index = texts.find(({ path }) => path === `${entry}/index.ts`)?.text ?? '';
    return Array.from(index.matchAll(/^export \{([^}]+)\} from '\.\/(.+)'/gm), ([, names = '', path]) => {
      const { text } = texts.find((one) => one.path === `${entry}/${path}`) ?? { text: '' };
      return names.split(',').flatMap((name) => {
        const [doc] =
          new RegExp(`(?:/\\*\\*(?:(?!\\*/)[^])*\\*/\\n)?export (?:async )?function ${name.trim()}\\b`).exec(text) ??
          [];
        return doc === undefined ? [] : [{ name: name.trim(), hasExample: doc.includes('```ts') }];
      });
    });
  }).flat();
  assert.ok(functions.length > 40);
  assert.deepEqual(
    functions.filter(({ hasExample }) => !hasExample),
    [],
  );
});
