/** Checks that the documented Paxos terminology is the terminology of the protocol's source code. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../../scripts/repository.ts';

function read(path: string): string {
  return readFileSync(join(repositoryRoot, path), 'utf8');
}

/** Returns the first column of the table in the section "Terminology". */
function findTerms(page: string): string[] {
  const [, section = ''] = page.split('## Terminology');
  const [table = ''] = section.split('\n## ');
  const rows = table.split('\n').filter((line) => line.startsWith('|'));
  return rows.slice(2).map((row) => row.split('|')[1]?.trim() ?? '');
}

test("the header of the protocol's messages explains every term of the terminology table", () => {
  const terms = findTerms(read('docs/coming-from/openacid-paxoskv.md'));
  const header = read('kv/paxos/messages.ts').split('*/')[0] ?? '';
  const unexplained = terms.filter((term) => !header.includes(term));
  assert.ok(terms.length > 5);
  assert.deepEqual(unexplained, []);
});

test('terms are read only from the rows of the terminology table', () => {
  const page = '## Terminology\n\n| here | there |\n| --- | --- |\n| gizmo | x |\n\n## Next\n| no |';
  assert.deepEqual(findTerms(page), ['gizmo']);
});
