/**
 * The registers of a Paxos bucket on the thread that runs the bucket. There a change function runs inside the
 * proposer's step, so it never has to be repeated because of a wrong guess, and an operation can be urgent.
 */
import type { Atom } from '../../runtime/index.ts';
import type { Scheduler } from '../../runtime/internal.ts';
import { localBucket } from '../bucket/context.ts';
import { TIMEOUT_MS_DEFAULT } from '../bucket/operations/kv-options.ts';
import { plainStyle } from '../bucket/operations/results.ts';
import { runOnLocalProposer } from '../bucket/operations/run-request.ts';
import { noBucket } from '../errors.ts';
import { decodeKey } from '../key.ts';
import type { Selector } from '../selector.ts';
import { changeOfCell, stateOfCell, type Applied } from './cells.ts';
import {
  prefixOf,
  selectorOf,
  swapAsChange,
  type BackendOptions,
  type HintListener,
  type RegisterChange,
  type RegisterKey,
  type RegisterState,
  type Swapped,
} from './registers.ts';
import { Subscriptions, topicOf } from './subscriptions.ts';
import { ThreadRegisters } from './thread-registers.ts';

const asState = plainStyle((outcome) => stateOfCell(outcome.kind === 'ok' ? outcome.cell : null));
const asApplied = plainStyle(({ result }) => result as Applied);

export class PaxosRegisters extends ThreadRegisters {
  /** The subscribers to single keys, by space. */
  readonly #groups = new Map<string, Subscriptions>();

  constructor(at: Scheduler, bucket: string) {
    super(at, bucket, () => noBucket(bucket));
  }

  override read(key: RegisterKey, options: BackendOptions = {}): Promise<RegisterState> {
    const request = { kind: 'get', key, timeoutMs: TIMEOUT_MS_DEFAULT, ...options } as const;
    return runOnLocalProposer(this.at, this.bucket, request, {}, asState).then((state) => state ?? this.refuse());
  }

  override swap(key: RegisterKey, version: number, bytes: string | null, options?: BackendOptions): Promise<Swapped> {
    return this.change(key, swapAsChange(version, bytes), options);
  }

  override change(key: RegisterKey, fn: RegisterChange, options: BackendOptions = {}): Promise<Swapped> {
    const change = changeOfCell(fn);
    const request = { kind: 'change', key, change, timeoutMs: TIMEOUT_MS_DEFAULT, ...options } as const;
    return runOnLocalProposer(this.at, this.bucket, request, {}, asApplied).then((applied) => {
      if (applied === null) return this.refuse();
      if ('error' in applied) throw applied.error;
      return applied;
    });
  }

  skipVersions(count: number): void {
    const core = localBucket(this.at, this.bucket)?.proposer?.core;
    if (core !== undefined) core.clock += count;
  }

  /** The keys of a kind share one feed, because each feed is a process, and a node may follow every lock it holds. */
  override onChange(selector: Selector, listener: HintListener): () => void {
    if (selector.kind === 'prefix') return super.onChange(selector, listener);
    const [space, kind] = decodeKey(selector.key) as readonly [Atom, Atom];
    const group = prefixOf(space.name, kind.name);
    const subscriptions = this.#groups.get(group) ?? this.#subscribeTo(group, selectorOf(space.name, kind.name));
    return subscriptions.add(topicOf(selector), listener);
  }

  #subscribeTo(group: string, selector: Selector): Subscriptions {
    const subscriptions = new Subscriptions(() => {
      if (subscriptions.isEmpty && this.#groups.delete(group)) unsubscribe();
    });
    const unsubscribe = super.onChange(selector, (hint) =>
      hint === null ? subscriptions.reportGap() : subscriptions.deliver(hint),
    );
    this.#groups.set(group, subscriptions);
    return subscriptions;
  }
}
