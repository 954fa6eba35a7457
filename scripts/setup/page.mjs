/**
 * Builds the dashboard into one script and one style sheet. It embeds them, compressed, in the compiled output of
 * kv/tools/dashboard/page-files.ts, so the library needs no bundler at run time.
 */
import { createRequire } from 'node:module';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { SetUpError } from './report.mjs';

/** The bundled third-party libraries, whose licenses must be included. */
const LIBRARIES = ['preact', 'uplot'];
const OUTPUT = 'dist/kv/tools/dashboard/page-files.js';

/** Must run after the compiler, because it replaces one of its outputs. It skips a project without a dashboard. */
export function buildPage(root) {
  if (!existsSync(join(root, OUTPUT))) return;
  const directory = join(root, 'kv/tools/dashboard/page');
  const { buildSync } = createRequire(join(root, 'package.json'))('esbuild');
  let built;
  try {
    built = buildSync({
      entryPoints: [
        { in: join(directory, 'main.tsx'), out: 'page' },
        { in: join(directory, 'page.css'), out: 'page' },
      ],
      outdir: directory,
      bundle: true,
      minify: true,
      format: 'esm',
      target: 'es2022',
      jsx: 'automatic',
      jsxImportSource: 'preact',
      legalComments: 'none',
      logLevel: 'error',
      write: false,
    });
  } catch {
    throw new SetUpError('the dashboard failed to build: see the messages of esbuild above');
  }
  const files = [['index.html', readFileSync(join(directory, 'index.html'))]];
  files.push(['licenses.text', LIBRARIES.map((name) => licenseOf(root, name)).join('\n\n')]);
  for (const { path, contents } of built.outputFiles) files.push([path.slice(directory.length + 1), contents]);
  const packed = files.map(([name, contents]) => [name, gzipSync(contents, { level: 9 }).toString('base64')]);
  writeFileSync(join(root, OUTPUT), `export const PAGE_FILES = ${JSON.stringify(Object.fromEntries(packed))};\n`);
}

function licenseOf(root, name) {
  return `${name}\n\n${readFileSync(join(root, 'node_modules', name, 'LICENSE'), 'utf8')}`;
}
