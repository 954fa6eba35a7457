/** Checks that the README stays short, uses the standard terms, and has its examples in TypeScript. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../../scripts/repository.ts';
import { findBlocks, withoutBlocks } from './blocks.ts';

const WORDS_MAX = 900;
const SEARCH_TERMS = ['distributed lock', 'leader election', 'key-value', 'linearizable'];

const readme = readFileSync(join(repositoryRoot, 'README.md'), 'utf8');

/** Counts the words outside code blocks. Markup such as table borders and bullets does not count. */
function countWords(markdown: string): number {
  return withoutBlocks(markdown)
    .split(/\s+/)
    .filter((word) => /\w/.test(word)).length;
}

test(`the README has at most ${WORDS_MAX} words outside code blocks`, () => {
  const words = countWords(readme);
  assert.ok(words <= WORDS_MAX, `The README has ${words} words. Move details to a guide.`);
});

test('words in headings, tables and text between code blocks are counted', () => {
  assert.equal(countWords('# One\n```ts\nno\n```\n| two | three |\n| --- | --- |\n```sh\nno\n```\n- four\n'), 4);
});

test('the README uses the terms that people search for', () => {
  const text = withoutBlocks(readme).toLowerCase();
  assert.deepEqual(
    SEARCH_TERMS.filter((term) => !text.includes(term)),
    [],
  );
});

test('the code blocks of the README are TypeScript or shell commands', () => {
  assert.deepEqual(new Set(findBlocks(readme).map(({ language }) => language)), new Set(['sh', 'ts']));
});
