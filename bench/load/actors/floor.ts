/**
 * The floor of durable actors: only the work that owned shards and group commit require. Each instance owns a share of
 * the counters, a request to another instance crosses a socket, and every reply follows a durable commit. There is no
 * recovery, no log of results, no term codec and, on Postgres, no hop between threads.
 */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { createState, nextMessage, receiveMessage, type CounterState, type Message } from './counter.ts';
import type { Changes, Envelope, FloorStore } from './floor-stores.ts';
import type { Ledger, System, Workloads } from './workloads.ts';

const SHARDS = 16;
const INSTANCES_MAX = 64;

type Question =
  | { readonly kind: 'call'; readonly key: number; readonly to?: number }
  | { readonly kind: 'send'; readonly key: number; readonly message: Message }
  | { readonly kind: 'read'; readonly key: number };

type Packet =
  | (Question & { readonly id: number; readonly from: number })
  | (Envelope & { readonly kind: 'notice' })
  | { readonly kind: 'reply'; readonly id: number; readonly result: unknown };

interface Group extends Changes {
  /** The replies that wait for the commit, each with its receiver. */
  readonly replies: [number, Packet][];
}

const emptyGroup = (): Group => ({ heads: new Set(), sent: [], taken: [], replies: [] });
const ignore = (): void => undefined;

export class Floor implements System {
  readonly workloads: Workloads;
  readonly #store: FloorStore;
  readonly #self: number;
  readonly #instances: number;
  readonly #states = new Map<number, CounterState>();
  readonly #waiting = new Map<number, (result: unknown) => void>();
  readonly #batches: (Packet[] | undefined)[] = [];
  #peers: Socket[] = [];
  #group = emptyGroup();
  #isWriting = false;
  #serial = 0;
  #handled = 0;

  constructor(store: FloorStore, ledger: Ledger) {
    this.#store = store;
    this.#self = ledger.place.self;
    this.#instances = ledger.place.instances;
    const call = (key: number): Promise<number> => this.#ask(this.#ownerOf(key), { kind: 'call', key });
    const transfer = (key: number, to: number): Promise<number> =>
      this.#ask(this.#ownerOf(key), { kind: 'call', key, to });
    const send = (key: number, message: Message): Promise<unknown> =>
      this.#ask(store.hasSharedInboxes ? this.#self : this.#ownerOf(key), { kind: 'send', key, message });
    this.workloads = {
      call: () => ledger.call(ledger.nextKey(), call),
      send: () => ledger.send(send),
      transfer: () => ledger.transfer(transfer),
    };
  }

  /** Resolves to the port. */
  async listen(): Promise<number> {
    const server = createServer((socket) => {
      createInterface(socket.on('error', ignore))
        .on('error', ignore)
        .on('line', (line) => (JSON.parse(line) as Packet[]).forEach((packet) => this.#receive(packet)));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }

  connect(ports: readonly number[]): void {
    this.#peers = ports.map((port) => connect({ port, host: '127.0.0.1', noDelay: true }).on('error', ignore));
  }

  read(key: number): Promise<CounterState> {
    return this.#ask(this.#ownerOf(key), { kind: 'read', key });
  }

  handled(): number {
    return this.#handled;
  }

  #ownerOf(key: number): number {
    return (key % SHARDS) % this.#instances;
  }

  #ask<Result>(owner: number, question: Question): Promise<Result> {
    return new Promise((resolve) => {
      const id = ++this.#serial;
      this.#waiting.set(id, resolve as (result: unknown) => void);
      this.#post(owner, { id, from: this.#self, ...question });
    });
  }

  /** The packets of one turn of the event loop share a write. */
  #post(to: number, packet: Packet): void {
    if (to === this.#self) return this.#receive(packet);
    const waiting = this.#batches[to];
    if (waiting !== undefined) return void waiting.push(packet);
    const batch = (this.#batches[to] = [packet]);
    setImmediate(() => {
      this.#batches[to] = undefined;
      this.#peers[to]?.write(`${JSON.stringify(batch)}\n`);
    });
  }

  #receive(packet: Packet): void {
    if (packet.kind === 'reply') {
      this.#waiting.get(packet.id)?.(packet.result);
      this.#waiting.delete(packet.id);
      return;
    }
    const group = this.#nextGroup();
    if (packet.kind === 'notice') {
      receiveMessage(this.#change(packet.key), packet.message);
      group.taken.push(packet.id);
      return;
    }
    group.replies.push([packet.from, { kind: 'reply', id: packet.id, result: this.#answer(packet) }]);
  }

  #answer(question: Question): unknown {
    if (question.kind === 'read') return this.#states.get(question.key);
    if (question.kind === 'send') return this.#enqueue(question.key, question.message);
    const state = this.#change(question.key);
    if (question.to !== undefined) this.#enqueue(question.to, nextMessage(state));
    return ++state.count;
  }

  /** A method works on a copy of the state, because an engine must be able to roll it back. */
  #change(key: number): CounterState {
    const state = structuredClone(this.#states.get(key) ?? createState());
    this.#states.set(key, state);
    this.#group.heads.add(key);
    return state;
  }

  #enqueue(key: number, message: Message): void {
    const id = ++this.#serial * INSTANCES_MAX + this.#self;
    this.#group.sent.push({ owner: this.#ownerOf(key), key, id, message });
  }

  /** Returns the changes that the next commit covers. */
  #nextGroup(): Group {
    if (!this.#isWriting) setImmediate(() => void this.#flush());
    this.#isWriting = true;
    return this.#group;
  }

  async #flush(): Promise<void> {
    for (let group = this.#group; group.replies.length + group.taken.length > 0; group = this.#group) {
      this.#group = emptyGroup();
      await this.#store.commit(group, this.#states);
      this.#handled += group.taken.length;
      for (const envelope of group.sent) this.#post(envelope.owner, { kind: 'notice', ...envelope });
      for (const [to, reply] of group.replies) this.#post(to, reply);
    }
    this.#isWriting = false;
  }
}
