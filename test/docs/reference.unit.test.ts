/** Checks that the runbook, the reference pages and the tables of contents list exactly what exists. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { HEALTH_REASONS } from '../../kv/node/log-messages.ts';
import { familiesOf, NO_METRICS } from '../../kv/node/metric-families.ts';
import { assertQuorateOptions } from '../../kv/node/quorate-options.ts';
import { VARIABLES } from '../../kv/node/settings.ts';
import { usage } from '../../kv/tools/cli/usage.ts';
import type { QuorateError } from '../../runtime/index.ts';
import { readRepositoryTexts, repositoryRoot } from '../../scripts/repository.ts';

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8');
const sorted = (names: Iterable<string>): string[] => [...new Set(names)].sort();

/** The distinct values of the pattern's first group, sorted. */
function findAll(text: string, pattern: RegExp): string[] {
  return sorted(Array.from(text.matchAll(pattern), ([, name = '']) => name));
}

/** The first cell of every table row of a page, one per line. */
function firstCells(path: string): string {
  return findAll(read(path), /^\| (.*?) +\|/gm).join('\n');
}

test('the runbook has an entry with a remedy for every condition and health reason', () => {
  const entries = findAll(read('docs/operations/runbook.md'), /^### `(\w+)`\n\n(?:.+\n)+\n\*\*What to do:\*\* /gm);
  assert.deepEqual(entries, sorted(Object.keys(HEALTH_REASONS)));
});

test('the page of options lists every option of startQuorate', () => {
  const listed = findAll(firstCells('docs/reference/options.md'), /`(\w+)`/g);
  // The error for an unknown option names all known options.
  assert.throws(
    () => assertQuorateOptions({ unknown: true } as object),
    ({ details }: QuorateError) => {
      assert.deepEqual(listed, sorted(details['known'] as string[]));
      return true;
    },
  );
});

test('the page of options lists every environment variable that startQuorate reads', () => {
  assert.deepEqual(findAll(read('docs/reference/options.md'), /`(QUORATE_\w+?)(?:_FILE)?`/g), sorted(VARIABLES));
});

test('the page of the command line lists every command, option and exit code of --help', () => {
  const cells = firstCells('docs/reference/cli.md');
  assert.deepEqual(findAll(cells, /^`quorate ([a-z-]+)/gm), findAll(usage(), /^ +quorate ([a-z-]+)/gm));
  assert.deepEqual(findAll(cells, /`(--[a-z-]+)/g), findAll(usage(), /^ +(--[a-z-]+)/gm));
  assert.deepEqual(findAll(cells, /^(\d+)$/gm), findAll(usage(), /^ +(\d+) {2}/gm));
});

test('the page on monitoring lists every metric', () => {
  const metrics = familiesOf(NO_METRICS).map(({ name }) => name);
  assert.deepEqual(findAll(firstCells('docs/operations/monitoring.md'), /^`(quorate_\w+)`$/gm), sorted(metrics));
});

test('the start page and llms.txt link to every page', () => {
  const pages = readRepositoryTexts('docs').flatMap(({ path }) => /^docs\/(?!index)(.*\.md)$/.exec(path)?.[1] ?? []);
  assert.deepEqual(findAll(read('docs/index.md'), /^- \[.*?\]\((\w.*?)\)/gm), sorted(pages));
  assert.deepEqual(findAll(read('llms.txt'), /^- \[.*?\]\(docs\/(.*?)\)/gm), sorted(pages));
});
