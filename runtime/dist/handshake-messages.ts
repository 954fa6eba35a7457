/**
 * Encodes and parses the messages of handshake version 6, without their length prefix. Parsers return null for
 * malformed input. Source: the ERTS User's Guide, "Distribution Protocol", section "Distribution Handshake".
 *
 * ```
 * A -> B  'N' Flags:64 Creation:32 NameLength:16 Name Hello
 * B -> A  's' Status
 * A -> B  's' "true" | "false"                              only after the status "alive"
 * B -> A  'N' Flags:64 Challenge:32 Creation:32 NameLength:16 Name Hello
 * A -> B  'r' Challenge:32 Digest:16
 * B -> A  'a' Digest:16
 * ```
 *
 * OTP ignores the bytes after Name. Quorate nodes identify themselves there with a "hello":
 * `"quorate" Version:8 SilenceMs:32 Nonce:256`. A node in local mode appends `Store:64 Place:64`.
 */
import { createHash } from 'node:crypto';
import { ByteFields, joinBytes } from './byte-fields.ts';
import { DIGEST_BYTES } from './digest.ts';
import { parseNodeName } from './node-name.ts';

export type HandshakeStatus = 'ok' | 'ok_simultaneous' | 'nok' | 'not_allowed' | 'alive';

const TAG_NAME = 0x4e;
const TAG_STATUS = 0x73;
const TAG_REPLY = 0x72;
const TAG_ACK = 0x61;

/** The start of the hello: a marker, and the version of the protocol between quorate nodes. */
export const QUORATE_HELLO: Uint8Array = joinBytes('quorate', [3, 1]);
const HELLO_MARKER_BYTES = 7;
export const NONCE_BYTES = 32;
const HELLO_BYTES = QUORATE_HELLO.length + 4 + NONCE_BYTES;
const SILENCE_MS_MIN = 100;
const SILENCE_MS_MAX = 24 * 60 * 60 * 1000;

/** Returns the hello with this node's silence timeout. Each socket appends its own nonce. */
export function helloOf(silenceMs: number): Uint8Array {
  return joinBytes(QUORATE_HELLO, [Math.ceil(Math.min(silenceMs, SILENCE_MS_MAX)), 4]);
}

/** Returns the silence timeout in a peer's hello, or null if the peer did not send one. */
export function silenceOf(claim: Pick<NodeClaim, 'hello'>): number | null {
  const fields = new ByteFields(claim.hello.subarray(QUORATE_HELLO.length));
  const silenceMs = fields.u32();
  if (!isQuorateNode(claim) || !fields.ok) return null;
  return Math.max(SILENCE_MS_MIN, Math.min(silenceMs, SILENCE_MS_MAX));
}

const MARK_PART_BYTES = 8;

/** Returns the end of the hello of a node that runs on `store`. `place` differs between the copies of a store. */
export function storeMarkOf(store: string, place: string): Uint8Array {
  const digest = (text: string): Uint8Array => createHash('sha256').update(text).digest().subarray(0, MARK_PART_BYTES);
  return joinBytes(digest(store), digest(place));
}

/** Whether the peer runs on the store of `mark`, but on another copy of it. */
export function isOnOtherCopy({ hello }: Pick<NodeClaim, 'hello'>, mark: Uint8Array): boolean {
  const other = Buffer.from(hello.subarray(HELLO_BYTES));
  const isSameStore = mark.length > 0 && other.subarray(0, MARK_PART_BYTES).equals(mark.subarray(0, MARK_PART_BYTES));
  return isSameStore && !other.equals(mark);
}

/** The identity that a node claims in the handshake. */
export interface NodeClaim {
  readonly name: string;
  readonly creation: number;
  readonly flags: bigint;
  /** The bytes that follow the name. Empty for an Erlang node. */
  readonly hello: Uint8Array;
}

/** Whether the peer claims to be a quorate node. */
export function isQuorateNode({ hello }: Pick<NodeClaim, 'hello'>): boolean {
  return QUORATE_HELLO.every((byte, i) => i >= HELLO_MARKER_BYTES || hello[i] === byte);
}

/** Whether the peer is a quorate node with another protocol version or no nonce. No digests are exchanged with it. */
export function isOtherVersion(claim: Pick<NodeClaim, 'hello'>): boolean {
  const { hello } = claim;
  return (
    isQuorateNode(claim) &&
    (hello[HELLO_MARKER_BYTES] !== QUORATE_HELLO[HELLO_MARKER_BYTES] || hello.length < HELLO_BYTES)
  );
}

export interface NodeChallenge extends NodeClaim {
  readonly challenge: number;
}

export function encodeName(claim: NodeClaim): Uint8Array {
  const { name, creation, flags, hello } = claim;
  return joinBytes([TAG_NAME, 1], [flags, 8], [creation, 4], [name.length, 2], name, hello);
}

/**
 * Parses the name message of a handshake. `validName` is false if the message is well formed but has no valid node
 * name. For example, a node that asks for a dynamic name sends only its host.
 */
export function parseName(body: Uint8Array): (NodeClaim & { readonly validName: boolean }) | null {
  const fields = new ByteFields(body);
  const tag = fields.u8();
  const flags = fields.u64();
  const creation = fields.u32();
  return readTail(fields, tag === TAG_NAME, { flags, creation });
}

export function encodeChallenge(challenge: NodeChallenge): Uint8Array {
  const { name, creation, flags, hello } = challenge;
  return joinBytes([TAG_NAME, 1], [flags, 8], [challenge.challenge, 4], [creation, 4], [name.length, 2], name, hello);
}

export function parseChallenge(body: Uint8Array): (NodeChallenge & { readonly validName: boolean }) | null {
  const fields = new ByteFields(body);
  const tag = fields.u8();
  const flags = fields.u64();
  const challenge = fields.u32();
  const creation = fields.u32();
  const claim = readTail(fields, tag === TAG_NAME, { flags, creation });
  return claim === null ? null : { ...claim, challenge };
}

export function encodeStatus(status: HandshakeStatus | 'true' | 'false'): Uint8Array {
  return joinBytes([TAG_STATUS, 1], status);
}

/** Returns the status text without validating it. */
export function parseStatus(body: Uint8Array): string | null {
  const fields = new ByteFields(body);
  return fields.u8() === TAG_STATUS ? fields.text(fields.left) : null;
}

export function encodeReply(challenge: number, digest: Uint8Array): Uint8Array {
  return joinBytes([TAG_REPLY, 1], [challenge, 4], digest);
}

export function parseReply(body: Uint8Array): { readonly challenge: number; readonly digest: Uint8Array } | null {
  const fields = new ByteFields(body);
  const tag = fields.u8();
  const challenge = fields.u32();
  const digest = fields.bytes(DIGEST_BYTES);
  return fields.ok && fields.left === 0 && tag === TAG_REPLY ? { challenge, digest } : null;
}

export function encodeAck(digest: Uint8Array): Uint8Array {
  return joinBytes([TAG_ACK, 1], digest);
}

export function parseAck(body: Uint8Array): Uint8Array | null {
  const fields = new ByteFields(body);
  const tag = fields.u8();
  const digest = fields.bytes(DIGEST_BYTES);
  return fields.ok && fields.left === 0 && tag === TAG_ACK ? digest : null;
}

/** Compares in constant time, to avoid a timing side channel. */
export function sameDigest(a: Uint8Array, b: Uint8Array): boolean {
  let difference = a.length ^ b.length;
  for (let i = 0; i < a.length; i++) difference |= (a[i] as number) ^ (b[i] ?? 0);
  return difference === 0;
}

function readTail(
  fields: ByteFields,
  tagIsRight: boolean,
  head: { readonly flags: bigint; readonly creation: number },
): (NodeClaim & { readonly validName: boolean }) | null {
  const name = fields.text(fields.u16());
  // The hello is copied because the buffer behind it may be large or reused.
  const hello = fields.rest().slice();
  if (!fields.ok || !tagIsRight) return null;
  return { ...head, name, hello, validName: parseNodeName(name) !== null };
}
