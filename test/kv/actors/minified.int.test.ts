/** Runs the tests of actors again, with their classes as a bundler leaves them. The soak tier runs all those tests. */
import assert from 'node:assert/strict';
import { readdirSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { minify } from 'terser';
import { temporaryDirectory } from '../../kit/directories.ts';
import { startProgram } from '../../kit/programs.ts';
import { isSoak, unlessSoak } from '../../kit/soak.ts';

const DEPEND_ON_THE_CLASS = /^(?:added-fields|aliases|async-context|effects|methods|state|versions)\./;
/** It starts a node with a top-level await, which ES2020 lacks. */
const NEEDS_ES2022 = 'restoring.unit.test.js';
const here = import.meta.dirname;

/** Only the files of this directory are bundled. */
const libraryAsItIs: Plugin = {
  name: 'library',
  setup: (bundler) =>
    bundler.onResolve({ filter: /^\./ }, ({ path, resolveDir }) => {
      const file = resolve(resolveDir, path);
      return dirname(file) === here ? null : { path: pathToFileURL(file).href, external: true };
    }),
};

async function bundleTests(isMinified: boolean): Promise<string> {
  const files = readdirSync(here).filter(
    (name) => name.endsWith('.unit.test.js') && name !== NEEDS_ES2022 && (isSoak || DEPEND_ON_THE_CLASS.test(name)),
  );
  const { outputFiles } = await build({
    stdin: { contents: files.map((name) => `import './${name}';`).join('\n'), resolveDir: here },
    bundle: true,
    ignoreAnnotations: true,
    platform: 'node',
    format: 'esm',
    target: 'es2020',
    minify: isMinified,
    plugins: [libraryAsItIs],
    alias: { 'fast-check': import.meta.resolve('fast-check') },
    external: ['file:*'],
    write: false,
  });
  return outputFiles.map(({ text }) => text).join('');
}

const MINIFIERS: Record<string, () => Promise<string | undefined>> = {
  esbuild: () => bundleTests(true),
  terser: async () => (await minify(await bundleTests(false), { ecma: 2020, module: true })).code,
};

for (const [name, bundle] of Object.entries(MINIFIERS))
  test(
    `actors behave the same when ${name} has minified their classes for ES2020`,
    { skip: name !== 'esbuild' && unlessSoak },
    async (t) => {
      const code = String(await bundle());
      assert.doesNotMatch(code, /this\.#|class Counter\b/);
      const file = join(temporaryDirectory(), 'tests.mjs');
      writeFileSync(file, code);
      const program = startProgram(t, process.execPath, ['--test-reporter=tap', file], {
        NODE_TEST_CONTEXT: undefined,
      });
      assert.equal(await program.ended(), 0, program.output());
      assert.match(program.output(), /^# pass [1-9]\d+$/m);
    },
  );
