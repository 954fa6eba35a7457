/**
 * The digests with which nodes prove in the handshake that they know the cookie.
 *
 * OTP's digest is the MD5 of the cookie followed by the challenge in decimal. It does not identify either side, which
 * allows a relay attack: an attacker registers an unused name, presents a third node's challenge to a node that dials
 * it, and uses the response to log in to the third node.
 *
 * Between quorate nodes, the digest is therefore an HMAC, keyed with the cookie, over the role and both sides' names,
 * challenges and hellos. A challenge has only 32 bits and eventually repeats, so each hello also contains a nonce.
 *
 * Both digests keep out peers that do not know the cookie. Neither stops a man in the middle from taking over the
 * connection after the handshake. Only TLS does.
 */
import { createHash, createHmac } from 'node:crypto';

export const DIGEST_BYTES = 16;

/** Returns OTP's 16-byte digest. The cookie is encoded as UTF-8, which matches OTP for ASCII cookies. */
export function challengeDigest(cookie: string, challenge: number): Uint8Array {
  return new Uint8Array(createHash('md5').update(`${cookie}${challenge}`, 'utf8').digest());
}

export interface Exchange {
  readonly dialler: string;
  readonly acceptor: string;
  readonly diallerChallenge: number;
  readonly acceptorChallenge: number;
  readonly diallerHello: Uint8Array;
  readonly acceptorHello: Uint8Array;
}

/** Returns the 16-byte digest between quorate nodes. It is valid only for this role and this handshake. */
export function boundDigest(cookie: string, role: 'dialler' | 'acceptor', exchange: Exchange): Uint8Array {
  const { dialler, acceptor, diallerChallenge, acceptorChallenge } = exchange;
  const hellos = [exchange.diallerHello, exchange.acceptorHello].map((hello) => Buffer.from(hello).toString('hex'));
  const text = ['quorate', role, dialler, acceptor, diallerChallenge, acceptorChallenge, ...hellos].join('\n');
  const mac = createHmac('sha256', cookie).update(text, 'utf8').digest();
  return new Uint8Array(mac.subarray(0, DIGEST_BYTES));
}

const OWN_CHALLENGE_PREFIX = 0x9a7e;

/**
 * Returns a challenge for a peer that uses OTP's digest. All such challenges start with the same 16 bits, and a dialing
 * quorate node never answers a challenge with that prefix. The response of one quorate node therefore cannot be relayed
 * to another. As a side effect, one in 65,536 attempts to dial an Erlang node fails.
 */
export function asOwnChallenge(challenge: number): number {
  return OWN_CHALLENGE_PREFIX * 2 ** 16 + (challenge % 2 ** 16);
}

/**
 * Whether OTP's digest for this challenge could log in to a quorate node. The digest covers the concatenation of cookie
 * and challenge, so this includes nodes whose cookie lacks the trailing digits of this cookie.
 */
export function opensQuorateNode(cookie: string, challenge: number): boolean {
  const last = Number(`${cookie}${challenge}`.slice(-String(asOwnChallenge(0)).length));
  return last === asOwnChallenge(last);
}
