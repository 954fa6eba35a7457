/** What chance finds seldom: each part of each message is wrong in each way, one after the other. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { foundConfig, nextConfig, type ConfigStep } from '../../kv/membership/config.ts';
import { isConfig } from '../../kv/cluster/messages/system-shape.ts';
import { chainOf, createRecord, recordChain } from '../../kv/cluster/record/record.ts';
import { createAcceptor } from '../../kv/paxos/acceptor.ts';
import type { Config } from '../../kv/paxos/messages.ts';
import { adopt, serveSnapshot } from '../../kv/paxos/transfer.ts';
import { readControl } from '../../runtime/codec/control.ts';
import { TermReader } from '../../runtime/codec/term-reader.ts';
import { encodeTerm } from '../../runtime/codec/terms.ts';
import { WireError } from '../../runtime/errors.ts';
import { nameAtom } from '../../runtime/term/atom.ts';
import { Pid } from '../../runtime/term/pid.ts';
import { tuple } from '../../runtime/term/tuple.ts';
import { allSpoilt, startLiveStore } from './live-store.ts';

test('no wrong part of a message ends a process of the store', async (t) => {
  const store = await startLiveStore();
  t.after(() => store.stop());
  await store.sendAllSpoilt();
  await store.check();
});

test('a wrong part of a control message is a bad frame, and no other error', () => {
  const pid = new Pid(nameAtom('peer@host'), 5, 0, 9);
  const controls = Array.from({ length: 40 }, (_, op) => [tuple(op, pid, pid), tuple(op, pid, pid, pid)]).flat();
  for (const control of controls.flatMap((one) => allSpoilt(one))) {
    try {
      readControl(new TermReader(encodeTerm(control), 1));
    } catch (error) {
      assert.ok(error instanceof WireError, String(error));
    }
  }
});

test('an acceptor can follow every configuration that a record takes from another node', () => {
  const member = (n: number, boot = 1) => ({ name: `n${n}`, id: `id${n}`, boot });
  const members = [member(1), member(2), member(3)];
  const first = foundConfig({ cluster: 'c', clusterSize: 3, members, bucket: 'B' });
  const record = recordChain(createRecord('n1', 'id1'), 'B', { configs: [first] });
  const steps: ConfigStep[] = [
    { kind: 'replace', member: member(1, 2) },
    { kind: 'shrink', name: 'n3' },
    { kind: 'grow', member: member(4) },
    ...(['fresh', 'salvage', 'force'] as const).map((kind) => ({ kind, members })),
  ];
  const flags = ['fresh', 'forced'].map((name) => [name, true] as const);
  const told = steps.flatMap((step) => allSpoilt(nextConfig(first, step), flags)).filter(isConfig) as Config[];
  const taken = told.flatMap((one) => chainOf(recordChain(record, 'B', { configs: [one] }), 'B').configs);
  assert.ok(taken.some(({ epoch }) => epoch > 1));
  for (const config of taken) {
    for (const me of [member(1), member(1, 2), member(4)]) {
      const acceptor = createAcceptor(me, false);
      for (const one of [first, config]) adopt(acceptor, one);
      serveSnapshot(acceptor, config);
    }
  }
});
