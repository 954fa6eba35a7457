/**
 * Operations and their outcomes as data, and their encoding for callers on other threads than the bucket's. Each
 * message carries a batch:
 *
 * ```
 * { run, Client, Bytes }         Bytes: id, kind, flags, key, timeout, ... for each operation
 * { cancel, Client, [Id, ...] }
 * { outcomes, Bytes }            Bytes: id, kind, result, cell for each outcome
 * ```
 */
import { nameAtom, tuple2, tuple3, type TermWriter } from '../../runtime/internal.ts';
import { isPid, isTagged, isTuple, type Atom, type Env, type Pid } from '../../runtime/index.ts';
import { valueBytes } from '../key.ts';
import { sameBallot } from '../paxos/ballot.ts';
import { swapChange } from './swap.ts';
import type { Change, Expected } from '../paxos/change.ts';
import { touchChange, writeChange } from './writes.ts';
import { asCombined } from './combined.ts';
import type { Outcome } from '../paxos/decide.ts';
import { createChange, createPut, createRead, type Operation } from '../paxos/operation.ts';
import { fenceChange, withFencing } from '../paxos/fencing.ts';
import type { FencingRecord, Lifetime } from '../paxos/messages.ts';
import { sized } from './admission.ts';
import {
  FieldReader,
  malformed,
  readBallot,
  readCell,
  readCount,
  readFlag,
  readFencing,
  readLifetime,
  readText,
  writeBallot,
  writeCell,
  writeCount,
  writeFlag,
  writeFencing,
  writeLifetime,
  writeText,
} from '../storage/fields.ts';

interface BaseRequest {
  readonly key: string;
  readonly timeoutMs: number;
}

/** `guard` is the lock and token of a fenced write, or null. */
interface FencedRequest extends BaseRequest {
  readonly guard: FencingRecord | null;
}

interface Urgency {
  /** The request does not wait in the proposer's backlog. This has an effect only on the proposer's own thread. */
  readonly isUrgent?: boolean | undefined;
}

/** The operations that any thread of the node can request. */
export type OperationRequest =
  | (FencedRequest & { readonly kind: 'put'; readonly value: string; readonly lifetime: Lifetime | null })
  /** A put whose result says whether this operation created the key. */
  | (BaseRequest & { readonly kind: 'claim'; readonly value: string; readonly lifetime: Lifetime | null })
  | (BaseRequest & Urgency & { readonly kind: 'get' })
  /** Writes a register if its cell is as expected. The outcome has a `Written` as its result, and the current cell. */
  | (FencedRequest & {
      readonly kind: 'write';
      readonly value: string | null;
      readonly lifetime: Lifetime | null | 'kept';
      readonly expected: Expected;
      /** See `Draft`. */
      readonly isCombined?: boolean;
    })
  /** The swap of kv/backends/registers.ts. Its result is the new version, or 0 after a conflict. */
  | (BaseRequest & { readonly kind: 'swap'; readonly version: number; readonly value: string | null })
  | (FencedRequest & { readonly kind: 'touch'; readonly lifetime: Lifetime | null })
  /** Raises the token in the key's fencing record without changing its value. */
  | (BaseRequest & { readonly kind: 'fence'; readonly guard: FencingRecord });

/** The operations for callers on the proposer's thread. They include `change`, because a function cannot be sent. */
export type LocalRequest =
  OperationRequest | (BaseRequest & Urgency & { readonly kind: 'change'; readonly change: Change });

/**
 * The outcome of an operation. In addition to the outcomes of the protocol, there are:
 *
 * - `ended`: the proposer exited (`wasRunning`) or is not running. The operation had no effect and can be retried.
 * - `lost`: the proposer exited, and the operation may have taken effect.
 * - `refused`: the backend cannot store the key.
 */
export type Settled =
  Outcome | { readonly kind: 'ended'; readonly wasRunning: boolean } | { readonly kind: 'lost' } | Refusal;

export interface Refusal {
  readonly kind: 'refused';
  readonly message: string;
}

export const ENDED: Settled = { kind: 'ended', wasRunning: true };
export const LOST: Settled = { kind: 'lost' };
export const ABSENT: Settled = { kind: 'ended', wasRunning: false };

/** Receives the outcome of an operation, exactly once. */
export type Settle = (settled: Settled) => void;

const RUN: Atom = nameAtom('$run');
const CANCEL: Atom = nameAtom('$cancel');
const OUTCOMES: Atom = nameAtom('$outcomes');
const KINDS: readonly OperationRequest['kind'][] = ['get', 'put', 'claim', 'write', 'touch', 'fence', 'swap'];

export function createOperationOf(request: LocalRequest, env: Env, nowMs: number, settle: Settle): Operation {
  const operation = createByKind(request, env, nowMs, settle);
  return 'value' in request ? sized(operation, valueBytes(request)) : operation;
}

function createByKind(request: LocalRequest, env: Env, nowMs: number, settle: Settle): Operation {
  const deadlineMs = nowMs + request.timeoutMs;
  const isUrgent = 'isUrgent' in request && request.isUrgent;
  switch (request.kind) {
    case 'put':
      return createPut(request.key, request.value, request.lifetime, { deadlineMs, tag: settle }, request.guard);
    case 'claim':
      return createClaim(request.key, request.value, request.lifetime, deadlineMs, settle);
    case 'get':
      return createRead(request.key, { deadlineMs, isUrgent, tag: settle });
    default: {
      const settings = { deadlineMs, isUrgent, systemMs: env.systemTime(), tag: settle };
      return createChange(request.key, changeOf(request), settings);
    }
  }
}

type ChangeRequest = LocalRequest & { readonly kind: 'write' | 'swap' | 'touch' | 'fence' | 'change' };

function changeOf(request: ChangeRequest): Change {
  switch (request.kind) {
    case 'write': {
      const write = withFencing(writeChange(request.expected, request.value, request.lifetime), request.guard);
      return request.isCombined === true ? asCombined(write) : write;
    }
    case 'swap':
      return swapChange(request.version, request.value);
    case 'touch':
      return withFencing(touchChange(request.lifetime), request.guard);
    case 'fence':
      return fenceChange(request.guard);
    case 'change':
      return request.change;
  }
}

/**
 * Creates a put that also reports whether it created the key. A cell records the ballot that created it, so a put
 * created the key if that ballot is one of its own.
 */
function createClaim(
  key: string,
  value: string,
  lifetime: Lifetime | null,
  deadlineMs: number,
  settle: Settle,
): Operation {
  const tag: Settle = (settled) => {
    if (settled.kind !== 'ok' || settled.cell === null) return settle(settled);
    const { created } = settled.cell;
    const isOwn =
      sameBallot(created, operation.ballot) || operation.offers.some((offer) => sameBallot(created, offer.ballot));
    settle({ ...settled, result: isOwn });
  };
  const operation = createPut(key, value, lifetime, { deadlineMs, tag });
  return operation;
}

export function runTerm(client: Pid, bytes: Uint8Array): unknown {
  return tuple3(RUN, client, bytes);
}

const CANCELLABLE = 1;
const VALUE = 2;
const LIFETIME = 4;
const KEPT = 8;
const GUARD = 16;
const NO_TIMEOUT = 32;
const TTL = 64;
const COMBINED = 128;

export function pushRun(writer: TermWriter, id: number, request: OperationRequest, isCancellable: boolean): void {
  const { kind, key, timeoutMs } = request;
  const value = 'value' in request ? request.value : null;
  const lifetime = 'lifetime' in request ? request.lifetime : null;
  const guard = 'guard' in request ? request.guard : null;
  const hasNoTimeout = timeoutMs > Number.MAX_SAFE_INTEGER;
  writeCount(writer, id);
  writer.u8(KINDS.indexOf(kind));
  writer.u8(
    (isCancellable ? CANCELLABLE : 0) |
      (value !== null ? VALUE : 0) |
      (lifetime === 'kept' ? KEPT : lifetime !== null ? LIFETIME | (lifetime.isTtl === true ? TTL : 0) : 0) |
      (guard !== null ? GUARD : 0) |
      (kind === 'write' && request.isCombined === true ? COMBINED : 0) |
      (hasNoTimeout ? NO_TIMEOUT : 0),
  );
  writeText(writer, key);
  if (!hasNoTimeout) writeCount(writer, Math.max(0, Math.ceil(timeoutMs)));
  if (value !== null) writeText(writer, value);
  if (lifetime !== null && lifetime !== 'kept') writeLifetime(writer, lifetime);
  if (guard !== null) writeFencing(writer, guard);
  if (kind === 'swap') writeCount(writer, request.version);
  if (kind !== 'write') return;
  const { expected } = request;
  writer.u8(typeof expected === 'string' ? EXPECTED.indexOf(expected) : EXPECTED.length);
  if (typeof expected !== 'string') writeBallot(writer, expected);
}

const EXPECTED: readonly Expected[] = ['any', 'absent'];

export function isRunTerm(term: unknown): term is readonly [Atom, Pid, Uint8Array] {
  return isTagged(term, RUN, 3) && isPid(term[1]) && term[2] instanceof Uint8Array;
}

/** Decodes a batch of operations. @throws `bad_frame` */
export function readRuns(
  bytes: Uint8Array,
  take: (id: number, request: OperationRequest, isCancellable: boolean) => void,
): void {
  const reader = new FieldReader(bytes, true);
  while (!reader.isAtEnd) {
    const id = readCount(reader);
    const kind = KINDS[reader.u8()];
    const bits = reader.u8();
    if (kind === undefined) throw malformed('unknown operation kind');
    take(id, readRun(reader, kind, bits), (bits & CANCELLABLE) !== 0);
  }
}

function readRun(reader: FieldReader, kind: OperationRequest['kind'], bits: number): OperationRequest {
  const key = readText(reader);
  const timeoutMs = (bits & NO_TIMEOUT) !== 0 ? Infinity : readCount(reader);
  const value = (bits & VALUE) === 0 ? null : readText(reader);
  const stored = (bits & LIFETIME) === 0 ? null : readLifetime(reader);
  const lifetime = stored === null || (bits & TTL) === 0 ? stored : Object.assign(stored, { isTtl: true });
  const guard = (bits & GUARD) === 0 ? null : readFencing(reader);
  if (kind === 'get') return { kind, key, timeoutMs };
  if (kind === 'swap') return { kind, key, version: readCount(reader), value, timeoutMs };
  if (kind === 'write') {
    const expected = EXPECTED[reader.u8()] ?? readBallot(reader);
    const write = {
      kind,
      key,
      value,
      lifetime: (bits & KEPT) !== 0 ? 'kept' : lifetime,
      expected,
      guard,
      timeoutMs,
    } as const;
    return (bits & COMBINED) === 0 ? write : { ...write, isCombined: true };
  }
  if (kind === 'touch') return { kind, key, lifetime, guard, timeoutMs };
  if (kind === 'fence') {
    if (guard === null) throw malformed('a fence without a token');
    return { kind, key, guard, timeoutMs };
  }
  if (value === null) throw malformed('a put without a value');
  return { kind, key, value, lifetime, guard, timeoutMs };
}

export function cancelTerm(client: Pid, ids: readonly number[]): unknown {
  return tuple3(CANCEL, client, ids);
}

export function isCancelTerm(term: unknown): term is readonly [Atom, Pid, readonly number[]] {
  return isTagged(term, CANCEL, 3) && isPid(term[1]) && Array.isArray(term[2]) && !isTuple(term[2]);
}

export function outcomesTerm(bytes: Uint8Array): unknown {
  return tuple2(OUTCOMES, bytes);
}

const OUTCOME_KINDS: readonly Settled['kind'][] = [
  'ok',
  'applied',
  'unknown',
  'no_quorum',
  'gave_up',
  'ended',
  'lost',
  'refused',
];

/** Appends an outcome. The result of a put is omitted, because it equals the value of the cell. */
export function pushOutcome(writer: TermWriter, id: number, outcome: Settled, request: OperationRequest): void {
  writeCount(writer, id);
  writer.u8(OUTCOME_KINDS.indexOf(outcome.kind));
  if (outcome.kind === 'refused') writer.term(outcome.message);
  if (outcome.kind !== 'ok' && outcome.kind !== 'applied') return;
  writer.term(request.kind === 'put' ? null : outcome.result);
  if (outcome.kind === 'applied') return;
  const cell = needsCell(request, outcome.result) ? outcome.cell : null;
  writeFlag(writer, cell !== null);
  if (cell !== null) writeCell(writer, cell);
}

/** The caller of a swap or of an unconditional write has no use for the cell that it has just written. */
function needsCell(request: OperationRequest, result: unknown): boolean {
  if (request.kind === 'swap') return result === 0;
  return request.kind !== 'write' || request.expected !== 'any' || result !== 'written';
}

export function isOutcomesTerm(term: unknown): term is readonly [Atom, Uint8Array] {
  return isTagged(term, OUTCOMES, 2) && term[1] instanceof Uint8Array;
}

export function readOutcomes(bytes: Uint8Array, take: (id: number, outcome: Settled) => void): void {
  const reader = new FieldReader(bytes, true);
  while (!reader.isAtEnd) {
    const id = readCount(reader);
    const kind = OUTCOME_KINDS[reader.u8()];
    if (kind === undefined) throw malformed('unknown outcome kind');
    if (kind === 'ok') {
      const result = reader.term();
      take(id, { kind, result, cell: readFlag(reader) ? readCell(reader) : null });
    } else if (kind === 'applied') take(id, { kind, result: reader.term() });
    else if (kind === 'refused') take(id, { kind, message: String(reader.term()) });
    else take(id, kind === 'ended' ? ENDED : { kind });
  }
}
