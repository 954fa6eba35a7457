/** Checks that the rules in PROTOCOL.md are numbered consecutively, and that the code cites only existing rules. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { readRepositoryTexts, repositoryRoot } from '../../scripts/repository.ts';

const text = readFileSync(join(repositoryRoot, 'kv', 'paxos', 'PROTOCOL.md'), 'utf8');

/** The numbers of the sections and rules, such as `3` and `3.14`, in the order of the text. */
function numbersOf(protocol: string): string[] {
  return Array.from(protocol.matchAll(/^(?:## |- \*\*)(\d+(?:\.\d+)?)\b/gm), (match) => match[1] as string);
}

/** The numbers that a source file cites, as in `PROTOCOL.md, 3.1 to 3.5`. */
function citationsOf(source: string): string[] {
  const cited = Array.from(source.matchAll(/PROTOCOL\.md, ((?:\d+(?:\.\d+)?(?: to |, | and )?)+)/g));
  return cited.flatMap((match) => (match[1] as string).match(/\d+(?:\.\d+)?/g) ?? []);
}

test('the rules of the protocol are numbered consecutively', () => {
  let [section, rule] = [0, 0];
  for (const number of numbersOf(text)) {
    if (number.includes('.')) rule += 1;
    else [section, rule] = [section + 1, 0];
    assert.equal(number, rule === 0 ? String(section) : `${section}.${rule}`);
  }
  assert.equal(section, 12);
});

test('every rule that the code cites exists in the protocol', () => {
  const numbers = new Set(numbersOf(text));
  const cited = readRepositoryTexts()
    .filter(({ path }) => path.endsWith('.ts') && !path.startsWith('test/docs/'))
    .flatMap(({ path, text: source }) => citationsOf(source).map((number) => ({ path, number })));
  assert.ok(cited.length > 5);
  assert.deepEqual(
    cited.filter(({ number }) => !numbers.has(number)),
    [],
  );
});

test('both ends of a cited range of rules are extracted', () => {
  assert.deepEqual(citationsOf('as said there (PROTOCOL.md, 3.1 to 99.5) and here'), ['3.1', '99.5']);
});
