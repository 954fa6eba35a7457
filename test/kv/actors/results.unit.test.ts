/** The bounds of the stored results of an actor. Whatever they evict, no call runs twice. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ActorCall } from '../../../kv/actors/call.ts';
import { ResultLog } from '../../../kv/actors/storage/results.ts';
import { encodeValue } from '../../../kv/key.ts';
import type { Env } from '../../../runtime/index.ts';
import { termToText } from '../../../runtime/internal.ts';
import { streamOf } from '../../../kv/tools/testing/random.ts';

const START_MS = 1_700_000_000_000;

function callWith(fields: Partial<ActorCall>): ActorCall {
  return {
    method: 'add',
    args: termToText([]),
    session: 's',
    number: 1,
    doneBelow: 1,
    sentAtMs: START_MS,
    ...fields,
  } as ActorCall;
}

function clockAt(nowMs: number): Env {
  return { systemTime: () => nowMs } as Env;
}

function bytesOf(log: ResultLog, nowMs: number): number {
  const encoded = encodeValue(log.toStored(clockAt(nowMs)));
  return encoded.ok ? encoded.value.length : Infinity;
}

const LOADS = [
  { name: 'many sessions', sessions: 600, bytesMax: 10, stepMs: 1 },
  { name: 'large results', sessions: 3, bytesMax: 150_000, stepMs: 1 },
  { name: 'many results', sessions: 1, bytesMax: 1000, stepMs: 1 },
  { name: 'long pauses', sessions: 20, bytesMax: 10, stepMs: 600_000 },
];

for (const { name, sessions, bytesMax, stepMs } of LOADS)
  test(`no call runs twice and the log stays bounded with ${name}`, () => {
    const chance = streamOf(1, name);
    const below = (limit: number): number => Math.floor(chance.precise() * limit);
    const ran: [ActorCall, string][] = [];
    let [log, nowMs] = [new ResultLog(), START_MS];
    for (let step = 1; step <= 1500; step++) {
      // Calls arrive out of order, from callers whose clocks differ.
      const [number, sentAtMs] = [step + (step % 2 === 0 ? -1 : 1), (nowMs += below(2 * stepMs)) - below(100)];
      const identity = { session: `s${below(sessions)}`, number };
      const call = callWith({ ...identity, doneBelow: number - below(2000) - 500, sentAtMs });
      const outcome = `r${step}`.padEnd(below(bytesMax));
      log.add(call, outcome);
      ran.push([call, outcome]);
      if (below(5) === 0) log = new ResultLog(log.toStored(clockAt(nowMs)));
      if (step % 500 !== 0) continue;
      assert.ok(bytesOf(log, nowMs) < 150 * 1024);
      for (const [earlier, stored] of ran) assert.equal(log.find(earlier) ?? stored, stored);
      assert.ok(ran.every(([earlier]) => log.find(earlier) !== undefined));
    }
    assert.ok(
      ran.some(([call]) => log.find(call) === null),
      'No result was evicted.',
    );
    assert.equal(log.find(callWith({ session: 'new', sentAtMs: nowMs + 1 })), undefined);
  });

test('a caller that awaits its calls occupies one result', () => {
  const log = new ResultLog();
  const calls = Array.from({ length: 100 }, (_, number) => callWith({ number, doneBelow: number }));
  for (const call of calls) log.add(call, `r${call.number}`);
  const stored = new ResultLog(log.toStored(clockAt(START_MS)));
  assert.deepEqual(
    calls.map((call) => stored.find(call)),
    [...Array<null>(99).fill(null), 'r99'],
  );
});
