/** Tests a bucket's supervision tree, the restart of its processes, and waiting for a bucket. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { localBucket } from '../../../kv/bucket/context.ts';
import { Bucket, Cluster, PauseUntil, PaxosKV, type Quorate } from '../../../kv/index.ts';
import { decodeValue } from '../../../kv/key.ts';
import { PROTOCOL_VERSION } from '../../../kv/membership/messages.ts';
import type { Outcome } from '../../../kv/paxos/decide.ts';
import type { Ballot, RegisterRequest } from '../../../kv/paxos/messages.ts';
import { createPut } from '../../../kv/paxos/operation.ts';
import { canonicalKey } from '../../../runtime/codec/canonical.ts';
import { termToText } from '../../../runtime/codec/terms.ts';
import { hasCode } from '../../../runtime/errors.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import { isPid, type Pid } from '../../../runtime/term/pid.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { Supervisor } from '../../../supervisors/index.ts';
import { assertResult } from '../../kit/results.ts';
import { eventually, settled, withCluster, type InProcessCluster } from '../kit/in-process-cluster.ts';

const TRAPPING = { trapExit: true };
const NOT_FOUND = { ok: false, error: 'not_found', outcome: 'not-applied' };

function processOf(quorate: Quorate, name: string): Pid {
  const pid = quorate.node.whereis(name);
  assert.ok(isPid(pid), `${name} is not registered`);
  return pid;
}

/** Kills a registered process and waits until its replacement is registered. */
async function killAndWait(quorate: Quorate, name: string): Promise<void> {
  const pid = processOf(quorate, name);
  await quorate.node.run((self) => self.exit(pid, Exit.kill));
  await eventually(() => {
    const now = quorate.node.whereis(name);
    return now !== undefined && !now.equals(pid);
  });
}

async function startedThree(cluster: InProcessCluster): Promise<[Quorate, Quorate, Quorate]> {
  return (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
}

test('a bucket is a supervisor that is registered under the bucket name and has three registered children', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startedThree(cluster);
    const children = await a.node.run((self) => Supervisor.whichChildren(processOf(a, 'PaxosKV'), { self }));
    const pids = new Set(children.map((child) => child.pid?.key));
    for (const name of ['Acceptor', 'Proposer', 'Learner']) assert.ok(pids.has(processOf(a, `PaxosKV.${name}`).key));
    assert.equal(await a.node.run(() => Cluster.clusterSize()), 3);
  });
});

test('a killed acceptor restarts with its table intact and remains a member', async () => {
  await withCluster(async (cluster) => {
    const [a, b, c] = await startedThree(cluster);
    await PaxosKV.put('kept', 1);
    await killAndWait(a, 'PaxosKV.Acceptor');
    await killAndWait(b, 'PaxosKV.Acceptor');
    await settled(a, b, c);
    assertResult(await PaxosKV.get('kept'), { ok: true, value: 1 });
    await c.stop();
    assertResult(await PaxosKV.get('kept'), { ok: true, value: 1 }, 'the two restarted acceptors hold the value');
    assertResult(await PaxosKV.put('kept', 2), { ok: true, value: 1 });
  });
});

test('an acceptor whose step threw stops voting, and recovers its table from disk', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startedThree(cluster);
    await PaxosKV.put('kept', 1);
    const engine = localBucket(a.node.scheduler, 'PaxosKV')?.acceptor ?? assert.fail();
    const before = engine.core;
    const b1: Ballot = { epoch: before.epoch, round: before.clock + 1, proposer: 1 };
    // The cell is invalid, so the step throws after it has written the cell to the table.
    const broken = { kind: 'accept', epoch: before.epoch, key: 'broken', ballot: b1, cell: undefined, next: null };
    assert.equal(engine.handleLocal(broken as unknown as RegisterRequest), null);
    assert.equal(engine.handleLocal({ kind: 'read', epoch: before.epoch, key: 'kept', ballot: b1 })?.kind, 'inactive');
    await eventually(() => cluster.logged.has('disk_recovered'));
    const recovered = () => localBucket(a.node.scheduler, 'PaxosKV')?.acceptor?.core;
    await eventually(() => recovered()?.active === true);
    assert.deepEqual([...(recovered()?.keys.keys() ?? [])], [canonicalKey('kept', true)]);
    assertResult(await PaxosKV.get('kept'), { ok: true, value: 1 });
  });
});

test('a restarted acceptor monitors the owners of its ephemeral keys again', async () => {
  await withCluster(async (cluster) => {
    const [a, b] = await startedThree(cluster);
    const pid = a.node.spawn(async (self) => void (await self.receive()));
    await PaxosKV.put('bound', 1, { pid });
    await killAndWait(a, 'PaxosKV.Acceptor');
    await killAndWait(b, 'PaxosKV.Acceptor');
    a.node.send(pid, 'end');
    await eventually(async () => JSON.stringify(await PaxosKV.get('bound')) === JSON.stringify(NOT_FOUND));
  });
});

test('a killed proposer is restarted, and the new proposer sees the values that were chosen', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startedThree(cluster);
    await PaxosKV.put('kept', 1);
    await killAndWait(a, 'PaxosKV.Proposer');
    await eventually(async () => (await PaxosKV.put('kept', 2).catch(() => null))?.ok === true);
    assertResult(await PaxosKV.get('kept'), { ok: true, value: 1 });
  });
});

test('a restarted proposer inherits the clock of its node, so a put of an existing key needs one attempt', async () => {
  await withCluster(async (cluster) => {
    const [a, b] = await startedThree(cluster);
    for (let i = 0; i < 10; i++) await b.node.run(() => PaxosKV.put('there', i));
    await killAndWait(a, 'PaxosKV.Proposer');
    await eventually(() => localBucket(a.node.scheduler, 'PaxosKV')?.proposer?.hasQuorum() === true);
    const outcomes: Outcome[] = [];
    const tag = (outcome: Outcome): void => void outcomes.push(outcome);
    const put = createPut(canonicalKey('there'), termToText('other'), null, { tag });
    localBucket(a.node.scheduler, 'PaxosKV')?.proposer?.run(put);
    await eventually(() => outcomes.length === 1);
    const [outcome] = outcomes;
    assert.ok(outcome?.kind === 'ok' && decodeValue(outcome.result) === 0);
    assert.equal(put.attempts, 1);
  });
});

test('buckets keep working and see membership changes after the cluster process restarts', async () => {
  await withCluster(async (cluster) => {
    const [a, b, c] = await startedThree(cluster);
    await PaxosKV.put('kept', 1);
    await killAndWait(a, '$cluster.Acceptor');
    // The read retries because the new process has not yet received the status of the other nodes.
    assertResult(await PaxosKV.get('kept', { noQuorum: 'retry' }), { ok: true, value: 1 });
    await settled(a, b, c);
    await b.stop();
    await c.stop();
    await eventually(async () => JSON.stringify(await PaxosKV.get('kept')).includes('no_quorum'));
    assert.equal((await a.node.run(() => Cluster.status())).conditions[0]?.code, 'no_quorum');
  });
});

test('malformed messages and messages of another version are dropped, are logged once, and crash no process', async () => {
  await withCluster(async (cluster) => {
    const [a, b] = await startedThree(cluster);
    const acceptor = processOf(a, 'PaxosKV.Acceptor');
    const proposer = processOf(a, 'PaxosKV.Proposer');
    const cluster1 = processOf(a, '$cluster.Acceptor');
    const [request, reply] = [nameAtom('request'), nameAtom('reply')];
    const [asker, member] = [processOf(b, 'PaxosKV.Proposer'), processOf(b, '$cluster.Acceptor')];
    for (let i = 0; i < 10; i++) {
      b.node.send(acceptor, tuple(1, request, asker, 1, 1, []));
      b.node.send(acceptor, tuple(PROTOCOL_VERSION, request, asker, 1, 1, 1, 1, new Uint8Array([99, 1, 0])));
      b.node.send(acceptor, 'what is this');
      b.node.send(proposer, tuple(PROTOCOL_VERSION, reply, 1, 0, 1, 1, new Uint8Array([99, 1, 0])));
      for (const version of [1, PROTOCOL_VERSION])
        b.node.send(cluster1, tuple(version, nameAtom('membership'), member, { kind: 'vote' }));
    }
    const counts = (): number[] => ['bucket_error', 'cluster_error'].map((code) => cluster.logged.all(code).length);
    await eventually(() => counts().every((count) => count >= 2));
    assert.ok(processOf(a, '$cluster.Acceptor').equals(cluster1));
    assertResult(await PaxosKV.put('key', 1), { ok: true, value: 1 });
    assert.ok(processOf(a, 'PaxosKV.Acceptor').equals(acceptor) && processOf(a, 'PaxosKV.Proposer').equals(proposer));
    assert.deepEqual(counts(), [2, 2]);
  });
});

test('an ephemeral bucket has its own keys and is empty after a restart on all nodes, which affects no other bucket', async () => {
  await withCluster(async (cluster) => {
    const nodes = await startedThree(cluster);
    const start = (): Promise<Pid[]> =>
      Promise.all(
        nodes.map(({ node }) =>
          node.run((self) =>
            Bucket.startLink({ bucket: 'Mine', ephemeral: true }, { self }).then((pid) => (self.unlink(pid), pid)),
          ),
        ),
      );
    let pids = await start();
    await PaxosKV.waitForBucket('Mine', { timeoutMs: 5000 });
    await PaxosKV.put('key', 'mine', { bucket: 'Mine' });
    await PaxosKV.put('key', 'default');
    assertResult(await PaxosKV.get('key', { bucket: 'Mine' }), { ok: true, value: 'mine' });
    assert.deepEqual(await PaxosKV.keys({ bucket: 'Mine' }), ['key']);
    await Promise.all(
      nodes.map(({ node }, i) => node.run((self) => Supervisor.stop(pids[i] as Pid, Exit.shutdown, { self }))),
    );
    assertResult(await PaxosKV.get('key', { bucket: 'Mine' }), { ok: false, error: 'no_bucket' });
    pids = await start();
    await PaxosKV.waitForBucket('Mine', { timeoutMs: 5000 });
    assertResult(await PaxosKV.get('key', { bucket: 'Mine' }), NOT_FOUND);
    assertResult(await PaxosKV.get('key'), { ok: true, value: 'default' });
  });
});

test('waitForBucket with a timeout of 0 reports whether the bucket is available now, although replies take time', async () => {
  await withCluster(async (cluster) => {
    const [, b, c] = await startedThree(cluster);
    await PaxosKV.waitForBucket();
    for (let i = 0; i < 20; i++) await PaxosKV.waitForBucket(undefined, { timeoutMs: 0 });
    await Promise.all([b?.stop(), c?.stop()]);
    await assert.rejects(PaxosKV.waitForBucket(undefined, { timeoutMs: 0 }), (error) => hasCode(error, 'timeout'));
  });
});

test('a bucket name can be a string or an atom, including the name of an Object.prototype property', async () => {
  await withCluster(async (cluster) => {
    const buckets = [nameAtom('Named'), '__proto__', 'constructor'];
    const [a, b] = await Promise.all([1, 2, 3].map((number) => cluster.start(number, { buckets })));
    for (const bucket of ['Named', ...buckets]) {
      await a?.node.run(() => PaxosKV.waitForBucket(bucket, { timeoutMs: 10_000 }));
      assertResult(await a?.node.run(() => PaxosKV.put('key', 1, { bucket })), { ok: true, value: 1 });
      assertResult(await b?.node.run(() => PaxosKV.get('key', { bucket })), { ok: true, value: 1 });
    }
  });
});

test('the name option renames or unregisters the supervisor of a bucket, but not its children', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startedThree(cluster);
    const startedAs = (options: Parameters<typeof Bucket.startLink>[0]): Promise<void> =>
      a.node.run(async (self) => self.unlink(await Bucket.startLink(options, { self })));
    await startedAs({ bucket: 'Named', name: 'other' });
    await startedAs({ bucket: 'Unnamed', name: null });
    assert.ok(a.node.whereis('other') !== undefined);
    for (const bucket of ['Named', 'Unnamed']) {
      assert.equal(a.node.whereis(bucket), undefined);
      for (const role of ['Acceptor', 'Proposer', 'Learner'])
        assert.ok(a.node.whereis(`${bucket}.${role}`) !== undefined);
    }
  });
});

test('a bucket whose supervisor is killed keeps its table and the configuration', async () => {
  await withCluster(async (cluster) => {
    const [a, b, c] = await startedThree(cluster);
    await PaxosKV.put('key', 1);
    const epoch = b.status?.configuration?.epoch;
    await killAndWait(b, 'PaxosKV');
    await b.node.run(() => PaxosKV.waitForBucket());
    await settled(a, b, c);
    assert.equal(b.status?.configuration?.epoch, epoch);
    assertResult(await PaxosKV.put('other', 2), { ok: true, value: 2 });
    await a.stop();
    for (const [key, value] of [
      ['key', 1],
      ['other', 2],
    ] as const) {
      assertResult(await b.node.run(() => PaxosKV.get(key)), { ok: true, value });
    }
  });
});

test('invalid bucket options are refused before anything starts', async () => {
  await withCluster(async (cluster) => {
    await cluster.start(1);
    const refused = (options: Parameters<typeof Bucket.startLink>[0], code: string): Promise<void> =>
      assert.rejects(
        async () => Bucket.startLink(options),
        (e) => hasCode(e, code),
      );
    await refused({ bucket: '$mine' }, 'badarg');
    await refused({ bucket: 'PaxosKV' }, 'already_started');
  });
});

test('siblings after a PauseUntil start when its function has resolved', async () => {
  await withCluster(async (cluster) => {
    const { node } = await cluster.start(1);
    const order: string[] = [];
    const children = [
      PauseUntil.childSpec(async () => {
        await new Promise((resolve) => setTimeout(resolve, 20));
        order.push('resolved');
      }),
      {
        id: 'later',
        start: (self: Parameters<Parameters<typeof node.run>[0]>[0]) => {
          order.push('started');
          return self.spawnLink((own) => own.receive());
        },
      },
    ];
    await node.run(async (self) => {
      const tree = await Supervisor.startLink({ children }, { self });
      await Supervisor.stop(tree, Exit.shutdown, { self });
    }, TRAPPING);
    assert.deepEqual(order, ['resolved', 'started']);
  });
});

test('waitForBucket resolves once a quorum is reached, and names the missing nodes when it times out', async () => {
  await withCluster(async (cluster) => {
    await cluster.start(1);
    await assert.rejects(
      PaxosKV.waitForBucket('PaxosKV', { timeoutMs: 100 }),
      (e) => hasCode(e, 'timeout') && /n2@127.0.0.1.*n3@127.0.0.1/.test(String(e)),
    );
    const waiting = PaxosKV.waitForBucket('PaxosKV', { timeoutMs: 5000 });
    await cluster.start(2);
    await waiting;
    assertResult(await PaxosKV.put('key', 1), { ok: true, value: 1 });
  });
});

test("a put with noQuorum: 'retry' completes once a quorum is reached", async () => {
  await withCluster(async (cluster) => {
    await cluster.start(1);
    const put = PaxosKV.put('key', 1, { noQuorum: 'retry' });
    const late = await PaxosKV.put('key', 1, { noQuorum: 'retry', timeoutMs: 120 });
    assertResult(late, { ok: false, error: 'timeout', outcome: 'not-applied' });
    await cluster.start(2);
    assertResult(await put, { ok: true, value: 1 });
  });
});
