/** The connection of one thread to the lock server of its node. It reconnects when the server restarts. */
import { isDown, isTuple, type Pid, type Self } from '../../../runtime/index.ts';
import { innerOf, onAbort, refuseNextTurn, type Scheduler } from '../../../runtime/internal.ts';
import type { RegisterKey } from '../../backends/registers.ts';
import { noQuorum, type StoreError } from '../../errors.ts';
import { proposerName, standInName } from '../../bucket/names.ts';
import { castTerm, STOPPING } from '../../servers/casts.ts';
import { markInternal, sleepInProcess } from '../../servers/processes.ts';
import { isString, object } from '../../servers/shape.ts';
import { coordinationError } from '../error-messages.ts';
import {
  fromSentError,
  LOCK_BUCKET,
  LOCK_SERVER,
  type ChannelCommand,
  type ChannelEvent,
  type LeaseEvent,
  type LiveEntry,
  type OpenChannel,
  type ServiceCall,
  type ServiceReplies,
} from './messages.ts';
import { ThreadLease } from './thread-lease.ts';

/** After `disconnected` the channel is opened again on the next server. After `closed` there is no next server. */
export type ClientEvent = ChannelEvent | { readonly kind: 'disconnected' } | { readonly kind: 'closed' };

export interface Channel {
  readonly send: (command: Exclude<ChannelCommand, OpenChannel>) => void;
  /** Stops the delivery of events, without notifying the server. */
  forget(): void;
}

/** Channel 0 carries the events of the lease. */
type AddressedEvent = readonly [channel: number, event: LeaseEvent | ChannelEvent];

interface Opened {
  readonly request: OpenChannel;
  readonly listener: (event: ClientEvent) => void;
}

const RECONNECT_MS = 20;
/** The server enforces the timeouts of operations. The client waits this much longer, in case the server is blocked. */
const CALL_GRACE_MS = 1000;

const SERVICE_NAMES = [LOCK_SERVER, proposerName(LOCK_BUCKET), standInName(LOCK_BUCKET)];

const clients: WeakMap<Scheduler, ServiceClient> = new WeakMap();

/** Whether the node has a lock server, or will have one again when the server or the system thread has restarted. */
export function isServiceExpected(at: Scheduler): boolean {
  return SERVICE_NAMES.some((name) => at.whereis(name) !== undefined);
}

export function noServiceError(at: Scheduler): StoreError {
  return coordinationError(
    at.whereis(STOPPING) === undefined ? 'no_lock_service' : 'lock_service_ended',
    'not-applied',
    {},
  );
}

/** @throws `no_bucket`, or `stopped` during a shutdown. */
export function clientAt(at: Scheduler): ServiceClient {
  let client = clients.get(at);
  if (client !== undefined) return client;
  if (!isServiceExpected(at)) throw noServiceError(at);
  clients.set(at, (client = new ServiceClient(at)));
  return client;
}

export class ServiceClient {
  readonly lease: ThreadLease;
  /** Aborts when the node has no lock server any more. */
  readonly closed: AbortSignal | undefined;
  readonly #at: Scheduler;
  readonly #pid: Pid;
  readonly #channels = new Map<number, Opened>();
  #server: Pid | undefined;
  #lastId = 0;

  constructor(at: Scheduler) {
    this.lease = new ThreadLease(at.env, () => this.#readQueuedEvents());
    this.#at = at;
    this.#server = at.whereis(LOCK_SERVER);
    this.#pid = at.spawn((self) => this.#run(self));
    // The node may stop before the process has started.
    this.closed = at.find(this.#pid)?.signal;
    onAbort(this.closed, () => {
      clients.delete(at);
      this.#disconnect('closed');
    });
  }

  open(request: OpenChannel, listener: Opened['listener']): Channel {
    const id = ++this.#lastId;
    this.#channels.set(id, { request, listener });
    this.#send(id, request);
    return {
      send: (command) =>
        this.#server === undefined && command.kind === 'close' ? this.#drop(id) : this.#send(id, command),
      forget: () => void this.#channels.delete(id),
    };
  }

  /** Opens a channel, and returns the function that closes it. */
  subscribe(request: OpenChannel, listener: Opened['listener']): () => void {
    const channel = this.open(request, listener);
    return () => {
      channel.forget();
      channel.send({ kind: 'close' });
    };
  }

  #send(id: number, command: ChannelCommand): void {
    // The spread comes last. On Node.js 20, a field after a spread costs more than sending the message.
    if (this.#server !== undefined)
      this.#at.send(this.#pid, this.#server, castTerm({ client: this.#pid, id, ...command }));
  }

  #drop(id: number): void {
    this.#channels.get(id)?.listener({ kind: 'released' });
  }

  async #run(self: Self): Promise<void> {
    markInternal(self);
    innerOf(self).duty = 'service';
    do {
      if (this.#server !== undefined) await this.#receiveUntilDown(self, this.#server);
      await sleepInProcess(self, RECONNECT_MS);
      this.#server = this.#at.whereis(LOCK_SERVER);
      for (const [id, { request }] of this.#channels) this.#send(id, request);
    } while (isServiceExpected(this.#at));
  }

  async #receiveUntilDown(self: Self, server: Pid): Promise<void> {
    const isServerDown = isDown(self.monitor(server));
    for (let message; !isServerDown((message = await self.receive()));) if (isEvent(message)) this.#onEvent(message);
    this.#disconnect('disconnected');
  }

  #readQueuedEvents(): void {
    const process = this.#at.find(this.#pid);
    for (let message; (message = process?.takeFirst(isEvent) ?? null) !== null;) this.#onEvent(message);
  }

  #onEvent([id, event]: AddressedEvent): void {
    if (id === 0) this.lease.onEvent(event as LeaseEvent);
    else this.#channels.get(id)?.listener(event as ChannelEvent);
  }

  #disconnect(kind: 'disconnected' | 'closed'): void {
    this.#server = undefined;
    for (const { listener } of [...this.#channels.values()]) listener({ kind });
  }
}

const hasKind = object({ kind: isString });

function isEvent(message: unknown): message is AddressedEvent {
  return isTuple(message) && typeof message[0] === 'number' && hasKind(message[1]);
}

/**
 * Sends a request to the lock server and resolves to its reply. A call is a channel that closes with its first event,
 * so it needs no process or monitor of its own.
 */
export function callService<C extends ServiceCall>(
  at: Scheduler,
  call: C,
  timeoutMs: number,
): Promise<ServiceReplies[C['kind']]> {
  if (at.whereis(LOCK_SERVER) === undefined)
    return refuseNextTurn(at.env, isServiceExpected(at) ? noQuorum(LOCK_BUCKET) : noServiceError(at));
  return new Promise((resolve, reject) => {
    const channel = clientAt(at).open(call, (event) => {
      channel.forget();
      if (timer !== null) at.timers.drop(timer);
      if (event.kind === 'reply') resolve(event.value as ServiceReplies[C['kind']]);
      else if (event.kind === 'failed') reject(fromSentError(event.error));
      else reject(coordinationError('lock_service_ended', 'not-applied', {}));
    });
    const onTimeout = (): void => {
      channel.forget();
      reject(coordinationError('lock_service_timeout', 'not-applied', { timeoutMs }));
    };
    const timer = timeoutMs === Infinity ? null : at.timers.add(timeoutMs + CALL_GRACE_MS, onTimeout);
  });
}

/** The default timeout of one operation on a register. */
export const OPERATION_MS = 10_000;

/** A linearizable read of the holders and waiters of a lock, in their order. Rejects with `no_quorum` or `timeout`. */
export async function liveEntries(at: Scheduler, key: RegisterKey): Promise<readonly LiveEntry[]> {
  return (await callService(at, { kind: 'queue', key }, OPERATION_MS)).entries;
}

/** The first holder of a lock, or null. Rejects as `liveEntries` does. */
export async function currentHolder(at: Scheduler, key: RegisterKey): Promise<LiveEntry | null> {
  return (await liveEntries(at, key)).find(({ token }) => token !== null) ?? null;
}
