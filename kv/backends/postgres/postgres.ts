/**
 * The `Backend` of Postgres mode. An instance has two connections. One writes, and may wait for the rows of other
 * instances. The other reads, fetches hints and renews the lease, so that no renewal waits for a write.
 */
import type { Env } from '../../../runtime/index.ts';
import { TIMEOUT_MS_DEFAULT } from '../../bucket/operations/kv-options.ts';
import type { KeyRange } from '../../order.ts';
import { randomId } from '../../random-id.ts';
import type { Selector } from '../../selector.ts';
import type { Backend, BackendHost } from '../backend.ts';
import { dueMsOf } from '../buckets/stored-cell.ts';
import { ChangeLoop } from '../change-loop.ts';
import { sortKeyOfRegister } from '../register-order.ts';
import {
  isAtVersion,
  type BackendOptions,
  type ChangeOptions,
  type HintListener,
  type Page,
  type PageOptions,
  type RegisterChange,
  type RegisterKey,
  type RegisterState,
  type Swapped,
} from '../registers.ts';
import { topicOf, type Topic } from '../subscriptions.ts';
import { Datagrams, inboxTopic } from './datagrams.ts';
import { HintDuty, PurgeDuty, type Renewals } from './duties.ts';
import { ROWS_MAX, type Connect } from './exchange.ts';
import { describeFailure, isRefusal } from './failures.ts';
import { Follows } from './follows.ts';
import { Lane, type Session } from './lane.ts';
import { pageOfRows } from './pages.ts';
import type { Limits } from './requests.ts';
import { Witness, type WitnessListener } from './witness.ts';

export interface PostgresHost extends Pick<BackendHost, 'env' | 'onOutageChange' | 'inbox'>, WitnessListener {
  readonly renewals: Renewals;
  readonly insertStatement?: string;
}

export class PostgresBackend implements Backend, Session {
  readonly env: Env;
  readonly follower: string;
  readonly witness: Witness;
  readonly lanes: readonly [reading: Lane, writing: Lane];
  readonly insertStatement: string | undefined;
  clockBaseMs: number | null = null;
  outage: string | null = null;
  readonly #host: PostgresHost;
  readonly #follows: Follows;
  readonly #datagrams: Datagrams;
  readonly #loop: ChangeLoop;

  constructor(connect: Connect, host: PostgresHost) {
    const wake = (): void => this.lanes[0].wake();
    this.env = host.env;
    this.#host = host;
    this.insertStatement = host.insertStatement;
    this.follower = randomId(host.env);
    const follows = (this.#follows = new Follows(wake));
    const datagrams = (this.#datagrams = new Datagrams(host.env, host.inbox));
    this.witness = new Witness({
      onDataLost: () => {
        for (const lane of this.lanes) lane.onDataLost();
        host.onDataLost();
        this.#follows.subscriptions.reportGap();
      },
      onServerChange: (change) => {
        host.onServerChange(change);
        for (const lane of this.lanes) lane.onServerChange();
      },
    });
    this.lanes = [
      new Lane(this, new HintDuty(this, connect, { follows, datagrams, renewals: host.renewals }, wake)),
      new Lane(this, new PurgeDuty(this, connect)),
    ];
    this.#loop = new ChangeLoop(host.env, {
      read: (key, options) => this.read(key, options),
      swap: (key, version, bytes, options) => this.#write(key, version, bytes, this.#limitsOf(options)),
      overwrite: (key, bytes, tagMax, options) => this.#write(key, -1 - tagMax, bytes, this.#limitsOf(options)),
      timeoutError: () => this.lanes[1].errorFor(null),
    });
    if (host.inbox !== undefined) follows.subscriptions.add(inboxTopic(host.inbox.node), () => undefined);
  }

  get refusal(): Error | null {
    return this.#failures().find(isRefusal) ?? null;
  }

  systemTime(): number {
    return this.clockBaseMs === null ? this.env.systemTime() : this.clockBaseMs + this.env.now();
  }

  onOutageChange(): void {
    const [failure] = this.#failures();
    const [before, outage] = [this.outage, failure === undefined ? null : describeFailure(failure)];
    this.outage = outage;
    if (before === null && outage !== null) for (const lane of this.lanes) lane.probe();
    if (outage !== before) this.#host.onOutageChange();
  }

  async read(key: RegisterKey, options?: BackendOptions): Promise<RegisterState> {
    const state = await this.#read(key, this.#limitsOf(options));
    this.#loop.remember(key, state);
    return state;
  }

  /** The database also rejects a write whose condition holds, such as one that was sent before the server changed. */
  async swap(key: RegisterKey, version: number, bytes: string | null, options?: BackendOptions): Promise<Swapped> {
    for (const limits = this.#limitsOf(options); ;) {
      const swapped = await this.#write(key, version, bytes, limits);
      if (swapped.isWritten || !isAtVersion(swapped.current, version)) return swapped;
    }
  }

  change(key: RegisterKey, change: RegisterChange, options?: ChangeOptions): Promise<Swapped> {
    return this.#loop.change(key, change, options);
  }

  skipVersions(count: number): void {
    this.lanes[1].skipped += count;
  }

  async page(range: KeyRange, wanted: number, options: PageOptions = {}): Promise<Page> {
    const [lane, limit] = [this.lanes[0], Math.min(wanted, ROWS_MAX)];
    const { valueBytes = Infinity, isReverse = false, dueByMs } = options;
    const request = { range, limit, valueBytes, isReverse, dueByMs };
    return pageOfRows(await lane.enqueue(lane.requests.pages, request, this.#limitsOf(options)), request);
  }

  onChange(selector: Selector, listener: HintListener): () => void {
    return this.onTopic(topicOf(selector), listener);
  }

  onTopic(topic: Topic, listener: HintListener): () => void {
    return this.#follows.subscriptions.add(topic, (hint) => {
      if (hint?.bytes !== undefined) this.#loop.remember(hint.key, hint as RegisterState);
      listener(hint);
    });
  }

  post(node: string, datagram: string): void {
    this.#datagrams.add(node, datagram);
    this.lanes[0].wake();
  }

  close(): void {
    for (const lane of this.lanes) lane.close();
  }

  #read(key: RegisterKey, limits: Limits): Promise<RegisterState> {
    const [lane] = this.lanes;
    return lane.enqueue(lane.requests.reads, { id: sortKeyOfRegister(key), key }, limits);
  }

  async #write(key: RegisterKey, expected: number, bytes: string | null, limits: Limits): Promise<Swapped> {
    const [lane, id] = [this.lanes[limits.isUrgent ? 0 : 1], sortKeyOfRegister(key)];
    const swapped = await lane.enqueue(
      lane.requests.writes,
      { id, key, bytes, expected, dueMs: dueMsOf(key, bytes) },
      limits,
    );
    // The database leaves no hints for the writer itself.
    if (swapped?.isWritten === true && !this.#follows.subscriptions.isEmpty) {
      const { version, previous = 0 } = swapped.current;
      this.#follows.subscriptions.deliver({ key, bytes, version, previous }, id);
    }
    return swapped ?? { isWritten: false, current: await this.#read(key, limits) };
  }

  #failures(): Error[] {
    return [...this.lanes.map(({ outage }) => outage), ...this.lanes.map(({ refusals }) => refusals.reason)].filter(
      (error) => error !== null,
    );
  }

  #limitsOf({ timeoutMs = TIMEOUT_MS_DEFAULT, isUrgent = false }: BackendOptions = {}): Limits {
    return { deadlineMs: this.env.now() + timeoutMs, isUrgent };
  }
}
