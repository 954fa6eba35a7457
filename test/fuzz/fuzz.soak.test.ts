/**
 * A short run of the fuzzer, and negative controls with planted bugs. For a long run, use
 * `npm run fuzz -- --runs 1000000`.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { StoreServer } from '../../kv/servers/store-server.ts';
import { readEntry } from '../../kv/storage/entry-fields.ts';
import { FieldReader, readBallot, readCount } from '../../kv/storage/fields.ts';
import { times } from '../kit/soak.ts';
import { createPages } from './reply-targets.ts';
import { makeCorpus } from './corpus.ts';
import { fuzz, type FuzzReport } from './fuzz.ts';
import { startLiveStore } from './live-store.ts';
import { createTargets, type Target } from './targets.ts';

const RUNS = 30_000;

function run(targets: readonly Target[], runs: number, seed: number): Promise<FuzzReport> {
  return fuzz({ runs, seed, targets, corpus: makeCorpus(seed), onTurn: () => nextTurn() });
}

test('mutated input is either accepted or rejected cleanly', async (t) => {
  const { failure, counts } = await run(createTargets(), times(RUNS), 20);
  assert.equal(
    failure,
    null,
    failure === null ? '' : `${failure.target}: ${Buffer.from(failure.input).toString('hex')} ${String(failure.error)}`,
  );
  for (const [name, { runs, accepted }] of counts) {
    t.diagnostic(`${name}: ${runs} inputs, ${accepted} accepted`);
    assert.ok(
      accepted > runs / 100 && accepted < runs,
      `${name} accepted ${accepted} of ${runs}: the inputs must include both valid and invalid ones`,
    );
  }
});

test('mutated store messages and calls crash no server of a running node, and the store keeps working', async (t) => {
  const store = await startLiveStore();
  try {
    const corpus = makeCorpus(3);
    const { failure, counts } = await fuzz({
      runs: times(20_000),
      seed: 3,
      targets: [store.target],
      corpus,
      onTurn: () => store.check(),
    });
    assert.equal(failure, null);
    t.diagnostic(JSON.stringify([...counts]));
  } finally {
    await store.stop();
  }
});

test('control: a store that does not validate calls is crashed by the fuzzer', async (t) => {
  const store = await startLiveStore();
  type Unchecked = { onCall(...args: unknown[]): unknown };
  t.mock.method(StoreServer.prototype, 'handleCall', function (this: Unchecked, ...args: unknown[]) {
    return this.onCall(...args);
  });
  const onTurn = (): Promise<void> => store.check();
  try {
    await assert.rejects(fuzz({ runs: 20_000, seed: 3, targets: [store.target], corpus: makeCorpus(3), onTurn }));
  } finally {
    await store.stop();
  }
});

test('control: a member that does not validate the entries of a page accepts an invalid key', async () => {
  const unchecked = createPages((bytes) => {
    const reader = new FieldReader(bytes);
    readBallot(reader);
    readCount(reader);
    return [readEntry(reader)];
  });
  assert.equal((await run([unchecked], 2_000, 5)).failure?.target, unchecked.name);
});

test('the same seed gives the same run', async () => {
  const [one, two] = [await run(createTargets(), 2_000, 5), await run(createTargets(), 2_000, 5)];
  assert.deepEqual(one.counts, two.counts);
});

for (const [label, planted] of [
  ['an error that is not a WireError', () => Reflect.apply(null as never, undefined, [])],
  ['an offset outside of the input', (input: Uint8Array) => assert.ok(input.length > 1e6)],
] as const) {
  test(`the fuzzer finds ${label} and reports the input`, async () => {
    const [terms, ...others] = createTargets() as [Target, ...Target[]];
    const faulty: Target = {
      ...terms,
      run(input, random) {
        if (input[0] === 116 && input.length > 40) planted(input);
        return terms.run(input, random);
      },
    };
    const { failure } = await run([faulty, ...others], RUNS, 20);
    assert.equal(failure?.target, 'terms');
    assert.equal(failure?.input[0], 116);
  });
}

test('the fuzz command prints its usage and names an invalid argument', () => {
  const main = new URL('./main.js', import.meta.url).pathname;
  const asked = (arg: string): ReturnType<typeof spawnSync> =>
    spawnSync(process.execPath, [main, arg], { encoding: 'utf8', timeout: 300_000 });
  const help = asked('--help');
  assert.deepEqual([help.status, String(help.stdout).startsWith('npm run fuzz -- [--runs N]')], [0, true]);
  const wrong = asked('--rums');
  assert.deepEqual([wrong.status, /^fuzz: .*--rums.*\nnpm run fuzz/.test(String(wrong.stderr))], [2, true]);
});
