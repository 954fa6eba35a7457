/**
 * Both sides of the handshake as pure state machines. The caller provides sockets, timers and random numbers. Any
 * unexpected message ends the handshake.
 *
 * - The dialer goes through `status`, `challenge`, `ack` and `done`.
 * - The acceptor goes through `name`, `verdict`, optionally `stillAlive`, `reply` and `done`. The caller supplies the
 *   verdict, because it knows all connections.
 *
 * Each side verifies the other's digest before it emits `proved`. Existing connections must not be affected before
 * that.
 *
 * A peer that sends the quorate hello must use the bound digest (digest.ts). Any other peer is treated as an Erlang
 * node and uses OTP's digest. An attacker can omit the hello to downgrade the handshake, which two rules counter:
 *
 * - A peer with a reserved name must send the hello. Reserved names are dialed even while they are unused, and an
 *   attacker that registers one must not receive a digest that it can relay. The check is repeated when the digest
 *   arrives, because the name may have been reserved in the meantime.
 * - A dialer never computes OTP's digest for a challenge that a quorate node may have issued.
 *
 * An Erlang node that is tricked into dialing an attacker remains a risk, because it answers any challenge.
 *
 * The bytes after `reply` or `ack` belong to a frame with a four-byte length, and may arrive in the same TCP segment.
 */
import { flagBit } from '../codec/flags.ts';
import { asOwnChallenge, boundDigest, challengeDigest, opensQuorateNode, type Exchange } from './digest.ts';
import {
  encodeAck,
  encodeChallenge,
  encodeName,
  encodeReply,
  encodeStatus,
  isOtherVersion,
  isQuorateNode,
  parseAck,
  parseChallenge,
  parseName,
  parseReply,
  parseStatus,
  sameDigest,
} from './handshake-messages.ts';
import type { HandshakeStatus, NodeClaim } from './handshake-messages.ts';
import type { ConnectionFailure } from '../transport/transport.ts';

/** A node sets this flag to ask for a dynamic name, which quorate does not support. */
const NAME_ME = flagBit('NAME_ME');

/** This node's identity and authentication rules. The hello must not change during a handshake. */
export interface HandshakeLocal extends NodeClaim {
  cookieOf(peer: string): string;
  /** Whether only a quorate node may use the name. `side` says whether the peer dials or is dialed. */
  isReserved(peer: string, side: 'dials' | 'isDialled'): boolean;
  /** Returns the names of the mandatory flags that the peer lacks. */
  missingFlags(flags: bigint): readonly string[];
}

/** An authenticated peer. Its `flags` are those that both sides have. */
export type HandshakePeer = NodeClaim;

export type HandshakeEffect =
  | { readonly kind: 'send'; readonly body: Uint8Array }
  /** Acceptor only: the peer has claimed an identity. The caller must respond with `decideAcceptor`. */
  | { readonly kind: 'claimed'; readonly claim: NodeClaim }
  /** Dialer only: the peer is dialing this node too, so the caller should wait for that connection instead. */
  | { readonly kind: 'yield' }
  | { readonly kind: 'proved'; readonly peer: HandshakePeer }
  /** Flush and close the socket, because another connection to the peer takes precedence. This is not an error. */
  | { readonly kind: 'outdone' }
  /** Flush and close the socket, because the handshake failed. */
  | { readonly kind: 'failed'; readonly failure: ConnectionFailure };

export type DiallerState =
  | { readonly phase: 'status' | 'challenge' }
  /** `digest` is the value that the acceptor must send. */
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

/** The dialer sends the first message. */
export function startDialler(local: HandshakeLocal): HandshakeStep<DiallerState> {
  return { state: { phase: 'status' }, effects: [{ kind: 'send', body: encodeName(local) }] };
}

/**
 * Handles one message on the dialing side.
 *
 * @param dialled The name that was dialed. A peer with any other name is refused.
 * @param challenge This node's challenge. It must be unpredictable, and the same in every step.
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
      if (local.isReserved(dialled, 'isDialled') && !isQuorateNode(state.peer))
        return failed({ code: 'reserved_name' });
      return { state: DONE, effects: [{ kind: 'proved', peer: state.peer }] };
    }
    case 'done':
      return failed({ code: 'bad_handshake', expected: 'no message' });
  }
}

export function startAcceptor(): HandshakeStep<AcceptorState> {
  return { state: { phase: 'name' }, effects: [] };
}

/** Handles one message on the accepting side. */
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

/** Applies the caller's verdict on the identity in the `claimed` effect. */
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
      // The peer still has an old connection to this node. It must be stale, or this node would not be dialing.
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
  if (local.isReserved(dialled, 'isDialled') && !isQuorateNode(claim)) return failed({ code: 'reserved_name' });
  if (!isQuorateNode(claim) && opensQuorateNode(local.cookieOf(dialled), claim.challenge))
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
  if (local.isReserved(claim.name, 'dials') && !isQuorateNode(claim)) return failed({ code: 'reserved_name' }, refuse);
  return { state: { phase: 'verdict', claim }, effects: [{ kind: 'claimed', claim }] };
}

function takeReply(
  body: Uint8Array,
  claim: NodeClaim,
  local: HandshakeLocal,
  challenge: number,
): HandshakeStep<AcceptorState> {
  if (local.isReserved(claim.name, 'dials') && !isQuorateNode(claim)) return failed({ code: 'reserved_name' });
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
  return isQuorateNode(peer) ? challenge : asOwnChallenge(challenge);
}

/** Returns the digest that each side must send. */
function digestsOf(
  local: HandshakeLocal,
  peer: NodeClaim,
  exchange: Exchange,
): Record<'dialler' | 'acceptor', Uint8Array> {
  const cookie = local.cookieOf(peer.name);
  if (isQuorateNode(peer)) {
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
