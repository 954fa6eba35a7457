/** What a limiter leaves to its successor. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Limiter, type LimiterHost } from '../../../kv/actors/limits/limiter.ts';
import type { PermitRequest } from '../../../kv/actors/permit-request.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { Actor } from '../../../kv/index.ts';
import type { OwnedRows } from '../../../kv/shards/owned-rows.ts';
import { onOneNode } from './kit.ts';

class Subject extends Actor {}

const UNLIMITED = { concurrency: undefined, rate: undefined };
const LIMITS = { type: { ...UNLIMITED, rate: { limit: 2, perMs: 60_000 } }, group: UNLIMITED };

test('the starts of a departed host still count after the limiter has moved', () =>
  onOneNode(Subject, {}, async (subjects) => {
    const stored = new Map<string, string>();
    const rows = {
      set: (key: string, row: string | null) => (row === null ? stored.delete(key) : stored.set(key, row)),
      page: async () => ({ rows: [...stored], last: null }),
    } as unknown as OwnedRows;
    const site: LimiterHost = { at: currentScheduler(), rows, isOpen: () => true, offer: () => undefined };
    const requestOf = async (key: string): Promise<PermitRequest> => ({
      host: await subjects.pid(key),
      kind: 'inbox',
      number: 1,
      limits: LIMITS,
      slots: 10,
      isWhole: true,
      holdings: [['', [0, 0], [2, 2], 0, 0]],
    });
    const [departed, other, limiter] = [await requestOf('a'), await requestOf('b'), await Limiter.load(site)];
    assert.deepEqual(limiter.serve(departed), [['', [2, 2]]]);
    limiter.drop(departed.host);
    assert.deepEqual((await Limiter.load(site)).serve(other), []);
  }));
