/** `npm run example` lists the examples from their README, and `npm run example -- NAME` runs one. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { repositoryRoot } from './repository.ts';

const readme = readFileSync(join(repositoryRoot, 'examples', 'README.md'), 'utf8');
const rows = Array.from(
  readme.matchAll(/^\| \[`([\w-]+)`\]\((\S+)\) +\| (.*?) *\|$/gm),
  ([, name = '', file = '', description]) => ({
    name,
    description,
    // Some rows link to a file other than the entry point.
    program: file.endsWith('.test.ts') ? file.replace(/ts$/, 'js') : `${name}/main.js`,
  }),
);
const [name, ...more] = process.argv.slice(2);
const chosen = rows.find((row) => row.name === name);

if (name === undefined) {
  for (const { name: one, description } of rows) console.log(`${one.padEnd(15)}${description}`);
  console.log('\nnpm run -s example -- NAME runs one of them.');
} else if (chosen !== undefined) {
  const program = join(repositoryRoot, 'dist', 'examples', chosen.program);
  // Without it, an example that selects no mode would be refused in a container without a terminal.
  process.env['NODE_ENV'] ??= 'development';
  process.argv = [process.execPath, program, ...more];
  await import(pathToFileURL(program).href);
} else {
  console.error(`There is no example ${name}. The examples are ${rows.map((row) => row.name).join(', ')}`);
  process.exitCode = 2;
}
