/** Checks which cases a command line selects. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { filterVariants, isChosen, parseOptions, UsageError } from '../../bench/options.ts';

const CASES = ['codec', 'kv/put', 'kv/durable', 'kv/killed'];

function select(...args: string[]): string[] | 'summary' {
  const { names, summary } = parseOptions(args, CASES);
  return summary ? 'summary' : CASES.filter((name) => isChosen(name, names));
}

test('the summary runs when no case is named', () => {
  assert.equal(select(), 'summary');
  assert.equal(select('--json', '--smoke'), 'summary');
});

test('names, prefixes and --all select whole cases', () => {
  assert.deepEqual(select('codec'), ['codec']);
  assert.deepEqual(select('kv'), ['kv/put', 'kv/durable', 'kv/killed']);
  assert.deepEqual(select('--all'), CASES);
});

test('--compare is refused for the summary, which has no ratios', () => {
  assert.throws(() => select('--compare', 'before.json'), UsageError);
  assert.deepEqual(select('--all', '--compare', 'before.json'), CASES);
});

test('--passes and --scale take positive numbers, and are refused for published results', () => {
  const { passes, scale } = parseOptions(['kv', '--passes', '2', '--scale', '0.3'], CASES);
  assert.deepEqual([passes, scale], [2, 0.3]);
  for (const args of [
    ['--scale', '0'],
    ['--passes', 'two'],
    ['--results', '--scale', '0.3'],
  ])
    assert.throws(() => select(...args), UsageError);
});

test('--only keeps the matching variants, and is refused if it matches none or would be published', () => {
  const run = (): Promise<Record<string, number[]>> => Promise.resolve({});
  const cases = [['quorate, local', 'floor, on Postgres'], ['etcd']].map((names) => ({
    name: 'case',
    about: '',
    figures: {},
    variants: names.map((name) => ({ name, run })),
  }));
  const keep = (text: string): string[][] =>
    filterVariants(cases, parseOptions(['kv', '--only', text], CASES).only).map(({ variants }) =>
      variants.map(({ name }) => name),
    );
  assert.deepEqual(keep('postgres'), [['floor, on Postgres']]);
  for (const text of ['redis', '(']) assert.throws(() => keep(text), UsageError);
  assert.throws(() => select('--results', '--only', 'local'), UsageError);
});

test('--results is refused together with a case name', () => {
  assert.throws(() => select('--results', 'kv'), UsageError);
});
