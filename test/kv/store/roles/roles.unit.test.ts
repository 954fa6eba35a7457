/** Runs the cases of the openacid/paxoskv tutorial on the public Paxos roles: acceptors, phases and instance status. */
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { describe, it } from 'node:test';
import { PaxosKV } from '../../../../kv/index.ts';
import { PaxosRoles, type InstanceStatus, type ServedAcceptor } from '../../../../kv/store/roles/index.ts';
import { encodeTerm } from '../../../../runtime/codec/terms.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { withCluster } from '../../kit/in-process-cluster.ts';

const { accept, ballotOf, commit, phase1, phase2, prepare, runPaxos, startAcceptors, statusOf } = PaxosRoles;
const X = 1;
const Y = 2;
type Acceptors = ReturnType<typeof startAcceptors>;

function three(): [Acceptors[0], Acceptors[0], Acceptors[0]] {
  return startAcceptors(3) as [Acceptors[0], Acceptors[0], Acceptors[0]];
}

function kinds(acceptors: Acceptors, key: unknown): InstanceStatus['kind'][] {
  return acceptors.map((acceptor) => statusOf(acceptor, key).kind);
}

describe('an acceptor', () => {
  it('raises its promise on a Prepare without accepting a value', () => {
    const [a] = three();
    const reply = prepare(a, 'k', ballotOf(3, X));
    assert.ok(reply.kind === 'promise' && reply.acceptedAt.round === 0 && reply.cell === null);
    assert.deepEqual(statusOf(a, 'k'), { kind: 'nil' });
    const refused = prepare(a, 'k', ballotOf(2, Y));
    assert.ok(refused.kind === 'nack' && refused.promised.round === 3);
  });

  it('overwrites its value on an Accept, unless it has promised a higher ballot', () => {
    const [a] = three();
    assert.equal(accept(a, 'k', ballotOf(1, X), 'x').kind, 'accepted');
    assert.equal(accept(a, 'k', ballotOf(2, Y), 'y').kind, 'accepted');
    assert.equal(accept(a, 'k', ballotOf(1, X), 'late').kind, 'nack');
    assert.deepEqual(statusOf(a, 'k'), { kind: 'accepted', ballot: ballotOf(2, Y), fast: false, value: 'y' });
  });
});

describe('the tutorial', () => {
  it('slide 32: a single proposer gets its value chosen by two of three acceptors', () => {
    const [a, b, c] = three();
    const ballot = ballotOf(1, X);
    assert.deepEqual(phase1([a, b], 'k', ballot), { ok: true, found: null });
    assert.deepEqual(phase2([a, b], 'k', ballot, 'x'), { ok: true });
    assert.deepEqual(kinds([a, b, c], 'k'), ['accepted', 'accepted', 'nil']);
    assert.deepEqual(phase1([b, c], 'k', ballotOf(2, Y)), { ok: true, found: { value: 'x' } });
  });

  it('slide 33: the Accept of proposer X arrives too late, so X adopts the value of Y with a higher ballot', () => {
    const [a, b, c] = three();
    const first = ballotOf(1, X);
    assert.deepEqual(phase1([a, b], 'k', first), { ok: true, found: null });
    const higher = ballotOf(2, Y);
    assert.deepEqual(phase1([b, c], 'k', higher), { ok: true, found: null });
    assert.deepEqual(phase2([a, b], 'k', first, 'x'), { ok: false, highest: higher });
    assert.deepEqual(phase2([b, c], 'k', higher, 'y'), { ok: true });
    const again = ballotOf(3, X);
    assert.deepEqual(phase1([a, b], 'k', again), { ok: true, found: { value: 'y' } }, 'X must find y, not its own x');
    assert.deepEqual(phase2([a, b], 'k', again, 'y'), { ok: true });
    assert.deepEqual(runPaxos([a, c], 'k', ballotOf(1, X), 'x'), { value: 'y', ballot: ballotOf(4, X) });
  });

  it('every version of a key is a separate Paxos instance', () => {
    const all = startAcceptors(3);
    assert.equal(runPaxos(all, ['foo', 1], ballotOf(1, X), 'one')?.value, 'one');
    assert.equal(runPaxos(all, ['foo', 2], ballotOf(1, X), 'two')?.value, 'two');
    assert.equal(runPaxos(all, ['foo', 1], ballotOf(1, Y), 'other')?.value, 'one');
    assert.equal(runPaxos(all.slice(0, 1), ['foo', 1], ballotOf(9, Y), 'other'), null, 'one of three is not a quorum');
  });
});

it('runPaxos with a null value reads the chosen value, and chooses nothing if there is none', () => {
  const all = startAcceptors(3);
  assert.deepEqual(runPaxos(all, 'k', ballotOf(1, X), null), { value: null, ballot: ballotOf(1, X) });
  assert.deepEqual(kinds(all, 'k'), ['nil', 'nil', 'nil']);
  assert.equal(runPaxos(all, 'k', ballotOf(2, Y), 'y')?.value, 'y');
  assert.equal(runPaxos(all, 'k', ballotOf(3, X), null)?.value, 'y');
});

it('acceptors served over TCP need two of three for a quorum, and survive a malformed request', async () => {
  const servers = await PaxosRoles.serveAcceptors(3);
  const [a, b, c] = servers as [ServedAcceptor, ServedAcceptor, ServedAcceptor];
  try {
    const noise = connect(a.port, a.host).on('error', () => undefined);
    await new Promise((resolve) => noise.on('close', resolve).write(Buffer.from([0, 0, 0, 2, 131, 7])));
    assert.equal((await PaxosRoles.runPaxosOn(servers, 'k', ballotOf(1, X), null))?.value, null);
    assert.deepEqual(await PaxosRoles.runPaxosOn([a, b], 'k', ballotOf(2, X), 'x'), {
      value: 'x',
      ballot: ballotOf(2, X),
    });
    await a.close();
    assert.equal((await PaxosRoles.runPaxosOn(servers, 'k', ballotOf(1, Y), 'y'))?.value, 'x', 'with a higher ballot');
    await b.close();
    assert.equal(await PaxosRoles.runPaxosOn(servers, 'k', ballotOf(9, Y), 'y'), null);
    const { port } = c;
    await assert.rejects(PaxosRoles.serveAcceptors(2, [0, port]), (error) => hasCode(error, 'EADDRINUSE'));
  } finally {
    await Promise.all(servers.map((server) => server.close()));
  }
});

describe('proposing and repairing', () => {
  it('a proposal is committed on the quorum that accepted it, and on the third acceptor once it accepts too', () => {
    const [a, b, c] = three();
    const ballot = ballotOf(1, X);
    runPaxos([a, b], 'k', ballot, 'v');
    commit([a, b, c], 'k', ballot);
    assert.deepEqual(kinds([a, b, c], 'k'), ['committed', 'committed', 'nil']);
    accept(c, 'k', ballot, 'v');
    commit([c], 'k', ballot);
    assert.deepEqual(statusOf(c, 'k'), { kind: 'committed', ballot, value: 'v' });
  });

  it('a replica without the value learns it from a Prepare, gets it accepted, and commits it everywhere', () => {
    const [a, b, c] = three();
    phase1([a, b], 'k', ballotOf(1, X));
    accept(a, 'k', ballotOf(1, X), 'v'); // The proposer fails after this Accept.
    const repair = ballotOf(2, Y);
    const found = phase1([a, c], 'k', repair);
    assert.deepEqual(found, { ok: true, found: { value: 'v' } });
    assert.deepEqual(phase2([a, b, c], 'k', repair, 'v'), { ok: true });
    commit([a, b, c], 'k', repair);
    assert.deepEqual(kinds([a, b, c], 'k'), ['committed', 'committed', 'committed']);
  });

  it('a repair chooses the value of the higher of two accepted ballots', () => {
    const [a, b, c] = three();
    phase1([a, b], 'k', ballotOf(1, X));
    // The reply to this Accept is lost, so the client retries through another replica with a different value.
    accept(a, 'k', ballotOf(1, X), 'v1');
    phase1([b, c], 'k', ballotOf(2, Y));
    accept(b, 'k', ballotOf(2, Y), 'v2');
    const repaired = runPaxos([a, b, c], 'k', ballotOf(3, X), 'mine');
    assert.deepEqual(repaired, { value: 'v2', ballot: ballotOf(3, X) });
    assert.ok([a, b, c].every((acceptor) => statusOf(acceptor, 'k').kind === 'accepted'));
  });
});

it('invalid counts and keys throw invalid_value', () => {
  assert.throws(
    () => startAcceptors(0),
    (error) => hasCode(error, 'invalid_value'),
  );
  assert.throws(
    () => statusOf(three()[0], Symbol('no')),
    (error) => hasCode(error, 'invalid_value'),
  );
});

it('instanceStatus reports the state of a key on every member', async () => {
  await withCluster(async (cluster) => {
    await cluster.startSettled(1, 2, 3);
    const statuses = async (key: unknown): Promise<string[]> => {
      const found = await PaxosKV.instanceStatus(key);
      assert.ok(found.ok);
      return cluster3.map((name) => found.value.get(name)?.kind ?? 'missing');
    };
    const cluster3 = [1, 2, 3].map((number) => cluster.name(number));
    assert.deepEqual(await statuses('nothing'), ['nil', 'nil', 'nil']);
    await PaxosKV.put('key', 'value');
    while ((await statuses('key')).includes('accepted')) await new Promise((resolve) => setTimeout(resolve, 5));
    assert.deepEqual(await statuses('key'), ['committed', 'committed', 'committed']);
    const elsewhere = await PaxosKV.instanceStatus('key', { bucket: 'Other' });
    assert.equal(!elsewhere.ok && elsewhere.error, 'no_bucket');
    const bad = await PaxosKV.instanceStatus(Symbol('no'));
    assert.equal(!bad.ok && bad.error, 'invalid_value');
  });
});

it('a served acceptor does not buffer unlimited replies for a client that reads none', async (t) => {
  const [server] = await PaxosRoles.serveAcceptors(1);
  assert.ok(server !== undefined);
  t.after(() => server.close());
  const ballot = PaxosRoles.ballotOf(1, 1);
  await PaxosRoles.runPaxosOn([server], 'key', ballot, new Uint8Array(1e6));
  const ask = encodeTerm({ what: 'prepare', key: 'key', ballot, value: null });
  const socket = connect(server.port, server.host).on('error', () => undefined);
  socket.end(Buffer.concat(Array.from({ length: 100 }, () => Uint8Array.of(0, 0, 0, ask.length, ...ask))));
  await new Promise((resolve) => socket.resume().on('close', resolve));
  assert.ok(
    socket.bytesRead > 0 && socket.bytesRead < 50e6,
    `the size is outside the expected range: ${socket.bytesRead} bytes`,
  );
});
