import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  INBOUND_PATIENCE_MS,
  YIELD_PATIENCE_MS,
  createNodeSet,
  nextSocketId,
  stepNodeSet,
} from '../../../runtime/dist/node-set.ts';
import type { NodeSet, NodeSetEffect } from '../../../runtime/dist/node-set.ts';

const SELF = 'm@h';
/** Greater than ours: its attempts win over ours. */
const GREATER = 'z@h';
const SMALLER = 'a@h';

function kinds(effects: readonly NodeSetEffect[]): readonly string[] {
  return effects.map((effect) => (effect.kind === 'verdict' ? effect.verdict : effect.kind));
}

/** Dials and has spoken; gives the socket. */
function dialling(set: NodeSet, node: string, spoke = true): number {
  const [effect] = stepNodeSet(set, { kind: 'wanted', node });
  assert.equal(effect?.kind, 'dial');
  const socket = (effect as { socket: number }).socket;
  if (spoke) stepNodeSet(set, { kind: 'spoke', node, socket });
  return socket;
}

function claim(set: NodeSet, node: string): { socket: number; effects: readonly NodeSetEffect[] } {
  const socket = nextSocketId(set);
  return { socket, effects: stepNodeSet(set, { kind: 'claimed', node, socket }) };
}

function up(set: NodeSet, node: string): number {
  const { socket } = claim(set, node);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'proved', node, socket })), ['up']);
  return socket;
}

test('a wanted node is dialled once, however often it is wanted', () => {
  const set = createNodeSet(SELF);
  dialling(set, GREATER);
  assert.deepEqual(stepNodeSet(set, { kind: 'wanted', node: GREATER }), []);
});

test('a proved dial is up, its end is down once, and nothing is kept', () => {
  const set = createNodeSet(SELF);
  const socket = dialling(set, GREATER);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'proved', node: GREATER, socket })), ['up']);
  const ended = { kind: 'ended', node: GREATER, socket, reason: 'closed' } as const;
  assert.deepEqual(kinds(stepNodeSet(set, ended)), ['down']);
  assert.deepEqual(stepNodeSet(set, ended), []);
  assert.equal(set.nodes.size, 0);
});

test('a dial that fails makes the node unreachable, once', () => {
  const set = createNodeSet(SELF);
  const socket = dialling(set, GREATER);
  const ended = { kind: 'ended', node: GREATER, socket, reason: 'refused' } as const;
  assert.deepEqual(stepNodeSet(set, ended), [{ kind: 'unreachable', node: GREATER, reason: 'refused' }]);
  assert.deepEqual(stepNodeSet(set, ended), []);
  assert.equal(set.nodes.size, 0);
});

test('when both dial, a greater name is told ok_simultaneous, and the first to prove itself ends the other attempt', () => {
  for (const first of ['claimed', 'dialled']) {
    const set = createNodeSet(SELF);
    const dialled = dialling(set, GREATER);
    const { socket, effects } = claim(set, GREATER);
    assert.deepEqual(kinds(effects), ['ok_simultaneous']);
    const proved = stepNodeSet(set, { kind: 'proved', node: GREATER, socket: first === 'claimed' ? socket : dialled });
    assert.deepEqual(kinds(proved), first === 'claimed' ? ['drop', 'up'] : ['up']);
  }
});

test('when both dial, a smaller name waits for our attempt, a second at most', () => {
  const set = createNodeSet(SELF);
  const dialled = dialling(set, SMALLER);
  const { socket, effects } = claim(set, SMALLER);
  assert.deepEqual(kinds(effects), ['timer']);
  const { delayMs, token } = effects[0] as { delayMs: number; token: number };
  assert.equal(delayMs, INBOUND_PATIENCE_MS);
  assert.deepEqual(stepNodeSet(set, { kind: 'timer', node: SMALLER, token }), [
    { kind: 'verdict', socket, verdict: 'ok' },
  ]);
  const proved = stepNodeSet(set, { kind: 'proved', node: SMALLER, socket });
  assert.deepEqual(proved[0], { kind: 'drop', socket: dialled });
  assert.deepEqual(kinds(proved), ['drop', 'up']);
});

test('a claim that waited for our attempt hears how it ended', () => {
  for (const end of ['proved', 'ended'] as const) {
    const set = createNodeSet(SELF);
    const dialled = dialling(set, SMALLER);
    claim(set, SMALLER);
    const effects = stepNodeSet(set, { kind: end, node: SMALLER, socket: dialled, reason: 'closed' });
    assert.deepEqual(kinds(effects), end === 'proved' ? ['up', 'alive'] : ['ok', 'timer']);
  }
});

test('our attempt gives way only once, however many claim the name', () => {
  const set = createNodeSet(SELF);
  dialling(set, GREATER, false);
  const first = claim(set, GREATER).effects;
  assert.deepEqual(kinds(first), ['drop', 'timer', 'ok']);
  const { token } = first[1] as { token: number };
  const dial = stepNodeSet(set, { kind: 'timer', node: GREATER, token });
  assert.deepEqual(kinds(dial), ['dial']);
  for (let i = 0; i < 5; i++) assert.deepEqual(kinds(claim(set, GREATER).effects), ['ok_simultaneous']);
  const proved = stepNodeSet(set, { kind: 'proved', node: GREATER, socket: (dial[0] as { socket: number }).socket });
  assert.deepEqual(kinds(proved), ['up']);
});

test('an attempt that has not spoken yet gives way without nok', () => {
  const set = createNodeSet(SELF);
  const dialled = dialling(set, SMALLER, false);
  const { effects } = claim(set, SMALLER);
  assert.deepEqual(effects[0], { kind: 'drop', socket: dialled });
  assert.equal(kinds(effects).at(-1), 'ok');
});

test('after nok the other side is waited for, and its connection is taken', () => {
  const set = createNodeSet(SELF);
  const dialled = dialling(set, GREATER);
  const waiting = stepNodeSet(set, { kind: 'yielded', node: GREATER, socket: dialled });
  assert.deepEqual(kinds(waiting), ['drop', 'timer']);
  assert.equal((waiting[1] as { delayMs: number }).delayMs, YIELD_PATIENCE_MS);
  const { socket, effects } = claim(set, GREATER);
  assert.deepEqual(kinds(effects), ['ok']);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'proved', node: GREATER, socket })), ['up']);
  const token = (waiting[1] as { token: number }).token;
  assert.deepEqual(stepNodeSet(set, { kind: 'timer', node: GREATER, token }), [], 'the timer means nothing any more');
});

test('a claim that waited for our own attempt goes on when that is told nok', () => {
  const set = createNodeSet(SELF);
  const socket = dialling(set, SMALLER);
  assert.deepEqual(kinds(claim(set, SMALLER).effects), ['timer']);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'yielded', node: SMALLER, socket })), ['drop', 'ok', 'timer']);
});

test('after nok and nothing more the node is unreachable', () => {
  const set = createNodeSet(SELF);
  const dialled = dialling(set, GREATER);
  const [, timer] = stepNodeSet(set, { kind: 'yielded', node: GREATER, socket: dialled });
  const token = (timer as { token: number }).token;
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'timer', node: GREATER, token })), ['unreachable']);
  assert.equal(set.nodes.size, 0);
});

test('claims without a proof do not lengthen the wait after nok', () => {
  const set = createNodeSet(SELF);
  const [, timer] = stepNodeSet(set, { kind: 'yielded', node: GREATER, socket: dialling(set, GREATER) });
  const { socket } = claim(set, GREATER);
  const { token } = timer as { token: number };
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'timer', node: GREATER, token })), ['unreachable']);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'proved', node: GREATER, socket })), ['up']);
});

test('who claims a connected name is told alive, and the old socket stays until the proof', () => {
  const set = createNodeSet(SELF);
  const old = up(set, GREATER);
  const { socket, effects } = claim(set, GREATER);
  assert.deepEqual(kinds(effects), ['alive']);
  assert.deepEqual(stepNodeSet(set, { kind: 'proved', node: GREATER, socket }), [
    { kind: 'down', node: GREATER, socket: old, reason: 'replaced' },
    { kind: 'drop', socket: old },
    { kind: 'up', node: GREATER, socket },
  ]);
});

test('somebody without the cookie who claims a connected name changes nothing', () => {
  const set = createNodeSet(SELF);
  const old = up(set, GREATER);
  const { socket } = claim(set, GREATER);
  assert.deepEqual(stepNodeSet(set, { kind: 'ended', node: GREATER, socket, reason: 'bad_cookie' }), []);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'ended', node: GREATER, socket: old, reason: 'closed' })), ['down']);
});

test('our own name may not connect', () => {
  const set = createNodeSet(SELF);
  assert.deepEqual(kinds(claim(set, SELF).effects), ['not_allowed']);
  assert.equal(set.nodes.size, 0);
});

test('a node that is connecting to us is not dialled, but waited for only a second', () => {
  const set = createNodeSet(SELF);
  claim(set, GREATER);
  const [timer] = stepNodeSet(set, { kind: 'wanted', node: GREATER });
  assert.equal((timer as { delayMs: number }).delayMs, INBOUND_PATIENCE_MS);
  const token = (timer as { token: number }).token;
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'timer', node: GREATER, token })), ['dial']);
});

test('when the inbound handshake that was waited for fails, the node is dialled', () => {
  const set = createNodeSet(SELF);
  const { socket } = claim(set, GREATER);
  stepNodeSet(set, { kind: 'wanted', node: GREATER });
  const effects = stepNodeSet(set, { kind: 'ended', node: GREATER, socket, reason: 'bad_cookie' });
  assert.deepEqual(kinds(effects), ['dial']);
});

test('disconnecting brings one down, and drops what is under way', () => {
  const set = createNodeSet(SELF);
  const old = up(set, GREATER);
  const { socket } = claim(set, GREATER);
  const effects = stepNodeSet(set, { kind: 'disconnect', node: GREATER, reason: 'disconnected' });
  assert.deepEqual(effects, [
    { kind: 'drop', socket },
    { kind: 'down', node: GREATER, socket: old, reason: 'disconnected' },
    { kind: 'drop', socket: old },
  ]);
  assert.deepEqual(stepNodeSet(set, { kind: 'disconnect', node: GREATER, reason: 'disconnected' }), []);
});

test('whatever comes in whatever order, up and down of a node alternate', () => {
  let seed = 42;
  const random = (below: number): number => {
    seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((seed / 2 ** 32) * below);
  };
  let ups = 0;
  for (let round = 0; round < 400; round++) {
    const set = createNodeSet(SELF);
    const node = round % 2 === 0 ? GREATER : SMALLER;
    const live = new Set<number>();
    const tokens: number[] = [];
    let connected = false;
    const take = (effects: readonly NodeSetEffect[]): void => {
      for (const effect of effects) {
        if (effect.kind === 'dial') live.add(effect.socket);
        if (effect.kind === 'timer') tokens.push(effect.token);
        if (effect.kind === 'drop') live.delete(effect.socket);
        if (effect.kind === 'up') {
          assert.equal(connected, false);
          connected = true;
          ups++;
        }
        if (effect.kind === 'down') {
          assert.equal(connected, true);
          connected = false;
        }
      }
    };
    for (let i = 0; i < 60; i++) {
      const sockets = [...live];
      const socket = sockets[random(sockets.length)] ?? -1;
      switch (random(8)) {
        case 0:
          take(stepNodeSet(set, { kind: 'wanted', node }));
          break;
        case 1: {
          const made = claim(set, node);
          live.add(made.socket);
          take(made.effects);
          break;
        }
        case 2:
          take(stepNodeSet(set, { kind: 'spoke', node, socket }));
          break;
        case 3:
          take(stepNodeSet(set, { kind: 'yielded', node, socket }));
          break;
        case 4:
        case 5:
          take(stepNodeSet(set, { kind: 'proved', node, socket }));
          break;
        case 6:
          live.delete(socket);
          take(stepNodeSet(set, { kind: 'ended', node, socket, reason: 'x' }));
          break;
        default:
          take(stepNodeSet(set, { kind: 'timer', node, token: tokens[random(tokens.length)] ?? -1 }));
      }
    }
    take(stepNodeSet(set, { kind: 'disconnect', node, reason: 'end' }));
    assert.equal(connected, false);
  }
  assert.ok(ups > 400, 'the walk connects often enough to mean something');
});
