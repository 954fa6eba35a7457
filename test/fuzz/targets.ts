/**
 * The fuzz targets and their invariants:
 *
 * - The only permitted error is a `WireError` whose offset lies within the input.
 * - An accepted term can be encoded again, and always to the same bytes.
 * - No input from a peer causes an exception inside the node.
 */
import assert from 'node:assert/strict';
import { AtomBudget } from '../../runtime/codec/atom-budget.ts';
import { readRemoteSignal } from '../../runtime/codec/control.ts';
import { FrameParser } from '../../runtime/codec/frame.ts';
import { TermReader } from '../../runtime/codec/term-reader.ts';
import { TermWriter } from '../../runtime/codec/term-writer.ts';
import { decodeTerm, encodeTerm } from '../../runtime/codec/terms.ts';
import {
  parseEpmdRequest,
  parseNamesAnswer,
  parsePortAnswer,
  parseRegisterAnswer,
} from '../../runtime/dist/epmd-messages.ts';
import {
  decideAcceptor,
  startAcceptor,
  startDialler,
  stepAcceptor,
  stepDialler,
  type HandshakeLocal,
} from '../../runtime/dist/handshake.ts';
import { Inbox } from '../../runtime/dist/inbox.ts';
import { WireError } from '../../runtime/errors.ts';
import { dispatchForeign } from '../../runtime/process/dispatch.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom } from '../../runtime/term/atom.ts';
import { copyTerm } from '../../runtime/term/copy.ts';
import { createTestScheduler } from '../kit/scheduler.ts';
import type { Random } from '../../kv/tools/testing/random.ts';
import { createFeeds, createLists, createPages } from './reply-targets.ts';
import { PEER, type Corpus } from './corpus.ts';
import { mutate } from './mutate.ts';

export interface Target {
  readonly name: string;
  /** The relative share of inputs that go to this target. */
  readonly weight: number;
  make(random: Random, corpus: Corpus): Uint8Array;
  /** Returns whether the input was accepted. Throws if an invariant is violated. */
  run(input: Uint8Array, random: Random): boolean;
}

const NOTHING = new Uint8Array();
const ATOMS_MAX = 5_000;
const BYTES_MAX = 1_000_000;
/** The frames target replaces its node after this many inputs. */
const INPUTS_PER_NODE = 2_000;

/** Returns false if `run` throws a `WireError` with an offset inside the input. Any other error is a failure. */
function acceptsOrRefuses(length: number, run: () => void): boolean {
  try {
    run();
    return true;
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    assert.ok(error.offset >= 0 && error.offset <= length, `offset ${error.offset} of ${length}`);
    return false;
  }
}

const terms: Target = {
  name: 'terms',
  weight: 5,
  make: (random, { terms: all }) => mutate(random, random.pick(all), all),
  run(input) {
    let term: unknown;
    const options = { keepFloats: true, atoms: new AtomBudget(ATOMS_MAX) };
    const isTerm = acceptsOrRefuses(
      input.length,
      () => (term = new TermReader(input, 0, input.length, options).term()),
    );
    if (!isTerm) return false;
    const once = encodeTerm(term);
    assert.deepEqual(encodeTerm(decodeTerm(once, { keepFloats: true })), once);
    // Decode the term as another thread of the node would.
    assert.deepEqual(encodeTerm(decodeTerm(once, { keepFloats: true, isOwnNode: true })), once);
    // Copy the term, as exit reasons and crash reports do.
    decodeTerm(encodeTerm(copyTerm(term)));
    return true;
  },
};

interface FuzzedNode {
  readonly scheduler: Scheduler;
  readonly inbox: Inbox;
}

function startFuzzedNode(): FuzzedNode {
  const scheduler = createTestScheduler();
  const process = async (self: Self): Promise<void> => {
    self.trapExit(true);
    await self.receive(() => false);
  };
  for (let i = 0; i < 4; i++) scheduler.spawn(process, i === 0 ? { name: 'sink' } : {});
  const atoms = new AtomBudget(ATOMS_MAX);
  const inbox = new Inbox({ node: nameAtom(PEER), fragments: true, bytesMax: BYTES_MAX, atoms }, (pending, payload) => {
    const options = { atoms, pid: scheduler.canonical.bind(scheduler) };
    const reader = new TermReader(payload ?? NOTHING, 0, undefined, options);
    dispatchForeign(scheduler, readRemoteSignal(pending, reader), nameAtom(PEER));
  });
  return { scheduler, inbox };
}

function createFrames(): Target {
  let node: FuzzedNode | null = null;
  let inputsLeft = 0;
  return {
    name: 'frames into a node',
    weight: 5,
    make: (random, { frames }) =>
      random.chance(0.02) ? random.pick(frames) : mutate(random, random.pick(frames), frames),
    run(input) {
      if (node === null || inputsLeft === 0) {
        node?.scheduler.stop('replaced by a new node');
        node = startFuzzedNode();
        inputsLeft = INPUTS_PER_NODE;
      }
      inputsLeft -= 1;
      const { inbox } = node;
      return acceptsOrRefuses(BYTES_MAX + input.length, () => inbox.take(input));
    },
  };
}

const streams: Target = {
  name: 'streams',
  weight: 1,
  make(random, { frames }) {
    const whole = Array.from({ length: 1 + random.below(4) }, () => withLength(random.pick(frames)));
    const stream = Buffer.concat(whole);
    return random.chance(0.3) ? stream : mutate(random, stream, frames);
  },
  run(input, random) {
    const cut = parseStream(input, () => 1 + random.below(random.chance(0.5) ? 8 : 2_000));
    const once = parseStream(input, () => input.length);
    assert.deepEqual(cut, once, 'the frames depend on how the stream was split');
    return once !== null;
  },
};

/** Parses a stream in chunks whose sizes come from `size`. Returns the frames, or null if a frame is rejected. */
function parseStream(input: Uint8Array, size: () => number): Uint8Array[] | null {
  const parser = new FrameParser({ lengthBytes: 4, frameBytesMax: 50_000 });
  const frames: Uint8Array[] = [];
  const isStream = acceptsOrRefuses(input.length, () => {
    for (let at = 0; at < input.length;) {
      const end = Math.min(input.length, at + Math.max(1, size()));
      parser.push(input.subarray(at, end));
      at = end;
      for (let frame = parser.next(); frame !== null; frame = parser.next()) frames.push(Buffer.from(frame));
      assert.ok(parser.bufferedBytes <= at);
    }
  });
  return isStream ? frames : null;
}

function withLength(body: Uint8Array): Uint8Array {
  const writer = new TermWriter();
  writer.u32(body.length);
  writer.bytes(body);
  return writer.copy();
}

const local: HandshakeLocal = {
  name: 'test@nohost',
  creation: 7,
  flags: 0xd07df7fbdn,
  hello: new Uint8Array(0),
  cookieOf: () => 'fuzz',
  isReserved: () => false,
  missingFlags: () => [],
};

const handshakes: Target = {
  name: 'handshakes',
  weight: 1,
  make: (random, corpus) => mutate(random, random.pick(corpus.handshakes), corpus.handshakes),
  run(input, random) {
    const accepted = stepAcceptor(startAcceptor().state, input, local, 5);
    const verdict = random.pick(['ok', 'alive', 'not_allowed', 'ok_simultaneous'] as const);
    if (accepted.state.phase === 'verdict') {
      stepAcceptor(decideAcceptor(accepted.state, verdict, local, 5).state, input, local, 5);
    }
    const dialled = stepDialler(startDialler(local).state, input, local, PEER, 5);
    const effects = [...accepted.effects, ...dialled.effects];
    assert.ok(
      effects.every(({ kind }) => kind !== 'proved'),
      'a mutated message must not authenticate the peer',
    );
    return (
      accepted.effects.every(({ kind }) => kind !== 'failed') || dialled.effects.every(({ kind }) => kind !== 'failed')
    );
  },
};

const epmd: Target = {
  name: 'epmd',
  weight: 1,
  make: (random, corpus) => mutate(random, random.pick(corpus.epmd), corpus.epmd),
  run(input) {
    const request = parseEpmdRequest(input);
    parsePortAnswer(input);
    parseRegisterAnswer(input);
    for (const { port } of parseNamesAnswer(input)) assert.ok(Number.isInteger(port));
    return request !== null;
  },
};

export function createTargets(): readonly Target[] {
  return [terms, createFrames(), streams, handshakes, epmd, createLists(), createFeeds(), createPages()];
}
