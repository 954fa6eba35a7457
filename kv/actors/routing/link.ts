/** The requests of one thread to the hosts of one type, and their answers. Those of one turn travel as one message. */
import { isPid, type Pid } from '../../../runtime/index.ts';
import type { Scheduler } from '../../../runtime/internal.ts';
import type { ChangesRequest } from '../../shards/committed-rows.ts';
import type { Changes } from '../../shards/pages.ts';
import type { ActorAnswer, SentCall } from '../call.ts';
import type { HostReport } from '../host-report.ts';
import type { Grant, PermitRequest } from '../permit-request.ts';
import type { Parcel } from '../message.ts';

/** By kind, a request and its answer. */
export interface Exchanges {
  call: readonly [SentCall, ActorAnswer];
  /** The answer says whether the parcels are durable in their inboxes. */
  mail: readonly [readonly [shard: number, stream: string, mustDrain: boolean, parcels: readonly Parcel[]], boolean];
  changes: readonly [ChangesRequest, Changes | null];
  /** Asks the owner of an actor to send its events as they commit, for a few seconds. */
  events: readonly [prefix: string, true];
  /** The answer is null if the host is not the limiter, or needs a request that is whole. */
  permits: readonly [PermitRequest, readonly Grant[] | null];
  /** The limiter tells a client that it has grants to collect. */
  offer: readonly [PermitRequest['kind'], true];
  /** Asks the holder of a log to store the messages in its outbox so far, and perhaps to clear the log. */
  flush: readonly [readonly [log: number, mustClear: boolean], boolean];
  /** Asks a host to read the map, which has changed. */
  map: readonly [null, boolean];
  /** An operator asks what a host is doing, or what one of its actors is. */
  report: readonly [key: string | null, HostReport];
  /** A host tells another how many of its actors have parked messages, and how many are blocked. */
  parked: readonly [readonly [host: Pid, parked: number, blocked: number], true];
}

export type Request = {
  [K in keyof Exchanges]: readonly [id: number, kind: K, body: Exchanges[K][0]];
}[keyof Exchanges];
export type Requests = readonly [from: Pid, session: string, requests: readonly Request[]];
/** An answer with the id `CHANGED` is the key of a row that the thread follows, and one with `EMITTED` an `Emitted`. */
export type Answer = readonly [id: number, answer: unknown];

export type Emitted = readonly [prefix: string, row: string];

export const CHANGED = 0;
export const EMITTED = -1;

const BATCH_BYTES = 1 << 20;

export function isRequests(message: unknown): message is Requests {
  return Array.isArray(message) && isPid(message[0]) && Array.isArray(message[2]);
}

/** Collects items by their receiver until the end of the turn. */
export class Batches<Item> {
  readonly #at: Scheduler;
  readonly #send: (to: Pid, items: readonly Item[]) => void;
  readonly #open = new Map<string, { readonly to: Pid; readonly items: Item[]; bytes: number }>();

  constructor(at: Scheduler, send: (to: Pid, items: readonly Item[]) => void) {
    this.#at = at;
    this.#send = send;
  }

  add(to: Pid, item: Item, bytes: number): void {
    let batch = this.#open.get(to.key);
    if (this.#open.size === 0) this.#at.env.endOfTurn(this.flush);
    if (batch === undefined) this.#open.set(to.key, (batch = { to, items: [], bytes: 0 }));
    batch.items.push(item);
    if ((batch.bytes += bytes) > BATCH_BYTES) this.flush();
  }

  readonly flush = (): void => {
    const batches = [...this.#open.values()];
    this.#open.clear();
    for (const { to, items } of batches) this.#send(to, items);
  };
}

export class Link {
  /** Called with the key of a row that has changed since it was read with `follows`. */
  onChanged: ((key: string) => void) | null = null;
  onEmitted: ((...emitted: Emitted) => void) | null = null;
  readonly #at: Scheduler;
  readonly #batches: Batches<Request>;
  readonly #pending = new Map<number, { readonly host: Pid; readonly onAnswer: (answer: never) => void }>();
  #lastId = CHANGED;

  /** The process `self` must pass the answers to `onAnswers`. */
  constructor(at: Scheduler, self: Pid) {
    const session = Buffer.from(at.env.randomBytes(12)).toString('base64url');
    this.#at = at;
    this.#batches = new Batches(at, (host, requests) =>
      at.send(self, host, [self, session, requests] satisfies Requests),
    );
  }

  /** Returns an id for `cancel`. The answer is null if the host was lost. */
  request<K extends keyof Exchanges>(
    host: Pid,
    kind: K,
    body: Exchanges[K][0],
    bytes: number,
    onAnswer: (answer: Exchanges[K][1] | null) => void,
  ): number {
    const id = ++this.#lastId;
    this.#pending.set(id, { host, onAnswer });
    this.#batches.add(host, [id, kind, body] as Request, bytes);
    return id;
  }

  /** Ignores the answer. The host may still serve the request. */
  cancel(id: number): void {
    this.#pending.delete(id);
  }

  /** Resolves to null if the host is lost, or does not answer in time. */
  ask<K extends keyof Exchanges>(
    host: Pid,
    kind: K,
    body: Exchanges[K][0],
    bytes: number,
    timeoutMs: number,
  ): Promise<Exchanges[K][1] | null> {
    const { timers } = this.#at;
    return new Promise((resolve) => {
      const timer = timers.add(timeoutMs, () => (this.cancel(id), resolve(null)));
      const id = this.request(host, kind, body, bytes, (answer) => (timers.drop(timer), resolve(answer)));
    });
  }

  onAnswers(answers: readonly Answer[]): void {
    for (const [id, answer] of answers) {
      if (id === CHANGED) this.onChanged?.(answer as string);
      else if (id === EMITTED) this.onEmitted?.(...(answer as Emitted));
      else this.#settle(id, answer);
    }
  }

  /** Answers the requests to these hosts with null. */
  abandon(isLost: (host: Pid) => boolean): void {
    for (const [id, { host }] of [...this.#pending]) if (isLost(host)) this.#settle(id, null);
  }

  #settle(id: number, answer: unknown): void {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    pending?.onAnswer(answer as never);
  }
}
