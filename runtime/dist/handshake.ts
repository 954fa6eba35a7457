/**
 * Both sides of the handshake as pure state machines: a message in, the next state and what is to be done out. Time,
 * sockets and random numbers are the caller's; any message out of order ends it.
 *
 * The dialler: `status` -> `challenge` -> `ack` -> `done`. The acceptor: `name` -> `verdict` (the caller decides,
 * knowing all connections) -> perhaps `stillAlive` -> `reply` -> `done`. Both prove the cookie, and both check the
 * other's proof before `proved`: only then may anything that exists be changed.
 *
 * Which proof (digest.ts) it is depends on what the peer says to be. A node of our kind shows our hello, and from then
 * on only the bound proof counts, either way. Without the hello it is taken for an Erlang node, with OTP's proof, and
 * an attacker can leave the hello out; so there are three rules:
 * - who uses a name that is reserved for nodes of our kind must show the hello. Such names are dialled again and again,
 *   also when nobody holds them; whoever registers one gets no proof that opens another node. It is asked again
 *   when the proof comes: the name may have been reserved meanwhile;
 * - a challenge that any node of ours may have given out never gets OTP's proof from a dialler;
 * - what is left is an Erlang node that dials somebody else than it thinks: it answers any challenge.
 *
 * After the acceptor took `reply`, and after the dialler took `ack`, the next byte belongs to a frame with a length of
 * four bytes; it may have come in the same segment.
 */
import { flagBit } from '../codec/flags.ts';
import { asOwnChallenge, boundDigest, challengeDigest, opensOurKind, type Exchange } from './digest.ts';
import {
  encodeAck,
  encodeChallenge,
  encodeName,
  encodeReply,
  encodeStatus,
  isOtherVersion,
  isOurKind,
  parseAck,
  parseChallenge,
  parseName,
  parseReply,
  parseStatus,
  sameDigest,
} from './handshake-messages.ts';
import type { HandshakeStatus, NodeClaim } from './handshake-messages.ts';
import type { ConnectionFailure } from '../transport/transport.ts';

/** A node started without a name asks for one with this flag. We give none. */
const NAME_ME = flagBit('NAME_ME');

/** What this node is, and how it knows the cookie. The hello is the same in all steps of one handshake. */
export interface HandshakeLocal extends NodeClaim {
  cookieOf(peer: string): string;
  /** Whether only a node of our kind may use the name, by which it dials us or is dialled. */
  isReserved(peer: string, side: 'dials' | 'isDialled'): boolean;
  /** Names of the flags that a peer must have and has not. */
  missingFlags(flags: bigint): readonly string[];
}

/** The other side, after it proved the cookie. `flags` are those that both have. */
export type HandshakePeer = NodeClaim;

export type HandshakeEffect =
  | { readonly kind: 'send'; readonly body: Uint8Array }
  /** Acceptor only: somebody says to be `claim`; answer with `decideAcceptor`. */
  | { readonly kind: 'claimed'; readonly claim: NodeClaim }
  /** Dialler only: the other side dials us itself; wait for its connection instead. */
  | { readonly kind: 'yield' }
  | { readonly kind: 'proved'; readonly peer: HandshakePeer }
  /** Close, after what is to be sent: another connection between the two takes precedence. Nothing is wrong. */
  | { readonly kind: 'outdone' }
  /** Close, after what is to be sent. */
  | { readonly kind: 'failed'; readonly failure: ConnectionFailure };

export type DiallerState =
  | { readonly phase: 'status' | 'challenge' }
  /** `digest` is the proof that must come. */
  | { readonly phase: 'ack'; readonly peer: HandshakePeer; readonly digest: Uint8Array }
  | { readonly phase: 'done' };

export type AcceptorState =
  | { readonly phase: 'name' | 'done' }
  | { readonly phase: 'verdict' | 'stillAlive' | 'reply'; readonly claim: NodeClaim };

export interface HandshakeStep<State> {
  readonly state: State;
  readonly effects: readonly HandshakeEffect[];
}

const DONE = { phase: 'done' } as const;

/** The dialler speaks first. */
export function startDialler(local: HandshakeLocal): HandshakeStep<DiallerState> {
  return { state: { phase: 'status' }, effects: [{ kind: 'send', body: encodeName(local) }] };
}

/**
 * One message for the dialler.
 *
 * @param dialled the name that was dialled; another one is refused.
 * @param challenge our challenge, unpredictable, the same in every step.
 */
export function stepDialler(
  state: DiallerState,
  body: Uint8Array,
  local: HandshakeLocal,
  dialled: string,
  challenge: number,
): HandshakeStep<DiallerState> {
  switch (state.phase) {
    case 'status':
      return takeStatus(body);
    case 'challenge':
      return takeChallenge(body, local, dialled, challenge);
    case 'ack': {
      const digest = parseAck(body);
      if (digest === null) return failed({ code: 'bad_handshake', expected: 'proof' });
      if (!sameDigest(state.digest, digest)) {
        return failed({ code: 'bad_cookie', rejectedBy: 'us' });
      }
      if (local.isReserved(dialled, 'isDialled') && !isOurKind(state.peer)) return failed({ code: 'reserved_name' });
      return { state: DONE, effects: [{ kind: 'proved', peer: state.peer }] };
    }
    case 'done':
      return failed({ code: 'bad_handshake', expected: 'no message' });
  }
}

export function startAcceptor(): HandshakeStep<AcceptorState> {
  return { state: { phase: 'name' }, effects: [] };
}

/** One message for the acceptor. */
export function stepAcceptor(
  state: AcceptorState,
  body: Uint8Array,
  local: HandshakeLocal,
  challenge: number,
): HandshakeStep<AcceptorState> {
  switch (state.phase) {
    case 'name':
      return takeName(body, local);
    case 'stillAlive':
      if (parseStatus(body) === 'true') return sendChallenge(state.claim, local, challenge, []);
      return { state: DONE, effects: [{ kind: 'outdone' }] };
    case 'reply':
      return takeReply(body, state.claim, local, challenge);
    case 'verdict':
    case 'done':
      return failed({ code: 'bad_handshake', expected: 'no message' });
  }
}

/** The caller's verdict about who asked, as told by `claimed`. */
export function decideAcceptor(
  state: AcceptorState,
  status: Exclude<HandshakeStatus, 'nok'>,
  local: HandshakeLocal,
  challenge: number,
): HandshakeStep<AcceptorState> {
  if (state.phase !== 'verdict') return failed({ code: 'bad_handshake', expected: 'no message' });
  const effects: readonly HandshakeEffect[] = [{ kind: 'send', body: encodeStatus(status) }];
  const { claim } = state;
  switch (status) {
    case 'ok':
    case 'ok_simultaneous':
      return sendChallenge(claim, local, challenge, effects);
    case 'alive':
      return { state: { phase: 'stillAlive', claim }, effects };
    case 'not_allowed':
      return failed({ code: 'not_allowed', cause: 'own_name' }, effects);
  }
}

function takeStatus(body: Uint8Array): HandshakeStep<DiallerState> {
  const status = parseStatus(body);
  switch (status) {
    case 'ok':
    case 'ok_simultaneous':
      return { state: { phase: 'challenge' }, effects: [] };
    case 'alive':
      // It has an old connection to us; we would not dial if ours still were.
      return { state: { phase: 'challenge' }, effects: [{ kind: 'send', body: encodeStatus('true') }] };
    case 'nok':
      return { state: DONE, effects: [{ kind: 'yield' }] };
    case 'not_allowed':
      return failed({ code: 'refused_by_peer' });
    default:
      return failed({ code: 'bad_handshake', expected: 'status' });
  }
}

function takeChallenge(
  body: Uint8Array,
  local: HandshakeLocal,
  dialled: string,
  challenge: number,
): HandshakeStep<DiallerState> {
  const claim = parseChallenge(body);
  if (claim === null) return failed({ code: 'bad_handshake', expected: 'challenge' });
  if (claim.name !== dialled) return failed({ code: 'bad_name', actual: claim.name });
  const missing = local.missingFlags(claim.flags);
  if (missing.length > 0) return failed({ code: 'missing_flags', flags: missing });
  if (isOtherVersion(claim)) return failed({ code: 'other_version' });
  if (local.isReserved(dialled, 'isDialled') && !isOurKind(claim)) return failed({ code: 'reserved_name' });
  if (!isOurKind(claim) && opensOurKind(local.cookieOf(dialled), claim.challenge))
    return failed({ code: 'reflected_challenge' });
  const digests = digestsOf(local, claim, {
    dialler: local.name,
    acceptor: dialled,
    diallerChallenge: challengeFor(claim, challenge),
    acceptorChallenge: claim.challenge,
    diallerHello: local.hello,
    acceptorHello: claim.hello,
  });
  const reply = encodeReply(challengeFor(claim, challenge), digests.dialler);
  return {
    state: { phase: 'ack', peer: agreed(claim, local), digest: digests.acceptor },
    effects: [{ kind: 'send', body: reply }],
  };
}

function takeName(body: Uint8Array, local: HandshakeLocal): HandshakeStep<AcceptorState> {
  const claim = parseName(body);
  if (claim === null) return failed({ code: 'bad_handshake', expected: 'name' });
  const refuse: readonly HandshakeEffect[] = [{ kind: 'send', body: encodeStatus('not_allowed') }];
  if ((claim.flags & NAME_ME) !== 0n) return failed({ code: 'not_allowed', cause: 'no_name' }, refuse);
  if (!claim.validName) return failed({ code: 'bad_name', actual: null });
  const missing = local.missingFlags(claim.flags);
  if (missing.length > 0) return failed({ code: 'missing_flags', flags: missing }, refuse);
  if (isOtherVersion(claim)) return failed({ code: 'other_version' }, refuse);
  if (local.isReserved(claim.name, 'dials') && !isOurKind(claim)) return failed({ code: 'reserved_name' }, refuse);
  return { state: { phase: 'verdict', claim }, effects: [{ kind: 'claimed', claim }] };
}

function takeReply(
  body: Uint8Array,
  claim: NodeClaim,
  local: HandshakeLocal,
  challenge: number,
): HandshakeStep<AcceptorState> {
  if (local.isReserved(claim.name, 'dials') && !isOurKind(claim)) return failed({ code: 'reserved_name' });
  const reply = parseReply(body);
  if (reply === null) return failed({ code: 'bad_handshake', expected: 'proof' });
  const digests = digestsOf(local, claim, {
    dialler: claim.name,
    acceptor: local.name,
    diallerChallenge: reply.challenge,
    acceptorChallenge: challengeFor(claim, challenge),
    diallerHello: claim.hello,
    acceptorHello: local.hello,
  });
  if (!sameDigest(digests.dialler, reply.digest)) {
    return failed({ code: 'bad_cookie', rejectedBy: 'us' });
  }
  return {
    state: DONE,
    effects: [
      { kind: 'send', body: encodeAck(digests.acceptor) },
      { kind: 'proved', peer: agreed(claim, local) },
    ],
  };
}

function sendChallenge(
  claim: NodeClaim,
  local: HandshakeLocal,
  challenge: number,
  before: readonly HandshakeEffect[],
): HandshakeStep<AcceptorState> {
  const body = encodeChallenge({ ...local, challenge: challengeFor(claim, challenge) });
  return { state: { phase: 'reply', claim }, effects: [...before, { kind: 'send', body }] };
}

function challengeFor(peer: NodeClaim, challenge: number): number {
  return isOurKind(peer) ? challenge : asOwnChallenge(challenge);
}

/** What the two sides prove to each other. */
function digestsOf(
  local: HandshakeLocal,
  peer: NodeClaim,
  exchange: Exchange,
): Record<'dialler' | 'acceptor', Uint8Array> {
  const cookie = local.cookieOf(peer.name);
  if (isOurKind(peer)) {
    return {
      dialler: boundDigest(cookie, 'dialler', exchange),
      acceptor: boundDigest(cookie, 'acceptor', exchange),
    };
  }
  return {
    dialler: challengeDigest(cookie, exchange.acceptorChallenge),
    acceptor: challengeDigest(cookie, exchange.diallerChallenge),
  };
}

function agreed(claim: NodeClaim, local: HandshakeLocal): HandshakePeer {
  return { name: claim.name, creation: claim.creation, flags: claim.flags & local.flags, hello: claim.hello };
}

function failed(
  failure: ConnectionFailure,
  before: readonly HandshakeEffect[] = [],
): HandshakeStep<{ readonly phase: 'done' }> {
  return { state: DONE, effects: [...before, { kind: 'failed', failure }] };
}
