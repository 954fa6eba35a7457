/**
 * Tests that no acknowledged write is lost when a bucket's processes are killed under load, or when the bucket stops
 * and starts on individual nodes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { localBucket } from '../../../kv/bucket/context.ts';
import { Bucket, PaxosKV, type Quorate } from '../../../kv/index.ts';
import type { Ballot, RegisterRequest } from '../../../kv/paxos/messages.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { Supervisor } from '../../../supervisors/index.ts';
import { assertResult } from '../../kit/results.ts';
import { eventually, settled, withCluster, type InProcessCluster } from '../kit/in-process-cluster.ts';

const MINE = { bucket: 'Mine' };
const ROLES = ['Acceptor', 'Proposer', 'Learner'] as const;
/** The number of kills per node. It stays below the restart limit of the bucket's supervisor. */
const KILLS = 4;

/** Runs concurrent puts on every node until `end` is called, and records every result. */
class Load {
  readonly answered: Map<string, unknown> = new Map();
  readonly errors: unknown[] = [];
  readonly #workers: Promise<void>[];
  #isEnding = false;

  constructor(nodes: readonly Quorate[], bucket?: string) {
    const options = bucket === undefined ? {} : { bucket };
    this.#workers = nodes.flatMap((quorate, n) =>
      Array.from({ length: 8 }, (_, w) => quorate.node.run(() => this.#work(`${n} ${w}`, options))),
    );
  }

  async #work(name: string, options: { readonly bucket?: string }): Promise<void> {
    for (let i = 0; !this.#isEnding; i++) {
      const key = `${name} ${i}`;
      try {
        const result = await PaxosKV.put(key, i, options);
        if (result.ok) this.answered.set(key, result.value);
        else this.errors.push(result.error);
      } catch (error) {
        this.errors.push(error);
      }
    }
  }

  async end(): Promise<void> {
    this.#isEnding = true;
    await Promise.all(this.#workers);
  }
}

async function assertKept(nodes: readonly Quorate[], load: Load, options: { readonly bucket?: string }): Promise<void> {
  for (const { node } of nodes) {
    const found = await node.run(() => Promise.all([...load.answered.keys()].map((key) => PaxosKV.get(key, options))));
    const values = [...load.answered.values()];
    for (const [i, result] of found.entries()) assertResult(result, { ok: true, value: values[i] });
  }
}

async function start(quorate: Quorate): Promise<Pid> {
  return quorate.node.run(async (self) => {
    const pid = await Bucket.startLink(MINE, { self });
    self.unlink(pid);
    return pid;
  });
}

function stop(quorate: Quorate, pid: Pid): Promise<void> {
  return quorate.node.run((self) => Supervisor.stop(pid, Exit.shutdown, { self }));
}

async function votesIn(quorate: Quorate, members: number): Promise<void> {
  await eventually(
    () => {
      const acceptor = localBucket(quorate.node.scheduler, 'Mine')?.acceptor?.core;
      return acceptor?.active === true && acceptor.config?.members.length === members;
    },
    () => JSON.stringify(quorate.status?.waits),
  );
}

async function startedThree(cluster: InProcessCluster): Promise<[Quorate, Quorate, Quorate]> {
  return (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
}

for (const role of ROLES) {
  test(`repeated kills under load lose no acknowledged write and cause only expected errors (${role.toLowerCase()})`, async () => {
    await withCluster(async (cluster) => {
      const nodes = await startedThree(cluster);
      const load = new Load(nodes);
      for (let kill = 0; kill < KILLS * nodes.length; kill++) {
        const { node } = nodes[kill % nodes.length] as Quorate;
        const name = `PaxosKV.${role}`;
        const pid = node.whereis(name) as Pid;
        const before = load.answered.size;
        await node.run((self) => self.exit(pid, Exit.kill));
        await eventually(() => node.whereis(name)?.equals(pid) === false && load.answered.size > before + 50);
      }
      await load.end();
      assert.ok(load.answered.size > 100, `too few puts were answered: ${load.answered.size}`);
      for (const error of load.errors) assert.ok(error === 'no_quorum' || error === 'unknown', String(error));
      await assertKept(nodes, load, {});
    });
  });
}

test('an acceptor whose step throws under load recovers its table from disk, and nothing is lost', async () => {
  await withCluster(async (cluster) => {
    const nodes = await startedThree(cluster);
    const load = new Load(nodes);
    for (const { node } of nodes) {
      const engine = localBucket(node.scheduler, 'PaxosKV')?.acceptor;
      assert.ok(engine);
      const { epoch, clock } = engine.core;
      const b: Ballot = { epoch, round: clock + 1, proposer: 1 };
      const broken = { kind: 'accept', epoch, key: 'broken', ballot: b, cell: undefined, next: null };
      engine.handleLocal(broken as unknown as RegisterRequest);
      await eventually(() => {
        const acceptor = localBucket(node.scheduler, 'PaxosKV')?.acceptor?.core;
        return acceptor !== undefined && acceptor !== engine.core && acceptor.active;
      });
      await settled(...nodes);
    }
    await load.end();
    for (const error of load.errors) assert.ok(error === 'no_quorum' || error === 'unknown', String(error));
    await assertKept(nodes, load, {});
  });
});

test('a bucket answers once a quorum of nodes runs it, and a node that starts it later votes too', async () => {
  await withCluster(async (cluster) => {
    const [a, b, c] = await startedThree(cluster);
    const first = await start(a);
    await assert.rejects(PaxosKV.waitForBucket('Mine', { timeoutMs: 300 }), { code: 'timeout' });
    assert.deepEqual(
      a.status?.conditions.map(({ code }) => code),
      ['bucket_without_quorum'],
    );
    await start(b);
    await PaxosKV.waitForBucket('Mine', { timeoutMs: 5000 });
    const load = new Load([a, b], 'Mine');
    await eventually(() => load.answered.size > 50);
    await start(c);
    await votesIn(c, 3);
    await load.end();
    await stop(a, first);
    await assertKept([b, c], load, MINE);
  });
});

test('a bucket that restarts on one node under load loses nothing when another node then stops it', async () => {
  await withCluster(async (cluster) => {
    const nodes = await startedThree(cluster);
    const [a, b, c] = nodes;
    const pids = [await start(a), await start(b), await start(c)];
    await eventually(() =>
      nodes.every(({ node }) => localBucket(node.scheduler, 'Mine')?.proposer?.areAllConnected() === true),
    );
    const load = new Load([a, b], 'Mine');
    await stop(c, pids[2] as Pid);
    const before = load.answered.size;
    await eventually(() => load.answered.size > before + 50);
    await start(c);
    await votesIn(c, 3);
    await load.end();
    assert.deepEqual(load.errors, []);
    await stop(a, pids[0] as Pid);
    await assertKept([b, c], load, MINE);
  });
});
