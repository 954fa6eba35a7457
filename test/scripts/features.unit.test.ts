/** Checks that every test named in FEATURES.md exists. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../../scripts/repository.ts';

interface Reference {
  readonly file: string;
  readonly name: string;
}

function findReferences(markdown: string): Reference[] {
  const found = markdown.matchAll(/`([\w/.-]+\.test\.ts): ([^`]+)`/g);
  return [...found].map(([, file = '', name = '']) => ({ file, name }));
}

/** Returns the problem with a reference, if any. A string in the file must start with the test's name. */
function findProblem({ file, name }: Reference): string | undefined {
  const path = join(repositoryRoot, 'test', file);
  if (!existsSync(path)) return `no such file: ${file}`;
  const text = readFileSync(path, 'utf8');
  return ["'", '"', '`'].some((quote) => text.includes(quote + name)) ? undefined : `no such test: ${file}: ${name}`;
}

test('every test named in the table of features exists', () => {
  const references = findReferences(readFileSync(join(repositoryRoot, 'test', 'FEATURES.md'), 'utf8'));
  assert.ok(references.length > 40);
  assert.deepEqual(
    references.map(findProblem).filter((problem) => problem !== undefined),
    [],
  );
});

test('a reference to a missing file or test is reported', () => {
  const gone = ['kv/gone.test.ts: x', `scripts/features.unit.test.ts: ${'no'} such words`];
  assert.deepEqual(findReferences(gone.map((reference) => `\`${reference}\``).join(' and ')).map(findProblem), [
    'no such file: kv/gone.test.ts',
    'no such test: scripts/features.unit.test.ts: no such words',
  ]);
});
