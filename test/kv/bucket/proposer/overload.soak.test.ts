/** Tests that an overloaded proposer still completes as many operations as its capacity allows. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Admission, IN_FLIGHT_MAX, Backlog, sized } from '../../../../kv/bucket/admission.ts';
import { PaxosKV } from '../../../../kv/index.ts';
import type { Operation } from '../../../../kv/paxos/operation.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { run } from '../../../../runtime/index.ts';
import { timeOf } from '../../../supervisors/linear.ts';

const ROUND_TRIP_MS = 100;
const TIMEOUT_MS = 350;

const sleep = (timeoutMs: number): Promise<unknown> => run((self) => self.receive({ timeoutMs, otherwise: null }));

function byAbort(): { readonly signal: AbortSignal } {
  const stop = new AbortController();
  void sleep(TIMEOUT_MS).then(() => stop.abort());
  return { signal: stop.signal };
}

for (const [how, optionsOf] of Object.entries({ timeoutMs: () => ({ timeoutMs: TIMEOUT_MS }), signal: byAbort }))
  test(`about half of the puts succeed at twice the capacity, when callers abandon them by ${how}`, () =>
    simulate({ nodes: 3, latencyMs: [ROUND_TRIP_MS / 2, ROUND_TRIP_MS / 2] }, (cluster) =>
      cluster.node('n2').run(async () => {
        const puts: Promise<{ readonly ok: boolean }>[] = [];
        let isPatientServed = false;
        for (let step = 0; step < 64; step++) {
          const options = optionsOf();
          for (let i = 0; i < IN_FLIGHT_MAX / 2; i++)
            puts.push(PaxosKV.put(puts.length, 1, options).catch(() => ({ ok: false })));
          if (step === 32) void PaxosKV.put('patient', 1).then(({ ok }) => (isPatientServed = ok));
          await sleep(ROUND_TRIP_MS / 4);
        }
        assert.ok(isPatientServed);
        const later = (await Promise.all(puts)).slice(puts.length / 2, -puts.length / 4);
        const share = later.filter(({ ok }) => ok).length / later.length;
        assert.ok(share > 0.35 && share < 0.65, `the measured value is outside the expected range: ${share}`);
        await sleep(TIMEOUT_MS);
      }),
    ));

function served(count: number, isAbandoned: (turn: number) => boolean, keys: number = count): number[] {
  const backlog = new Backlog<{ readonly number: number; readonly kind: 'put'; readonly key: string }>();
  for (let number = 0; number < count; number++) backlog.add({ number, kind: 'put', key: `${number % keys}` });
  const order: number[] = [];
  for (let { next } = backlog; next !== undefined; { next } = backlog) {
    backlog.serve(next);
    if (isAbandoned(order.push(next.number))) backlog.onAbandoned();
  }
  return order;
}

test('one abandoned operation lets only a few newer operations overtake the backlog', () =>
  assert.deepEqual(
    served(12, (turn) => turn === 1),
    [0, 1, 11, 10, 9, 8, 7, 6, 5, 2, 3, 4],
  ));

test('writes of one key keep their order in the backlog', () =>
  assert.deepEqual(
    served(8, () => true, 2),
    [0, 1, 3, 5, 7, 2, 4, 6],
  ));

test('a backlog is served from both ends in linear time, and each operation is served once', async () => {
  // The baseline is a backlog of the same length, because a shorter one would fit in the CPU caches. A linear search
  // for each operation would take hundreds of times as long.
  const count = 50_000;
  const serve = (isAbandoned: boolean): Promise<number> =>
    timeOf(async () => assert.equal(new Set(served(count, () => isAbandoned)).size, count));
  const [inOrderMs, bothMs] = [await serve(false), await serve(true)];
  assert.ok(bothMs < 15 * inOrderMs, `${bothMs} ms, and ${inOrderMs} ms from one end`);
});

test('an abandoned large operation keeps its capacity until its reply arrives or is considered lost', () => {
  const large = (round: number): Operation => sized({ kind: 'put', key: 'key', ballot: { round } } as Operation, 5e6);
  const [first, second, third] = [large(1), large(2), large(3)];
  const admission = new Admission(() => true);
  for (const one of [first, second, third]) admission.enter(one, 0);
  admission.leave(first, { kind: 'no_quorum' }, 0);
  assert.deepEqual([admission.next(1), admission.onReply(1), admission.next(1)], [null, true, second]);
  admission.leave(second, { kind: 'no_quorum' }, 1);
  assert.deepEqual([admission.next(400), admission.next(600)], [null, third]);
});
