/**
 * The cookie's proofs in a handshake.
 *
 * The one that OTP knows is the MD5 of the cookie followed by the challenge in decimal. It names neither side: who is
 * dialled under a name that nobody holds may pass on the challenge of a third node as its own, and gets the proof that
 * lets it in there. So nodes of ours prove more to each other: a MAC under the cookie over both names, both challenges,
 * both hellos and the role, which is of no use to anybody else. Nor a second time: a challenge has 32 bits, and comes
 * again for who asks often enough, so each hello ends in a nonce.
 *
 * Both keep apart what should not meet, and keep out whoever has not got the cookie. Who stands between two nodes and
 * passes everything on can still take over what follows the handshake: against that only TLS helps.
 */
import { createHash, createHmac } from 'node:crypto';

export const DIGEST_BYTES = 16;

/** 16 bytes. The cookie is taken as UTF-8, which for the ASCII cookies of OTP is the same. */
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

/** 16 bytes: what the side with that role proves to the other in this one handshake. */
export function boundDigest(cookie: string, role: 'dialler' | 'acceptor', exchange: Exchange): Uint8Array {
  const { dialler, acceptor, diallerChallenge, acceptorChallenge } = exchange;
  const hellos = [exchange.diallerHello, exchange.acceptorHello].map((hello) => Buffer.from(hello).toString('hex'));
  const text = ['quorate', role, dialler, acceptor, diallerChallenge, acceptorChallenge, ...hellos].join('\n');
  const mac = createHmac('sha256', cookie).update(text, 'utf8').digest();
  return new Uint8Array(mac.subarray(0, DIGEST_BYTES));
}

const OWN_HALF = 0x9a7e;

/**
 * What nodes of ours ask OTP's proof for begins with these 16 bits, and they never give it for such a challenge. So no
 * proof of theirs opens one of them. The price: one in 65,536 attempts to dial an Erlang node fails.
 */
export function asOwnChallenge(challenge: number): number {
  return OWN_HALF * 2 ** 16 + (challenge % 2 ** 16);
}

/** Would OTP's proof for it open a node of ours? Also one whose cookie lacks the digits in which this one ends. */
export function opensOurKind(cookie: string, challenge: number): boolean {
  const last = Number(`${cookie}${challenge}`.slice(-String(asOwnChallenge(0)).length));
  return last === asOwnChallenge(last);
}
