/** Runs kv/shards on faulty registers against a plain map. For more seeds, use `npm run sim -- shards`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SHARD_SCENARIOS } from './scenarios.ts';
import { isSoak } from '../../kit/soak.ts';

const SEEDS = isSoak ? 100 : 2;

for (const scenario of SHARD_SCENARIOS)
  test(`no commit is lost and every read is linearizable when ${scenario.about}`, async () => {
    const happened = new Set<string>();
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { violation, counts } = await scenario.run(seed, { print: null });
      assert.equal(violation, null, `npm run sim -- ${scenario.name} ${seed}`);
      for (const [what, count] of Object.entries(counts)) if (count > 0) happened.add(what);
    }
    assert.deepEqual([...happened].sort(), ['acquisitions', 'commits', 'logReads', 'ownerReads', 'takeovers']);
  });
