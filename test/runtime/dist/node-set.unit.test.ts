/** Tests the pure state machine that keeps at most one connection to each peer. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  INBOUND_WAIT_MS,
  YIELD_TIMEOUT_MS,
  createNodeSet,
  nextSocketId,
  stepNodeSet,
} from '../../../runtime/dist/node-set.ts';
import type { NodeSet, NodeSetEffect } from '../../../runtime/dist/node-set.ts';

const SELF = 'm@h';
/** A name greater than `SELF`. The greater name wins a simultaneous connect. */
const GREATER = 'z@h';
const SMALLER = 'a@h';

function kinds(effects: readonly NodeSetEffect[]): readonly string[] {
  return effects.map((effect) => (effect.kind === 'verdict' ? effect.verdict : effect.kind));
}

/** Starts a dial and returns its socket. With `spoke`, the dial has already sent its name message. */
function startDial(set: NodeSet, node: string, spoke = true): number {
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

test('a node is dialed once, however often a connection is requested', () => {
  const set = createNodeSet(SELF);
  startDial(set, GREATER);
  assert.deepEqual(stepNodeSet(set, { kind: 'wanted', node: GREATER }), []);
});

test('an authenticated dial reports up, reports down once when it ends, and leaves no state', () => {
  const set = createNodeSet(SELF);
  const socket = startDial(set, GREATER);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'proved', node: GREATER, socket })), ['up']);
  const ended = { kind: 'ended', node: GREATER, socket, reason: 'closed' } as const;
  assert.deepEqual(kinds(stepNodeSet(set, ended)), ['down']);
  assert.deepEqual(stepNodeSet(set, ended), []);
  assert.equal(set.nodes.size, 0);
});

test('a failed dial reports the node as unreachable once', () => {
  const set = createNodeSet(SELF);
  const socket = startDial(set, GREATER);
  const ended = { kind: 'ended', node: GREATER, socket, reason: 'refused' } as const;
  assert.deepEqual(stepNodeSet(set, ended), [{ kind: 'unreachable', node: GREATER, reason: 'refused' }]);
  assert.deepEqual(stepNodeSet(set, ended), []);
  assert.equal(set.nodes.size, 0);
});

test('in a simultaneous connect a greater name gets ok_simultaneous, and the first authenticated socket wins', () => {
  for (const first of ['claimed', 'dialled']) {
    const set = createNodeSet(SELF);
    const dialled = startDial(set, GREATER);
    const { socket, effects } = claim(set, GREATER);
    assert.deepEqual(kinds(effects), ['ok_simultaneous']);
    const proved = stepNodeSet(set, { kind: 'proved', node: GREATER, socket: first === 'claimed' ? socket : dialled });
    assert.deepEqual(kinds(proved), first === 'claimed' ? ['drop', 'up'] : ['up']);
  }
});

test('in a simultaneous connect a smaller name waits at most a second for the local dial', () => {
  const set = createNodeSet(SELF);
  const dialled = startDial(set, SMALLER);
  const { socket, effects } = claim(set, SMALLER);
  assert.deepEqual(kinds(effects), ['timer']);
  const { delayMs, token } = effects[0] as { delayMs: number; token: number };
  assert.equal(delayMs, INBOUND_WAIT_MS);
  assert.deepEqual(stepNodeSet(set, { kind: 'timer', node: SMALLER, token }), [
    { kind: 'verdict', socket, verdict: 'ok' },
  ]);
  const proved = stepNodeSet(set, { kind: 'proved', node: SMALLER, socket });
  assert.deepEqual(proved[0], { kind: 'drop', socket: dialled });
  assert.deepEqual(kinds(proved), ['drop', 'up']);
});

test('an incoming handshake that waited for the local dial gets a status that reflects its outcome', () => {
  for (const end of ['proved', 'ended'] as const) {
    const set = createNodeSet(SELF);
    const dialled = startDial(set, SMALLER);
    claim(set, SMALLER);
    const effects = stepNodeSet(set, { kind: end, node: SMALLER, socket: dialled, reason: 'closed' });
    assert.deepEqual(kinds(effects), end === 'proved' ? ['up', 'alive'] : ['ok', 'timer']);
  }
});

test('the local dial yields only once, however many incoming handshakes claim the name', () => {
  const set = createNodeSet(SELF);
  startDial(set, GREATER, false);
  const first = claim(set, GREATER).effects;
  assert.deepEqual(kinds(first), ['drop', 'timer', 'ok']);
  const { token } = first[1] as { token: number };
  const dial = stepNodeSet(set, { kind: 'timer', node: GREATER, token });
  assert.deepEqual(kinds(dial), ['dial']);
  for (let i = 0; i < 5; i++) assert.deepEqual(kinds(claim(set, GREATER).effects), ['ok_simultaneous']);
  const proved = stepNodeSet(set, { kind: 'proved', node: GREATER, socket: (dial[0] as { socket: number }).socket });
  assert.deepEqual(kinds(proved), ['up']);
});

test('a dial that has not sent its name yields without nok', () => {
  const set = createNodeSet(SELF);
  const dialled = startDial(set, SMALLER, false);
  const { effects } = claim(set, SMALLER);
  assert.deepEqual(effects[0], { kind: 'drop', socket: dialled });
  assert.equal(kinds(effects).at(-1), 'ok');
});

test('after nok the node waits for the peer and accepts its connection', () => {
  const set = createNodeSet(SELF);
  const dialled = startDial(set, GREATER);
  const waiting = stepNodeSet(set, { kind: 'yielded', node: GREATER, socket: dialled });
  assert.deepEqual(kinds(waiting), ['drop', 'timer']);
  assert.equal((waiting[1] as { delayMs: number }).delayMs, YIELD_TIMEOUT_MS);
  const { socket, effects } = claim(set, GREATER);
  assert.deepEqual(kinds(effects), ['ok']);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'proved', node: GREATER, socket })), ['up']);
  const token = (waiting[1] as { token: number }).token;
  assert.deepEqual(stepNodeSet(set, { kind: 'timer', node: GREATER, token }), [], 'the stale timer is ignored');
});

test('an incoming handshake that waited for the local dial continues when that dial gets nok', () => {
  const set = createNodeSet(SELF);
  const socket = startDial(set, SMALLER);
  assert.deepEqual(kinds(claim(set, SMALLER).effects), ['timer']);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'yielded', node: SMALLER, socket })), ['drop', 'ok', 'timer']);
});

test('a peer that sends nok and never connects is unreachable', () => {
  const set = createNodeSet(SELF);
  const dialled = startDial(set, GREATER);
  const [, timer] = stepNodeSet(set, { kind: 'yielded', node: GREATER, socket: dialled });
  const token = (timer as { token: number }).token;
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'timer', node: GREATER, token })), ['unreachable']);
  assert.equal(set.nodes.size, 0);
});

test('unauthenticated handshakes do not extend the wait after nok', () => {
  const set = createNodeSet(SELF);
  const [, timer] = stepNodeSet(set, { kind: 'yielded', node: GREATER, socket: startDial(set, GREATER) });
  const { socket } = claim(set, GREATER);
  const { token } = timer as { token: number };
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'timer', node: GREATER, token })), ['unreachable']);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'proved', node: GREATER, socket })), ['up']);
});

test('a handshake for a connected name gets alive, and the old socket stays open until the proof', () => {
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

test('a handshake for a connected name changes nothing if its cookie is wrong', () => {
  const set = createNodeSet(SELF);
  const old = up(set, GREATER);
  const { socket } = claim(set, GREATER);
  assert.deepEqual(stepNodeSet(set, { kind: 'ended', node: GREATER, socket, reason: 'bad_cookie' }), []);
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'ended', node: GREATER, socket: old, reason: 'closed' })), ['down']);
});

test("a peer with the local node's name gets not_allowed", () => {
  const set = createNodeSet(SELF);
  assert.deepEqual(kinds(claim(set, SELF).effects), ['not_allowed']);
  assert.equal(set.nodes.size, 0);
});

test('a pending incoming handshake postpones the dial by at most a second', () => {
  const set = createNodeSet(SELF);
  claim(set, GREATER);
  const [timer] = stepNodeSet(set, { kind: 'wanted', node: GREATER });
  assert.equal((timer as { delayMs: number }).delayMs, INBOUND_WAIT_MS);
  const token = (timer as { token: number }).token;
  assert.deepEqual(kinds(stepNodeSet(set, { kind: 'timer', node: GREATER, token })), ['dial']);
});

test('a node is dialed when its awaited incoming handshake fails', () => {
  const set = createNodeSet(SELF);
  const { socket } = claim(set, GREATER);
  stepNodeSet(set, { kind: 'wanted', node: GREATER });
  const effects = stepNodeSet(set, { kind: 'ended', node: GREATER, socket, reason: 'bad_cookie' });
  assert.deepEqual(kinds(effects), ['dial']);
});

test('disconnecting reports down once and drops pending handshakes', () => {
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

test('up and down alternate for any sequence of events', () => {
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
  assert.ok(ups > 400, 'the random events establish enough connections');
});
