/** `npm run example`: the list of examples, as their README has it. `npm run example -- NAME` runs one. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { repositoryRoot } from './repository.ts';

const readme = readFileSync(join(repositoryRoot, 'examples', 'README.md'), 'utf8');
const rows = Array.from(
  readme.matchAll(/^\| \[`([\w-]+)`\]\((\S+)\) +\| (.*?) *\|$/gm),
  ([, name = '', file = '', question]) => ({
    name,
    question,
    // some link to the part that is worth copying
    program: file.endsWith('.test.ts') ? file.replace(/ts$/, 'js') : `${name}/main.js`,
  }),
);
const [name, ...more] = process.argv.slice(2);
const chosen = rows.find((row) => row.name === name);

if (name === undefined) {
  for (const { name: one, question } of rows) console.log(`${one.padEnd(14)}${question}`);
  console.log('\nnpm run -s example -- NAME runs one of them.');
} else if (chosen !== undefined) {
  const program = join(repositoryRoot, 'dist', 'examples', chosen.program);
  process.argv = [process.execPath, program, ...more];
  await import(pathToFileURL(program).href);
} else {
  console.error(`there is no example ${name}; there are ${rows.map((row) => row.name).join(', ')}`);
  process.exitCode = 2;
}
