/** Checks the generated comparison against a report with known figures. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { actorCases } from '../../bench/results/actors.ts';
import { drawChart } from '../../bench/results/chart.ts';
import { formatResults, updateReadme, type Results } from '../../bench/results/markdown.ts';
import { matrixCase } from '../../bench/results/matrix.ts';
import { readRows, rowCases } from '../../bench/results/rows.ts';
import { summarize } from '../../bench/statistics.ts';
import { withTargets } from '../../bench/targets.ts';

/** Every figure of quorate is 4,000 and every other figure is 1,000, so quorate wins on rates and loses on latency. */
const results: Results = {
  format: 2,
  node: 'v20.0.0',
  cpus: 2,
  loadBefore: 0,
  smoke: false,
  elapsedMs: 1,
  date: '2027-01-01',
  processor: 'CPU',
  versions: [],
  cases: [...rowCases(), matrixCase(), ...actorCases()].map(({ name, about, variants, figures }) => ({
    name,
    about,
    ratios: [],
    variants: variants.map((variant) => {
      const summary = summarize([variant.name === 'quorate' ? 4000 : 1000]);
      const entries = Object.entries(figures).map(([figure, unit]) => [figure, { unit, ...summary }] as const);
      return { name: variant.name, missing: null, error: null, figures: Object.fromEntries(entries) };
    }),
  })),
};

function withRate(name: string, figure: string, rate: number): Results {
  const changed = { [figure]: { unit: 'per_s', ...summarize([rate]) } } as const;
  const cases = results.cases.map((one) => ({
    ...one,
    variants: one.variants.map((variant) =>
      variant.name === name ? { ...variant, figures: { ...variant.figures, ...changed } } : variant,
    ),
  }));
  return { ...results, cases };
}

test('a lower rate of a peer is a win, and a lower latency of a peer is listed as a loss', () => {
  const losses = formatResults(results).match(/^- \*\*.*as fast.*/gm) ?? [];
  assert.equal(losses.length, 4);
  for (const loss of losses) assert.match(loss, /latency.*Postgres is 4 times/);
});

test('the matrix has each call in each mode, and another version of Node.js gets a column', () => {
  const page = formatResults({ ...results, beside: { ...results, node: 'v18.0.0' } });
  assert.match(page, /^\| Increment, one key for all( \| 1,000\/s, 1 ms){5} \|$/m);
  assert.match(page, /^\| Operation \| quorate, Node v20.0.0 \| quorate, Node v18.0.0 \|/m);
  assert.match(page, /^\| Write, 64 callers \| \*\*4,000\/s\*\* \| 4,000\/s \| 1,000\/s /m);
});

test('a call is listed as slow only if its figures say so', () => {
  assert.doesNotMatch(formatResults(results), /times slower/);
  const slow = formatResults(withRate('Redis', 'rate@once, new keys', 125)).match(/^- .* times slower in [^.]*/gm);
  assert.deepEqual(slow, ['- **`once`, new key each time** is 8 times slower in Redis mode']);
});

test('each system has a row among the counters or the job queues, and a faster one is listed as a loss', () => {
  const page = formatResults(withRate('DBOS', 'rate', 3000));
  assert.match(page, /^\| workerd \| 1,000\/s \| 1,000\/s \| 1 ms \| HTTP \|/m);
  assert.match(page, /^\| Restate \| 1,000\/s \| HTTP \|/m);
  assert.deepEqual(page.match(/^- .*DBOS is .*/gm), [
    '- **Counter, 1,000 keys (quorate, Postgres mode):** DBOS is 3 times as fast.',
    '- **Job queue, jobs handled (quorate, Postgres mode):** DBOS is 3 times as fast.',
  ]);
});

test('the chart has a bar for every peer in every row', () => {
  const rows = readRows(results);
  assert.equal(drawChart(rows).match(/>4×</g)?.length, rows.flatMap(({ peers }) => peers).length);
});

test('only the performance tables of the README are replaced', () => {
  const readme = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8');
  const updated = updateReadme(readme, results);
  const otherSections = (text: string): string[] =>
    text.split('\n## ').filter((part) => !part.startsWith('Performance'));
  assert.deepEqual(otherSections(updated), otherSections(readme));
  assert.match(updated, /^\| Write, 64 callers \| 4,000\/s \| 1,000\/s /m);
  assert.match(updated, /^\| On Node.js 20 \|[^]*^\| Actor call, 1,000 actors( \| 1,000\/s, 1 ms){3} \|$/m);
});

test('each target is listed as met, missed or not measured', () => {
  // Every ratio is 3, except that the baseline has not run.
  const cases = withTargets([]).map(({ name, about, variants, ratios = [] }) => ({
    name,
    about,
    variants: variants.map((variant) => ({ name: variant.name, missing: null, error: null, figures: {} })),
    ratios: ratios.filter(({ to }) => !to.startsWith('baseline')).map((ratio) => ({ ...ratio, ...summarize([3]) })),
  }));
  const page = formatResults({ ...results, cases: [...results.cases, ...cases] });
  assert.match(page, /^\| Calls, local, to the floor \| actors\/call \| 3.00 \| at least 0.5 \| met \|$/m);
  assert.match(page, /^\| Ordered messages, on Postgres.* \| at least 8 \| missed \|$/m);
  assert.match(page, /^\| Latency of one caller.* \| at most 2 \| missed \|$/m);
  assert.match(page, /^## Targets of limits.*\n\nMeasured on Node v20.0.0.[^#]*actors\/fairness \| 3.00 .* met \|$/m);
  assert.match(page, /^\| Sends, Paxos, to the baseline .* \| not measured \|$/m);
});

test('the published run omits the slowest targets, but keeps the variants that its tables show', () => {
  const variantsOf = (caseName: string): string[] | undefined =>
    withTargets(actorCases())
      .find(({ name }) => name === caseName)
      ?.variants.map(({ name }) => name);
  assert.deepEqual(variantsOf('actors/many'), ['quorate, local', 'baseline, local']);
  assert.equal(variantsOf('actors/one'), undefined);
  assert.ok(variantsOf('actors/call')?.includes('quorate, on Redis'));
});

test('a report that lacks a figure is refused', () => {
  assert.throws(() => readRows({ ...results, cases: results.cases.slice(1) }), /kv\/durable/);
});
