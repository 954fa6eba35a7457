/** `npm run docs`: builds the documentation site. It installs its tools on first use, so other scripts stay fast. */
import { rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { dependenciesAreFresh, installDependencies } from '../../scripts/setup/dependencies.mjs';
import { copyPages } from './pages.mjs';
import { htmlRoot, repositoryRoot, siteRoot } from './paths.mjs';

const HELP = `Usage: npm run docs -- [options]

Builds a static site into docs/site/build/html, from the pages in docs/ and the docstrings of all entry points.
A dead link fails the build.

  --preview       serve the site on 127.0.0.1 after the build
  --port PORT     the port for --preview (default: 4173)
  --base PATH     the path at which the site will be hosted, such as /quorate/ (default: /)
  --undocumented  list the public symbols that have no docstring, and build nothing
  --help          print this help`;

const OPTIONS = {
  preview: { type: 'boolean' },
  port: { type: 'string', default: '4173' },
  base: { type: 'string', default: '/' },
  undocumented: { type: 'boolean' },
  help: { type: 'boolean' },
};

function readOptions() {
  try {
    const { values } = parseArgs({ options: OPTIONS });
    if (!/^\d+$/.test(values.port)) throw new Error(`The port must be a number, but it is ${values.port}.`);
    return values;
  } catch (error) {
    console.error(`${error.message}\n\n${HELP}`);
    process.exit(2);
  }
}

async function main({ preview, port, base, undocumented, help }) {
  if (help) return console.log(HELP);
  for (const root of [repositoryRoot, siteRoot]) if (!dependenciesAreFresh(root)) installDependencies(root);
  const { generateApi, listUndocumented } = await import('./api.mjs');
  if (undocumented) return console.log((await listUndocumented()).join('\n'));

  rmSync(join(siteRoot, 'build'), { recursive: true, force: true });
  copyPages();
  await generateApi();
  const { build } = await import('vitepress');
  await build(siteRoot, { base });
  console.log(`The site is in ${relative(repositoryRoot, htmlRoot)}.`);
  if (preview) await serve(base, Number(port));
}

/** The preview server of VitePress listens on all addresses, so this uses the one of Vite. */
async function serve(base, port) {
  const { preview } = await import('vite');
  const server = await preview({
    root: siteRoot,
    base,
    appType: 'mpa',
    build: { outDir: htmlRoot },
    preview: { host: '127.0.0.1', port },
  });
  server.printUrls();
}

await main(readOptions()).catch((error) => {
  console.error(error.message);
  process.exit(1);
});
