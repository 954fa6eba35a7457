/** Tests queues in which many callers wait for one key, lock or job, and some of them leave. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ChangeQueue } from '../../../../kv/bucket/proposer/contention.ts';
import { cron, Paxtor, type StoreError } from '../../../../kv/index.ts';
import { KeyTurn } from '../../../../kv/calls/key-queue.ts';
import type { Operation } from '../../../../kv/paxos/operation.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { realEnv } from '../../../../runtime/env.ts';
import type { Scheduler } from '../../../../runtime/process/scheduler.ts';
import { assertLinear8x } from '../../../supervisors/linear.ts';

test('removing changes from the queue of a key takes linear time and preserves the order of the others', () =>
  assertLinear8x(10_000, async (count) => {
    const queue = new ChangeQueue();
    const all = Array.from(
      { length: count },
      () => ({ key: 'hot', attempts: 0, sinceMs: 0, deadlineMs: 1 }) as Operation,
    );
    assert.equal(all.filter((one) => queue.enter(one)).length, 1);
    for (let i = 1; i < count; i += 2) assert.ok(queue.remove(all[i] as Operation));
    for (let i = 2; i < count; i += 2) assert.equal(queue.next(all[0] as Operation, 0), all[i]);
    assert.equal(queue.next(all[0] as Operation, 0), null);
  }));

test('passing the turn among many swaps of one key takes linear time', () =>
  assertLinear8x(20_000, async (count) => {
    const at = { env: realEnv } as Scheduler;
    const turns = Array.from({ length: count }, () => new KeyTurn(at, 'bucket', 'hot'));
    const waits = turns.map(async (turn) => turn.take() || turn.wait(Infinity, undefined));
    for (const turn of turns) turn.pass();
    await Promise.all(waits);
    assert.ok(new KeyTurn(at, 'bucket', 'hot').take());
  }));

test('a process keeps its place in the queue of a lock as long as one of its calls waits', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    const got: string[] = [];
    const ask = (caller: string, timeoutMs: number): void =>
      void Paxtor.lock('key', { timeoutMs }).then(
        () => got.push(caller),
        () => undefined,
      );
    const hold = await cluster.node('n1').run(() => Paxtor.lock('key'));
    await cluster.node('n2').run(() => [ask('impatient', 500), ask('first', 5000)]);
    await cluster.advance(200);
    await cluster.node('n3').run(() => ask('second', 5000));
    await cluster.advance(1000);
    await cluster.node('n1').run(() => hold.release());
    await cluster.advance(500);
    assert.deepEqual(got, ['first']);
  }));

test('at most 100 manual runs of a cron job can be queued', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const node = cluster.node('n1');
    await node.run(() => cron('job', '0 0 1 6 *', () => new Promise(() => undefined)));
    const codes: string[] = [];
    for (let i = 0; i < 103; i++) {
      const aborting = new AbortController();
      const ask = (): Promise<unknown> => cron.run('job', { signal: aborting.signal });
      await node.run(() => void ask().catch(({ code }: StoreError) => codes.push(code)));
      await cluster.advance(50);
      aborting.abort();
    }
    assert.deepEqual(codes.slice(100), ['aborted', 'overloaded', 'overloaded']);
  }));
