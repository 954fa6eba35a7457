/** Callers that compete for a few registers. The registers change over time, so that old tombstones are purged. */
import type { PostgresBackend } from '../../../kv/backends/postgres/postgres.ts';
import { isAtVersion, MISSING, rangeOf, registerKey, selectorOf } from '../../../kv/backends/registers.ts';
import type { BackendOptions, RegisterKey, RegisterState, Swapped } from '../../../kv/backends/registers.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import type { Selector } from '../../../kv/selector.ts';
import { Violation } from '../invariants.ts';
import { CommitLog, type Commit } from './commit-log.ts';
import type { Surroundings } from './server.ts';

export const REGISTERS: Selector = selectorOf('sim', 'key');
export const keyOf = (name: number): RegisterKey => registerKey('sim', 'sim', 'key', name);

const KINDS = ['read', 'page', 'swap', 'create', 'delete', 'delete', 'change', 'overwrite'] as const;
const KEYS_AT_ONCE = 4;
const NEW_KEY_MS = 100;

export interface Instance {
  readonly life: Incarnation;
  readonly backend: PostgresBackend;
  /** The newest state of each register that a result has shown. */
  readonly known: Map<RegisterKey, RegisterState>;
  /** The writes that were acknowledged since the instance last reported a loss of data. */
  readonly acknowledged: Commit[];
}

interface Call extends BackendOptions {
  readonly id: number;
  readonly kind: (typeof KINDS)[number];
  readonly key: RegisterKey;
}

/** A value is a tag, the id of its write and, after a change, the id of the value that the function saw. */
const idIn = ({ bytes }: RegisterState): number => Number.parseInt(bytes?.slice(1) ?? '0');

export class Workload {
  readonly counts = { answered: 0, unknown: 0, noQuorum: 0 };
  readonly log: CommitLog = new CommitLog();
  readonly #world: Surroundings;
  readonly #notApplied = new Set<number>();
  #ids = 0;

  constructor(world: Surroundings) {
    this.#world = world;
  }

  /** Makes a random call and checks its result. Resolves to a line for the trace. */
  async call(instance: Instance): Promise<string> {
    const { random, clockwork, system } = this.#world;
    const name = Math.floor(clockwork.nowMs / NEW_KEY_MS) + random.below(KEYS_AT_ONCE);
    const timeoutMs = random.chance(0.2) ? random.between(1, 100) : 10_000;
    const call = { id: ++this.#ids, kind: random.pick(KINDS), key: keyOf(name), timeoutMs, isUrgent: name % 4 === 0 };
    const line = `${call.kind} ${call.id} of key ${name}`;
    try {
      const result = await this.#operate(instance, call);
      instance.known.set(call.key, result.current);
      if (!result.isWritten) this.#notApplied.add(call.id);
      this.counts.answered += 1;
      return `${line}: ${JSON.stringify(result)}`;
    } catch (error) {
      if (!(error instanceof system.StoreError)) throw error;
      if (error.outcome === 'not-applied') this.#notApplied.add(call.id);
      this.counts[error.outcome === 'unknown' ? 'unknown' : 'noQuorum'] += 1;
      return `${line}: ${error.outcome}`;
    }
  }

  finish(): void {
    const applied = new Set<number>();
    for (const commit of new Set(this.log.all)) {
      const id = idIn(commit);
      if (id === 0 || commit.isLost === true) continue;
      if (applied.has(id)) throw new Violation(`write ${id} was applied twice`);
      if (this.#notApplied.has(id)) throw new Violation(`write ${id} was applied, but was reported as not applied`);
      applied.add(id);
    }
  }

  async #operate(instance: Instance, call: Call): Promise<Swapped> {
    const { key } = call;
    const from = this.log.positionOf(key);
    const [result, holds] = await this.#send(instance, call);
    const { isWritten, current } = result;
    if (isWritten) instance.acknowledged.push(this.log.checkWrite(key, from, current, holds));
    else if (holds(current)) throw new Violation(`write ${call.id} was rejected, although its condition held`);
    else this.log.checkRead(key, from, current);
    return result;
  }

  /** Resolves to the result, and to the condition under which the call writes. */
  async #send({ backend, known }: Instance, call: Call): Promise<[Swapped, (before: RegisterState) => boolean]> {
    const { id, kind, key } = call;
    const value = `${String.fromCharCode(id % 2)}${id}`;
    if (kind === 'read') return [{ isWritten: false, current: await backend.read(key, call) }, () => false];
    if (kind === 'page') {
      const { registers } = await backend.page(rangeOf(REGISTERS), Infinity, call);
      return [{ isWritten: false, current: registers.find((row) => row.key === key) ?? MISSING }, () => false];
    }
    if (kind === 'change' || kind === 'overwrite') {
      const overwrite = kind === 'overwrite' ? { bytes: value, tagMax: 0 } : undefined;
      const change = (before: RegisterState): string =>
        overwrite !== undefined && before.bytes?.charAt(0) !== '\x01' ? value : `${value} ${idIn(before)}`;
      const result = await backend.change(key, change, { ...call, overwrite });
      return [result, (before) => !result.isWritten || change(before) === result.current.bytes];
    }
    const version = kind === 'create' ? 0 : (known.get(key)?.version ?? 0);
    const result = await backend.swap(key, version, kind === 'delete' ? null : value, call);
    return [result, (before) => isAtVersion(before, version)];
  }
}
