/** Every value that the package exports is documented, so that internals do not become public by accident. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { readRepositoryTexts, repositoryRoot } from '../tooling/repository.ts';

interface Manifest {
  readonly exports: Readonly<Record<string, string | { readonly default: { readonly default: string } }>>;
}

/** Only code counts as a mention, because names such as `link` and `run` are also ordinary words. */
function findUndocumented(names: readonly string[], markdown: string): string[] {
  const code = markdown.match(/```[^]*?```|`[^`\n]+`/g) ?? [];
  const mentioned = new Set(code.join(' ').match(/\w+/g));
  return names.filter((name) => !mentioned.has(name));
}

const { exports } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')) as Manifest;
const pages = readRepositoryTexts().filter(({ path }) => /^README\.md$|^docs\/.*\.md$/.test(path));

for (const [entry, target] of Object.entries(exports)) {
  if (typeof target === 'string') continue;
  test(`every value of quorate${entry.slice(1)} is mentioned in the README or in docs/`, async () => {
    const compiled = join(repositoryRoot, target.default.default.replace('/package/', '/'));
    const names = Object.keys((await import(pathToFileURL(compiled).href)) as object);
    assert.ok(names.length > 0);
    assert.deepEqual(findUndocumented(names, pages.map(({ text }) => text).join('\n')), []);
  });
}

test('a name that appears only in prose or inside a longer name is reported', () => {
  const markdown = 'Call `spawnLink` to link.\n```ts\nsend(pid, 1);\n```\n';
  assert.deepEqual(findUndocumented(['spawnLink', 'send', 'link', 'spawn'], markdown), ['link', 'spawn']);
});
