/**
 * Runs `onActivate` on a state to which the class has added fields. The hook may compute such a field, as in
 * `total ??= sum(items)`, and then has to find it missing. It may also use the field, and then has to find its initial
 * value. Nothing tells the two apart before the hook runs, and a run can have effects.
 *
 * - If the initial value is empty, such as 0 or [], the hook first runs without the field. If it reads the field and
 *   gives it no value, that run is rolled back, and the hook runs again with the field.
 * - Reading any other added field fails. A hook that found `keepFiles: true` missing would delete the files.
 */
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../../../runtime/internal.ts';
import { StoreError } from '../../errors.ts';
import { actorError } from '../error-messages.ts';
import type { FieldPath } from '../storage/head.ts';
import { FieldReads } from './field-reads.ts';
import { fieldAt, findField, isEmpty, ownerOf } from './fields.ts';

const nameOf = (path: FieldPath): string => JSON.stringify(path);

export class HookTrial {
  /** Whether the latest run has failed only because it lacked a field. */
  mustRepeat = false;
  readonly #actor: string;
  readonly #supplied = new Set<string>();
  /** The fields for which the hook has computed NaN or the like, as `count += 1` does without a count. */
  readonly #spoiled: FieldPath[] = [];
  /** Those of them that the hook leaves alone if they are present. It has not built on them. */
  readonly #computed = new Set<string>();
  /** A run that has read a missing field, then other fields, and has thrown. */
  #suspect: { readonly trace: FieldReads['trace']; readonly error: Error } | null = null;
  #canObserve = true;

  constructor(actor: string) {
    this.#actor = actor;
  }

  /** Whether the next run must find the initial value in this added field. */
  supplies(path: FieldPath): boolean {
    return this.#supplied.has(nameOf(path));
  }

  /** Rejects if the run must be rolled back. `missing` are the added fields that the state lacks. */
  async run(
    state: { value: unknown },
    initial: unknown,
    missing: readonly FieldPath[],
    hook: () => unknown,
  ): Promise<void> {
    let refusal: Error | undefined;
    const assertEmpty = (path: FieldPath): void => {
      if (isEmpty(fieldAt(initial, path))) return;
      throw (refusal ??= actorError('actor_hook_reads_added', 'not-applied', {
        actor: this.#actor,
        field: path.join('.'),
      }));
    };
    const reads = new FieldReads([...missing, ...this.#spoiled], assertEmpty);
    const hadNaN = findField(state.value, Number.isNaN) !== null;
    if (this.#canObserve) state.value = reads.start(state.value);
    else for (const path of missing) reads.listed.add(path);
    try {
      await hook();
    } catch (error) {
      throw refusal ?? this.#onThrow(error, reads, initial, reads.stop(state.value));
    }
    // The hook may have caught it.
    if (refusal !== undefined) throw refusal;
    state.value = reads.stop(state.value);
    // A hook that has only used the field reads the same again. One that was computing it skips that now.
    if (this.#suspect?.trace.some((name, i) => name !== reads.trace[i]) === true) throw this.#suspect.error;
    // The hook may have computed such a field from a copy of the state.
    for (const path of reads.listed) {
      const value = fieldAt(state.value, path);
      if (value !== undefined && !isDeepStrictEqual(value, fieldAt(initial, path))) assertEmpty(path);
    }
    this.#assertFinal(reads, initial, missing, state.value);
    const broken = hadNaN ? null : findField(state.value, Number.isNaN);
    if (broken !== null)
      throw actorError('actor_hook_nan', 'not-applied', { actor: this.#actor, field: broken.join('.') });
  }

  /** Throws if the hook, which has returned, must run again with other fields. */
  #assertFinal(reads: FieldReads, initial: unknown, missing: readonly FieldPath[], state: unknown): void {
    const isUnset = (path: FieldPath): boolean => missing.includes(path) && fieldAt(state, path) === undefined;
    // One field at a time, because it may decide whether the hook computes another that it has read before.
    const used = reads.named.find(isUnset);
    const unset = used === undefined ? [...reads.listed].filter(isUnset) : [used];
    if (unset.length > 0) throw this.#repeatWith(unset);
    const spoiled = missing.findLast(
      (path) => !this.#computed.has(nameOf(path)) && findField(fieldAt(state, path), isSpoiled) !== null,
    );
    if (spoiled !== undefined) throw (this.#spoiled.push(spoiled), this.#repeatWith([spoiled]));
    const place = this.#spoiled.findIndex(
      (path) => !reads.written.has(path) && isDeepStrictEqual(fieldAt(state, path), fieldAt(initial, path)),
    );
    if (place === -1) return;
    const name = nameOf(this.#spoiled.splice(place, 1)[0] as FieldPath);
    this.#computed.add(name);
    this.#supplied.delete(name);
    throw this.#repeatWith([]);
  }

  #onThrow(error: unknown, reads: FieldReads, initial: unknown, state: unknown): unknown {
    // `structuredClone` refuses a proxy.
    if (this.#canObserve && (error as Partial<Error> | null)?.name === 'DataCloneError')
      return ((this.#canObserve = false), this.#repeatWith([]));
    const read = [...reads.named, ...reads.listed].filter((path) => ownerOf(state, path) === null);
    const used = read.find((path) => isCausedByUse(error, fieldAt(initial, path), path === reads.last));
    const field = (used ?? read[0])?.join('.');
    if (field === undefined) return error;
    const fields = { actor: this.#actor, field, detail: messageOf(error) };
    const failure = actorError('actor_hook_failed', 'not-applied', fields);
    // The hook may have been computing the field, so its initial value must not stand in for the result.
    if (used === undefined) return failure;
    if (used !== reads.last) this.#suspect = { trace: reads.trace, error: failure };
    return this.#repeatWith([used]);
  }

  #repeatWith(paths: readonly FieldPath[]): Error {
    for (const path of paths) this.#supplied.add(nameOf(path));
    this.mustRepeat = true;
    return new Error('onActivate runs again');
  }
}

function isSpoiled(value: unknown): boolean {
  if (typeof value === 'string') return /undefined|NaN/.test(value);
  return Number.isNaN(value instanceof Date ? value.getTime() : value);
}

/** Whether the error is the one that code gets when it uses undefined in place of this value. */
function isCausedByUse(error: unknown, value: unknown, wasReadLast: boolean): boolean {
  if (error instanceof StoreError) return wasReadLast && error.details['path'] === 'delayMs';
  const { name, message = '' } = Object(error) as Partial<Error>;
  if (name !== 'TypeError' || !/undefined|not iterable/.test(message)) return false;
  const [, property] = /\(reading '(.*)'\)/.exec(message) ?? [];
  return (wasReadLast && typeof value === 'object') || (property !== undefined && property in Object(value));
}
