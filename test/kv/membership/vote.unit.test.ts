/** Tests the Paxos vote on the next configuration, with lost messages and killed proposers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createState, step } from '../../../kv/membership/core.ts';
import type { PeerMessage } from '../../../kv/membership/messages.ts';
import type { Context, Input, RequestAnswer, Settings, State } from '../../../kv/membership/state.ts';
import { createHardState, type ClusterConfig, type HardState } from '../../../kv/storage/hard-state.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import { times } from '../../kit/soak.ts';
import { configOf } from './fixtures.ts';

const NAMES = ['n1', 'n2', 'n3'];
const SETTINGS: Settings = {
  clusterSize: 3,
  initialMembers: NAMES,
  join: [],
  mayBootstrap: true,
  replaceAfterMs: Infinity,
  leaseMs: 1000,
  buckets: [],
};

interface Envelope {
  readonly from: string;
  readonly to: string;
  readonly message: PeerMessage;
}

/** Three membership state machines in virtual time. Each link keeps its order, and the links interleave randomly. */
class Machines {
  /** The configuration of each epoch. `#step` fails if two nodes learn different ones. */
  readonly decided: Map<number, ClusterConfig> = new Map();
  readonly states: Map<string, State> = new Map();
  readonly answers: RequestAnswer[] = [];
  drops: (envelope: Envelope) => boolean = () => false;
  readonly #random: Random;
  #inFlight: Envelope[] = [];
  #nowMs = 0;

  constructor(random: Random, config: ClusterConfig | null) {
    this.#random = random;
    for (const [i, name] of NAMES.entries())
      this.start({ ...createHardState(`id${i + 1}`, name, 'disk'), config, syncedEpoch: config?.epoch ?? 0 });
  }

  start(hard: HardState): void {
    this.states.set(hard.name, createState(SETTINGS, hard, this.#nowMs, this.#context()));
  }

  /** Returns what the node has saved. */
  kill(name: string): HardState {
    const { hard } = this.states.get(name) as State;
    this.states.delete(name);
    this.#inFlight = this.#inFlight.filter(({ from, to }) => from !== name && to !== name);
    for (const other of this.states.keys()) this.#step(other, { kind: 'down', name });
    return hard;
  }

  /** Requests the destruction of a bucket. The requesting node proposes this step itself, so proposers can compete. */
  destroy(name: string, bucket: string): void {
    this.#step(name, { kind: 'request', id: 1, request: { kind: 'destroyBucket', bucket }, timeoutMs: Infinity });
  }

  startBucket(name: string, bucket: string): void {
    this.#step(name, { kind: 'bucketUp', bucket, isEphemeral: false });
  }

  hasAccepted(name: string): boolean {
    return this.states.get(name)?.hard.vote.accepted != null;
  }

  destroyedIn(epoch: number): string[] | undefined {
    return this.decided.get(epoch)?.destroyed.map(({ bucket }) => bucket);
  }

  runToEpoch(epoch: number): void {
    this.runUntil(() => [...this.states.values()].every(({ hard }) => hard.config?.epoch === epoch));
  }

  runUntil(isDone: () => boolean): void {
    while (!isDone()) {
      assert.ok(this.#nowMs < 600_000, 'no progress');
      if (this.#inFlight.length > 0 && this.#random.chance(0.9)) this.#deliver();
      else this.#tick();
    }
  }

  #tick(): void {
    this.#nowMs += 100;
    for (const name of this.states.keys()) this.#step(name, { kind: 'tick' });
  }

  #deliver(): void {
    const { from, to } = this.#random.pick(this.#inFlight);
    const oldest = this.#inFlight.findIndex((one) => one.from === from && one.to === to);
    const [envelope] = this.#inFlight.splice(oldest, 1) as [Envelope];
    if (!this.drops(envelope)) this.#step(to, { kind: 'message', from, message: envelope.message });
  }

  #step(name: string, input: Input): void {
    const state = this.states.get(name);
    if (state === undefined) return;
    const [{ hard }, context] = [state, this.#context()];
    step(state, input, context);
    for (const effect of context.effects) {
      if (effect.kind === 'send') this.#inFlight.push({ from: name, ...effect });
      else if (effect.kind === 'answer') this.answers.push(effect.answer);
    }
    if (state.hard === hard) return;
    const { config } = state.hard;
    if (config !== null) {
      assert.deepEqual(config, this.decided.get(config.epoch) ?? config);
      this.decided.set(config.epoch, config);
    }
    this.#step(name, { kind: 'tick' });
  }

  #context(): Context {
    const random = (): number => this.#random.unit();
    // No save fails here, so the saved state is never read.
    const saved = createHardState('', '', 'disk');
    return {
      nowMs: this.#nowMs,
      systemMs: this.#nowMs,
      saved,
      report: null,
      tables: [],
      effects: [],
      random,
      newId: () => String(random()),
    };
  }
}

function connected(random: Random = new Random(1)): Machines {
  const machines = new Machines(random, configOf(3, 1, 2, 3));
  machines.runUntil(() => [...machines.states.values()].every(({ nodes }) => nodes.length === 3));
  return machines;
}

const losesVotes =
  (random: Random) =>
  ({ message }: Envelope): boolean =>
    message.kind !== 'status' && random.chance(0.2);

/** n1 and n2 have accepted the destruction of `a`, so it is chosen. n1 is killed before any node knows that. */
function afterDeadProposer(): Machines {
  const machines = connected();
  machines.drops = ({ to, message }) => to === 'n3' && message.kind === 'vote';
  machines.destroy('n1', 'a');
  machines.runUntil(() => machines.hasAccepted('n2'));
  machines.kill('n1');
  machines.drops = () => false;
  assert.ok(!machines.decided.has(2) && !machines.hasAccepted('n3'));
  return machines;
}

test('two proposers with lost messages decide one configuration per epoch, and each step is taken once', () => {
  for (let seed = 0; seed < times(1200); seed++) {
    const random = new Random(seed);
    const machines = connected(random);
    machines.drops = losesVotes(random);
    machines.destroy('n1', 'a');
    machines.destroy('n2', 'b');
    machines.runUntil(() => [...machines.states.values()].every(({ requests }) => requests.length === 0));
    assert.deepEqual(
      [machines.destroyedIn(3)?.sort(), machines.destroyedIn(4)],
      [['a', 'b'], undefined],
      `seed ${seed}`,
    );
  }
});

test('initial members that all propose a bootstrap, with lost messages, agree on one cluster', () => {
  for (let seed = 0; seed < times(600); seed++) {
    const random = new Random(seed);
    const machines = new Machines(random, null);
    machines.drops = losesVotes(random);
    machines.runToEpoch(1);
  }
});

test('a member finishes the step of a dead proposer', () => {
  const machines = afterDeadProposer();
  machines.runToEpoch(2);
  assert.deepEqual(machines.destroyedIn(2), ['a']);
});

test('a new proposer finishes the step of a dead proposer before its own, even if the acceptor has restarted', () => {
  const machines = afterDeadProposer();
  machines.start(machines.kill('n2'));
  machines.destroy('n3', 'b');
  machines.runToEpoch(3);
  assert.deepEqual([machines.destroyedIn(2), machines.destroyedIn(3)], [['a'], ['a', 'b']]);
});

test('a destroy that races with a start of the bucket is refused only if the keys stay', () => {
  const early = connected();
  early.destroy('n1', 'a');
  early.runUntil(() => early.states.get('n1')?.round != null);
  for (const name of ['n2', 'n3']) early.startBucket(name, 'a');
  early.runUntil(() => early.answers.length > 0 && early.states.get('n1')?.round === null);
  assert.deepEqual([early.answers[0]?.code, early.hasAccepted('n1')], ['bucket_runs', false]);

  const late = connected();
  late.destroy('n1', 'a');
  late.runUntil(() => late.hasAccepted('n1'));
  for (const name of ['n2', 'n3']) late.startBucket(name, 'a');
  late.runToEpoch(2);
  late.runUntil(() => late.answers.length > 0);
  assert.deepEqual([late.answers, late.destroyedIn(2)], [[null], ['a']]);
});
