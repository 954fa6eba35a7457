/** Tests the pure step functions of the distribution handshake. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { joinBytes } from '../../../runtime/dist/byte-fields.ts';
import { asOwnChallenge, boundDigest, challengeDigest } from '../../../runtime/dist/digest.ts';
import {
  decideAcceptor,
  startAcceptor,
  startDialler,
  stepAcceptor,
  stepDialler,
} from '../../../runtime/dist/handshake.ts';
import type { AcceptorState, DiallerState, HandshakeEffect, HandshakeLocal } from '../../../runtime/dist/handshake.ts';
import {
  encodeAck,
  encodeChallenge,
  encodeName,
  encodeReply,
  encodeStatus,
  helloOf,
  NONCE_BYTES,
  parseChallenge,
  parseName,
  parseReply,
  sameDigest,
} from '../../../runtime/dist/handshake-messages.ts';

const FLAG_A = 1n;
const FLAG_B = 2n;
const MANDATORY = 4n;
const HELLO = joinBytes(helloOf(5000), new Uint8Array(NONCE_BYTES));

function local(name: string, cookie = 'secret', flags = FLAG_A | FLAG_B | MANDATORY): HandshakeLocal {
  return {
    name,
    creation: 7,
    flags,
    hello: new Uint8Array([1, 2, 3]),
    cookieOf: () => cookie,
    isReserved: () => false,
    missingFlags: (others) => ((others & MANDATORY) === 0n ? ['MANDATORY'] : []),
  };
}

const a = local('a@h');
const b = local('b@h');

function sent(effects: readonly HandshakeEffect[]): readonly Uint8Array[] {
  return effects.flatMap((effect) => (effect.kind === 'send' ? [effect.body] : []));
}

function failureOf(effects: readonly HandshakeEffect[]): string | undefined {
  return effects.map((effect) => (effect.kind === 'failed' ? effect.failure.code : undefined)).find(Boolean);
}

/** Runs a complete handshake and returns the effects of both sides. */
function run(dialler: HandshakeLocal, acceptor: HandshakeLocal, verdict: 'ok' | 'ok_simultaneous' | 'alive') {
  let dialerState: DiallerState = { phase: 'status' };
  let acceptorState: AcceptorState = startAcceptor().state;
  const start = startDialler(dialler);
  const effects = { dialler: [...start.effects], acceptor: [] as HandshakeEffect[] };
  const toAcceptor = [...sent(start.effects)];
  const toDialler: Uint8Array[] = [];
  while (toAcceptor.length + toDialler.length > 0) {
    const inbound = toAcceptor.shift();
    if (inbound !== undefined) {
      let step = stepAcceptor(acceptorState, inbound, acceptor, 22);
      effects.acceptor.push(...step.effects);
      if (step.effects.some((effect) => effect.kind === 'claimed')) {
        step = decideAcceptor(step.state, verdict, acceptor, 22);
        effects.acceptor.push(...step.effects);
      }
      acceptorState = step.state;
      toDialler.push(...sent(step.effects));
      continue;
    }
    const step = stepDialler(dialerState, toDialler.shift() as Uint8Array, dialler, acceptor.name, 11);
    dialerState = step.state;
    effects.dialler.push(...step.effects);
    toAcceptor.push(...sent(step.effects));
  }
  return effects;
}

test('the digest is the MD5 of the cookie and the decimal challenge', () => {
  // The expected value is md5("cookie123").
  assert.equal(Buffer.from(challengeDigest('cookie', 123)).toString('hex'), '538d8614340a769da7ef34a8d2e0938a');
});

test('digests are equal only if their lengths and all of their bytes match', () => {
  const digest = challengeDigest('x', 1);
  const other = digest.slice();
  assert.equal(sameDigest(digest, other), true);
  other[15] = (other[15] as number) ^ 1;
  assert.equal(sameDigest(digest, other), false);
  assert.equal(sameDigest(digest, digest.subarray(0, 15)), false);
  assert.equal(sameDigest(digest.subarray(0, 15), digest), false);
});

for (const verdict of ['ok', 'ok_simultaneous', 'alive'] as const) {
  test(`two nodes with the same cookie authenticate each other after the status ${verdict}`, () => {
    const effects = run(quorateLocal('a@h'), { ...quorateLocal('b@h'), flags: FLAG_B | MANDATORY | 8n }, verdict);
    const proved = (side: readonly HandshakeEffect[]) => side.flatMap((e) => (e.kind === 'proved' ? [e.peer] : []));
    assert.deepEqual(proved(effects.dialler), [{ name: 'b@h', creation: 7, flags: FLAG_B | MANDATORY, hello: HELLO }]);
    assert.equal(proved(effects.acceptor)[0]?.name, 'a@h');
    assert.equal(proved(effects.acceptor)[0]?.flags, FLAG_B | MANDATORY);
  });
}

test('with different cookies the acceptor fails and neither side is authenticated', () => {
  const effects = run(quorateLocal('a@h', 'wrong'), quorateLocal('b@h'), 'ok');
  assert.equal(failureOf(effects.acceptor), 'bad_cookie');
  assert.equal(effects.acceptor.filter((effect) => effect.kind === 'proved').length, 0);
  assert.equal(effects.dialler.filter((effect) => effect.kind === 'proved').length, 0);
});

test('a dialer rejects an acceptor that does not prove the cookie', () => {
  const step = stepDialler(
    { phase: 'ack', peer: b, digest: challengeDigest('secret', 11) },
    encodeAck(challengeDigest('wrong', 11)),
    a,
    'b@h',
    11,
  );
  assert.equal(failureOf(step.effects), 'bad_cookie');
});

test('a dialer without a mandatory flag gets not_allowed', () => {
  const step = stepAcceptor({ phase: 'name' }, encodeName(local('a@h', 'secret', FLAG_A)), b, 22);
  assert.deepEqual(sent(step.effects), [encodeStatus('not_allowed')]);
  assert.equal(failureOf(step.effects), 'missing_flags');
});

test('a dialer rejects an acceptor without a mandatory flag', () => {
  const challenge = encodeChallenge({ ...local('b@h', 'secret', FLAG_A), challenge: 22 });
  assert.equal(failureOf(stepDialler({ phase: 'challenge' }, challenge, a, 'b@h', 11).effects), 'missing_flags');
});

test('a node that requests a dynamic name gets not_allowed', () => {
  const step = stepAcceptor({ phase: 'name' }, encodeName({ ...local('h'), flags: (1n << 33n) | MANDATORY }), b, 22);
  assert.deepEqual(sent(step.effects), [encodeStatus('not_allowed')]);
});

test('invalid node names are rejected without a reply', () => {
  for (const name of ['noat', '@x', 'x@', 'a@b@c', 'a b@h', '\u00e4@h', '']) {
    const step = stepAcceptor({ phase: 'name' }, encodeName(local(name)), b, 22);
    assert.equal(failureOf(step.effects), 'bad_name', name);
    assert.deepEqual(sent(step.effects), [], name);
  }
});

test('a dialer rejects an acceptor with a name other than the one that it dialed', () => {
  const challenge = encodeChallenge({ ...local('c@h'), challenge: 22 });
  assert.equal(failureOf(stepDialler({ phase: 'challenge' }, challenge, a, 'b@h', 11).effects), 'bad_name');
});

test('the status nok makes the dialer wait instead of fail', () => {
  const step = stepDialler({ phase: 'status' }, encodeStatus('nok'), a, 'b@h', 11);
  assert.deepEqual(step.effects, [{ kind: 'yield' }]);
});

test('a dialer answers the status alive with true, and an acceptor abandons the handshake on false', () => {
  const step = stepDialler({ phase: 'status' }, encodeStatus('alive'), a, 'b@h', 11);
  assert.deepEqual(sent(step.effects), [encodeStatus('true')]);
  const waiting = { phase: 'stillAlive', claim: a } as const;
  assert.deepEqual(stepAcceptor(waiting, encodeStatus('false'), b, 22).effects, [{ kind: 'outdone' }]);
});

test('a dialer fails on the status not_allowed and on an unsupported status', () => {
  const named = new Uint8Array([0x73, ...Buffer.from('named:\0\x03a@h')]);
  assert.equal(failureOf(stepDialler({ phase: 'status' }, named, a, 'b@h', 1).effects), 'bad_handshake');
  const refused = stepDialler({ phase: 'status' }, encodeStatus('not_allowed'), a, 'b@h', 1);
  assert.equal(failureOf(refused.effects), 'refused_by_peer');
});

test('the hello consists of the bytes after the name, and is empty if there are none', () => {
  assert.deepEqual(parseName(encodeName(a))?.hello, new Uint8Array([1, 2, 3]));
  const plain = encodeChallenge({ ...a, hello: new Uint8Array(0), challenge: 5 });
  assert.deepEqual(parseChallenge(plain)?.hello, new Uint8Array(0));
  assert.equal(parseChallenge(plain)?.challenge, 5);
});

test('an unexpected, truncated or legacy message fails the handshake', () => {
  const messages = [
    new Uint8Array(0),
    new Uint8Array([0x6e, 0, 5, 0, 0, 0, 0]),
    encodeReply(1, new Uint8Array(16)).subarray(0, 20),
    encodeAck(new Uint8Array(15)),
    encodeName(a).subarray(0, 16),
  ];
  for (const message of messages) {
    for (const phase of ['status', 'challenge', 'done'] as const) {
      const step = stepDialler({ phase }, message, a, 'b@h', 11);
      assert.ok(failureOf(step.effects), `dialler in ${phase}`);
      assert.equal(step.state.phase, 'done');
    }
    for (const state of [{ phase: 'name' }, { phase: 'reply', claim: a }, { phase: 'done' }] as const) {
      assert.ok(failureOf(stepAcceptor(state, message, b, 22).effects), `acceptor in ${state.phase}`);
    }
  }
});

/** Like `local`, but with the hello of a quorate node. */
function quorateLocal(name: string, cookie = 'secret'): HandshakeLocal {
  return { ...local(name, cookie), hello: HELLO };
}

test('the proof between quorate nodes is bound to their names, challenges and roles', () => {
  const effects = run(quorateLocal('a@h'), quorateLocal('b@h'), 'ok');
  assert.equal(effects.dialler.at(-1)?.kind, 'proved');
  const [, reply = new Uint8Array(0)] = sent(effects.dialler);
  const hellos = { diallerHello: HELLO, acceptorHello: HELLO };
  const exchange = { dialler: 'a@h', acceptor: 'b@h', diallerChallenge: 11, acceptorChallenge: 22, ...hellos };
  const digest = boundDigest('secret', 'dialler', exchange);
  assert.deepEqual(parseReply(reply)?.digest, digest);
  const others = [
    boundDigest('other', 'dialler', exchange),
    boundDigest('secret', 'acceptor', exchange),
    boundDigest('secret', 'dialler', { ...exchange, dialler: 'c@h' }),
    boundDigest('secret', 'dialler', { ...exchange, acceptor: 'c@h' }),
    boundDigest('secret', 'dialler', { ...exchange, diallerChallenge: 12 }),
    boundDigest('secret', 'dialler', { ...exchange, acceptorChallenge: 23 }),
    challengeDigest('secret', 22),
  ];
  for (const other of others) {
    assert.notDeepEqual(other, digest);
    const step = stepAcceptor(
      { phase: 'reply', claim: quorateLocal('a@h') },
      encodeReply(11, other),
      quorateLocal('b@h'),
      22,
    );
    assert.equal(failureOf(step.effects), 'bad_cookie');
  }
});

test('a reserved name without a quorate hello is rejected before any proof is sent', () => {
  const reserving = { ...quorateLocal('b@h'), isReserved: (name: string) => name === 'a@h' };
  const claimed = stepAcceptor({ phase: 'name' }, encodeName(a), reserving, 22);
  assert.equal(failureOf(claimed.effects), 'reserved_name');
  assert.deepEqual(sent(claimed.effects), [encodeStatus('not_allowed')]);
  const dialled = stepDialler({ phase: 'challenge' }, encodeChallenge({ ...a, challenge: 5 }), reserving, 'a@h', 11);
  assert.equal(failureOf(dialled.effects), 'reserved_name');
  assert.deepEqual(sent(dialled.effects), []);
  assert.equal(
    failureOf(stepAcceptor({ phase: 'name' }, encodeName(quorateLocal('a@h')), reserving, 22).effects),
    undefined,
  );
  assert.equal(failureOf(stepAcceptor({ phase: 'name' }, encodeName(local('c@h')), reserving, 22).effects), undefined);
});

test('a dialer sends no OTP digest for a challenge that a quorate node may have issued', () => {
  const effectsOf = (challenge: number, hello: Uint8Array): unknown =>
    stepDialler({ phase: 'challenge' }, encodeChallenge({ ...a, hello, challenge }), b, 'a@h', 11).effects.map(
      ({ kind }) => kind,
    );
  assert.deepEqual(effectsOf(asOwnChallenge(5), new Uint8Array(0)), ['failed']);
  assert.deepEqual(effectsOf(5, new Uint8Array(0)), ['send']);
  assert.deepEqual(effectsOf(asOwnChallenge(5), HELLO), ['send']);
});

for (const side of ['dialler', 'acceptor'] as const) {
  test(`the ${side} rejects an OTP digest for a name that was reserved during the handshake`, () => {
    const reserving = { ...b, isReserved: () => true };
    const digest = challengeDigest('secret', asOwnChallenge(22));
    const { effects } =
      side === 'dialler'
        ? stepDialler({ phase: 'ack', peer: a, digest }, encodeAck(digest), reserving, 'a@h', 22)
        : stepAcceptor({ phase: 'reply', claim: a }, encodeReply(11, digest), reserving, 22);
    assert.equal(failureOf(effects), 'reserved_name');
    assert.deepEqual(sent(effects), []);
  });
}
