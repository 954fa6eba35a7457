/** Checks that the relative links and anchors in all Markdown files resolve. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { readRepositoryTexts, repositoryRoot } from '../../scripts/repository.ts';
import { withoutBlocks } from './blocks.ts';

/** The anchors that GitHub generates for the headings of a page. */
function findAnchors(markdown: string): string[] {
  return Array.from(withoutBlocks(markdown).matchAll(/^#+ (.*)$/gm), ([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\w\- ]/g, '')
      .replaceAll(' ', '-'),
  );
}

function findBrokenLinks(page: string, markdown: string): string[] {
  const links = withoutBlocks(markdown).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g);
  return Array.from(links).flatMap(([link, path = '', anchor]) => {
    const target = join(repositoryRoot, path === '' ? page : join(dirname(page), path));
    const resolves =
      existsSync(target) && (anchor === undefined || findAnchors(readFileSync(target, 'utf8')).includes(anchor));
    return resolves ? [] : [`${page}: ${link.slice(2, -1)}`];
  });
}

test('every relative link and anchor resolves', () => {
  const pages = readRepositoryTexts().filter(({ path }) => /\.md$|^llms\.txt$/.test(path));
  assert.ok(pages.some(({ path }) => path === 'llms.txt'));
  assert.deepEqual(
    pages.flatMap(({ path, text }) => findBrokenLinks(path, text)),
    [],
  );
});

test('a missing file and a missing anchor are reported', () => {
  const valid = '[a](../../README.md#quick-start) [b](#cluster) [c](../../examples)';
  const broken = '[d](missing.md) [e](../../README.md#missing) [f](#missing)';
  assert.deepEqual(findBrokenLinks('docs/reference/limits.md', `${valid} ${broken}`), [
    'docs/reference/limits.md: missing.md',
    'docs/reference/limits.md: ../../README.md#missing',
    'docs/reference/limits.md: #missing',
  ]);
});
