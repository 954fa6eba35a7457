/** Batches the outgoing messages of a proposer. All members get the same batch, so it is encoded once. */
import type { Env, Self, TimerHandle } from '../../../runtime/index.ts';
import { innerOf, nameAtom, TermWriter, tuple2 } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import type { Config, Key, Purge, RegisterRequest } from '../../paxos/messages.ts';
import { acceptorName } from '../names.ts';
import type { Needs } from '../context.ts';
import {
  createNonce,
  HINTS_MAX,
  pushRequest,
  REQUESTS_MAX,
  requestTerm,
  recipientIdOf,
  type RemoteMember,
  type ReplyBatch,
} from '../wire.ts';

interface Recipient extends RemoteMember {
  readonly place: number;
}

/** The outgoing batches of one epoch. */
export class Batches {
  readonly #self: Self;
  readonly #epoch: number;
  readonly #proposer: number;
  /** The remote members. The local acceptor is called directly. */
  readonly #members: readonly Recipient[];
  readonly #writer: TermWriter = new TermWriter(64 * 1024);
  /** The recipients of the current batch, as a bit mask of member indexes. */
  #places = 0;
  /** The number of requests in the current batch, not counting `chosen` hints. */
  #count = 0;
  #hints = 0;

  constructor(shared: Needs<'bucket' | 'env'>, self: Self, config: Config, proposer: number) {
    this.#self = self;
    this.#epoch = config.epoch;
    this.#proposer = proposer;
    const name = nameAtom(acceptorName(shared.bucket));
    this.#members = config.members.flatMap((member, place) => {
      if (member.name === self.node) return [];
      const to = tuple2(name, nameAtom(member.name));
      return [
        {
          place,
          to,
          recipientId: recipientIdOf(config.cluster, shared.bucket, member),
          nonce: createNonce(shared.env),
        },
      ];
    });
  }

  add(places: number, message: RegisterRequest): void {
    if (this.#members.length === 0) return;
    if (places !== this.#places) this.flush();
    this.#places = places;
    pushRequest(this.#writer, message);
    if (message.kind === 'chosen' ? ++this.#hints < HINTS_MAX : ++this.#count < REQUESTS_MAX) return;
    // A full batch is flushed at once, so that the acceptors work on it while this node builds the next one.
    this.flush();
    const { outside } = innerOf(this.#self).scheduler;
    for (const { to } of this.#members) outside.flush(to[1]);
  }

  /** Sends the current batch, as one message per recipient. */
  flush(): void {
    if (this.#writer.position === 0) return;
    const bytes = this.#writer.take();
    this.#count = this.#hints = 0;
    for (const member of this.#members) {
      if ((this.#places & (1 << member.place)) === 0) continue;
      this.#self.send(member.to, requestTerm(this.#self.pid, member, this.#epoch, this.#proposer, bytes));
    }
  }

  /**
   * Whether a batch of replies comes from a member that was asked. Only that member knows its nonce, and it may reply
   * only under its own index. In another epoch it may have another index, or none.
   */
  isFromRecipient({ nonce, place, epoch }: ReplyBatch): boolean {
    const recipient = this.#members.find((member) => member.nonce === nonce);
    return recipient !== undefined && (place === recipient.place || place < 0 || epoch !== this.#epoch);
  }
}

const PURGE_DELAY_MS = 1000;

/**
 * Delays the purging of tombstones by one to two seconds, and sends only the last purge of a key. A purge raises the
 * low-water mark, so a write that is still in flight with a lower ballot is refused. Its retry may be unable to tell
 * whether the write had been applied and purged, and then ends in `unknown`. The delay gives such writes time to
 * finish.
 */
export class PurgeDelay {
  readonly #env: Env;
  readonly #send: (messages: Iterable<Purge>) => void;
  #fresh: Map<Key, Purge> = new KeyMap();
  #held: Map<Key, Purge> = new KeyMap();
  #timer: TimerHandle | null = null;

  constructor(env: Env, send: (messages: Iterable<Purge>) => void) {
    this.#env = env;
    this.#send = send;
  }

  add(message: Purge): void {
    this.#held.delete(message.key);
    this.#fresh.set(message.key, message);
    this.#arm();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #arm(): void {
    this.#timer ??= this.#env.setTimer(PURGE_DELAY_MS, this.#onTime, true);
  }

  readonly #onTime = (): void => {
    this.#timer = null;
    const due = this.#held;
    this.#held = this.#fresh;
    this.#fresh = new KeyMap();
    if (this.#held.size > 0) this.#arm();
    if (due.size > 0) this.#send(due.values());
  };
}
