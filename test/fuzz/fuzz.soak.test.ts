/**
 * A short run of the fuzzer, and that it finds what is planted. The long run is `node dist/test/fuzz/main.js --runs
 * 1000000`.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { StoreServer } from '../../kv/common/store-server.ts';
import { readEntry } from '../../kv/storage/entry-fields.ts';
import { FieldReader, readBallot, readCount } from '../../kv/storage/fields.ts';
import { times } from '../kit/soak.ts';
import { createPages } from './answers.ts';
import { makeCorpus } from './corpus.ts';
import { fuzz, type FuzzReport } from './fuzz.ts';
import { startLiveStore } from './live-store.ts';
import { createTargets, type Target } from './targets.ts';

const RUNS = 30_000;

function run(targets: readonly Target[], runs: number, seed: number): Promise<FuzzReport> {
  return fuzz({ runs, seed, targets, corpus: makeCorpus(seed), onTurn: () => nextTurn() });
}

test('mutated real input is accepted or refused, and nothing else happens', async (t) => {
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
      `${name} accepted ${accepted} of ${runs}: the inputs are not near the edge`,
    );
  }
});

test('changed messages of the store, and calls, end no server of a live node, and the store goes on working', async (t) => {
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

test('control: a store that does not check the shape of calls is ended by them', async (t) => {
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

test('control: a member that does not validate the entries of a page takes an invalid key', async () => {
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
  ['an error that is no WireError', () => Reflect.apply(null as never, undefined, [])],
  ['an offset outside of the input', (input: Uint8Array) => assert.ok(input.length > 1e6)],
] as const) {
  test(`the fuzzer finds ${label}, and says with which input`, async () => {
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

test('the command says how it is used, and names what is wrong in its arguments', () => {
  const main = new URL('./main.js', import.meta.url).pathname;
  const asked = (arg: string): ReturnType<typeof spawnSync> =>
    spawnSync(process.execPath, [main, arg], { encoding: 'utf8', timeout: 300_000 });
  const help = asked('--help');
  assert.deepEqual([help.status, String(help.stdout).startsWith('npm run fuzz -- [--runs N]')], [0, true]);
  const wrong = asked('--rums');
  assert.deepEqual([wrong.status, /^fuzz: .*--rums.*\nnpm run fuzz/.test(String(wrong.stderr))], [2, true]);
});
