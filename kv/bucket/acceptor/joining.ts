/**
 * How an acceptor that has to merge gets the state of others: it asks members of the former configuration, several
 * pages at a time, and goes on where it broke off. A page that was asked for is lost only with the connection or the
 * process that was asked, or when nothing has come for long.
 */
import { isDown, type Ref, type RemoteName, type Self } from '../../../runtime/index.ts';
import { nameAtom, tuple2 } from '../../../runtime/internal.ts';
import { hasMember } from '../../cluster/config.ts';
import { acceptorName, isPresent, type BucketView } from '../../cluster/messages/view.ts';
import { randomSecret } from '../../cluster/random-id.ts';
import type { SealedState } from '../../paxos/acceptor.ts';
import type { Config, NodeName } from '../../paxos/messages.ts';
import { malformed } from '../fields.ts';
import { ReceivedTable } from '../memory/sealed-table.ts';
import { PageWindow } from './page-window.ts';
import { snapshotAskTerm, type SnapshotPage } from './snapshots.ts';
import type { Needs } from '../context.ts';

/** A connection over which nothing comes is lost by itself long before; this is for what nobody thought of. */
const STALLED_MS = 30_000;
const isAnyDown = isDown();

/** A member whose state is wanted. */
interface Source {
  readonly acceptor: RemoteName;
  readonly ticket: string;
  /** Monitors the process that was asked; null: nothing is under way. */
  watch: Ref | null;
  /** The copy that the pages are of; null: it has not answered yet, perhaps as it does not know the configuration. */
  copy: number | null;
  size: number;
  table: ReceivedTable;
  nextPage: number;
  /** Pages below this one were asked for. */
  askedPages: number;
  readonly window: PageWindow;
  movedAtMs: number;
  isWhole: boolean;
}

/** One merge in the making. */
type Shared = Needs<'bucket' | 'env'>;

export class Joining {
  readonly config: Config;
  readonly from: Config;
  readonly need: number;
  /** Whole states, one per member. */
  readonly states: SealedState[] = [];
  readonly #shared: Shared;
  readonly #self: Self;
  readonly #sources: Map<NodeName, Source> = new Map();

  constructor(shared: Shared, self: Self, config: Config, from: Config, need: number) {
    this.#shared = shared;
    this.#self = self;
    this.config = config;
    this.from = from;
    this.need = need;
  }

  /** How much of what is needed has come, in percent. */
  get percent(): number {
    const parts = [...this.#sources.values()]
      .filter(({ isWhole }) => !isWhole)
      .map(({ table, size }) => table.length / Math.max(1, size))
      .sort((a, b) => b - a)
      .slice(0, Math.max(0, this.need - this.states.length));
    const sum = parts.reduce((all, part) => all + part, this.states.length);
    return Math.floor(100 * Math.min(1, sum / Math.max(1, this.need)));
  }

  /** Asks reachable members of which nothing is under way; `isRepeat`: those too that have not answered at all. */
  ask(view: BucketView, isRepeat: boolean): void {
    const nowMs = this.#shared.env.now();
    for (const { name } of this.from.members) {
      if (name === this.#self.node || !isPresent(view, name)) continue;
      const source = this.#sourceOf(name);
      const isLate = source.copy === null ? isRepeat : nowMs - source.movedAtMs >= STALLED_MS;
      if (source.isWhole || (source.watch !== null && !isLate)) continue;
      source.watch ??= this.#self.monitor(source.acceptor);
      source.movedAtMs = nowMs;
      source.askedPages = source.nextPage;
      this.#askMore(source);
    }
  }

  /** Throws `bad_frame`; any page may have been the wrong one, so that member is asked from the first again. */
  take(page: SnapshotPage): void {
    const { name } = page.from;
    if (page.epoch !== this.config.epoch || !hasMember(this.from, page.from)) return;
    const source = this.#sources.get(name);
    if (source?.ticket !== page.ticket || source.isWhole) return;
    if (page.copy !== source.copy && page.page === 0) {
      // the first answer, or the copy before is gone there
      const { copy, size } = page;
      Object.assign(source, { copy, size, table: new ReceivedTable(), nextPage: 0, askedPages: 1 });
    }
    if (page.copy !== source.copy || page.page !== source.nextPage) return;
    const count = source.table.length + page.count;
    if (page.last ? count !== source.size : count >= source.size) {
      Object.assign(source, { copy: null, nextPage: 0 });
      throw malformed(`a snapshot of ${name} that does not end after the ${source.size} entries that it announced`);
    }
    source.table.add(page.runs, page.count);
    source.nextPage += 1;
    source.movedAtMs = this.#shared.env.now();
    source.window.onCome(page.page, source.movedAtMs);
    if (!page.last) return this.#askMore(source);
    source.isWhole = true;
    this.#unwatch(source);
    this.states.push({ epoch: page.epoch, floor: page.floor, clock: page.clock, entries: source.table });
  }

  /** True when the message says that a process which was asked is gone, or its node. */
  onMessage(message: unknown): boolean {
    if (!isAnyDown(message)) return false;
    for (const source of this.#sources.values()) {
      if (source.watch?.key !== message.ref.key) continue;
      source.watch = null;
      return true;
    }
    return false;
  }

  close(): void {
    for (const source of this.#sources.values()) this.#unwatch(source);
  }

  #unwatch(source: Source): void {
    if (source.watch !== null) this.#self.demonitor(source.watch, { flush: true });
    source.watch = null;
  }

  #sourceOf(name: NodeName): Source {
    const known = this.#sources.get(name);
    if (known !== undefined) return known;
    const { bucket, env } = this.#shared;
    const fresh: Source = {
      acceptor: tuple2(nameAtom(acceptorName(bucket)), nameAtom(name)),
      ticket: randomSecret(env),
      watch: null,
      copy: null,
      size: 0,
      table: new ReceivedTable(),
      nextPage: 0,
      askedPages: 0,
      window: new PageWindow(),
      movedAtMs: 0,
      isWhole: false,
    };
    this.#sources.set(name, fresh);
    return fresh;
  }

  #askMore(source: Source): void {
    const end = source.copy === null ? 1 : source.nextPage + source.window.size;
    for (; source.askedPages < end; source.askedPages++) {
      const { askedPages: page, ticket } = source;
      source.window.onAsked(page, source.movedAtMs);
      this.#self.send(source.acceptor, snapshotAskTerm({ from: this.#self.pid, config: this.config, page, ticket }));
    }
  }
}
