/**
 * Lets a node link only to instances that use the same live store. A copy of the store has the cookie and the leases of
 * the original's instances, so an instance on the copy would otherwise call their actors and singletons.
 *
 * A lease that this node finds at its start proves nothing, so the node refuses the lease's owner until that owner has
 * written a lease again. To save waiting for a renewal, the node rewrites the cookie's register, and every running
 * instance answers that by renewing its lease.
 */
import type { Atom, Self } from '../../../runtime/index.ts';
import {
  innerOf,
  isOnOtherMachine,
  NO_EVENTS,
  onAbort,
  type LinkKind,
  type NodeThread,
  type Scheduler,
} from '../../../runtime/internal.ts';
import type { Backend } from '../../backends/backend.ts';
import { bytesOf, KEEP, registerKey, termIn, type HintListener, type Registers } from '../../backends/registers.ts';
import { randomId } from '../../random-id.ts';
import { pause } from '../../waiting.ts';
import {
  leaseIdOf,
  leaseIn,
  leaseKey,
  LEASES,
  listLeases,
  type LeaseId,
  type LeaseRecord,
} from '../../coordination/leases/lease.ts';
import { callService, OPERATION_MS } from '../../coordination/lock-server/client.ts';
import { asStoreError } from '../../errors.ts';
import { incarnationAt } from '../incarnation.ts';
import { isGuestName } from './guest-name.ts';
import { BackendRelay } from './relay.ts';

const COOKIE_KEY = registerKey('cookie', '$node', 'cookie', 'default');
/** Behind a pooler, an instance sees a change after up to 500 ms. One that answers later is linked then. */
const ANSWER_MS = 1500;
const POLL_MS = 25;

export interface LinkSettings {
  /** The application has chosen a cookie, so the one in the backend is not used. */
  readonly hasCookie: boolean;
  /** The relay cannot check certificates, so instances with TLS link only directly. */
  readonly hasTls: boolean;
}

export class Links {
  readonly relay: BackendRelay | null;
  readonly #thread: NodeThread;
  readonly #at: Scheduler;
  readonly #signal: AbortSignal;
  readonly #registers: Registers;
  readonly #hasCookie: boolean;
  /** The versions of the leases that were found. It is null until they are known. */
  #found: Map<LeaseId, number> | null = null;
  readonly #refused = new Set<Atom>();
  /** The instances with a lease that have proved to use this store. */
  readonly #admitted = new Set<string>();
  #hasAnswer = false;

  constructor(self: Self, registers: Backend, { hasCookie, hasTls }: LinkSettings) {
    this.#at = innerOf(self).scheduler;
    const thread = (this.#thread = this.#at.outside as NodeThread);
    this.#signal = self.signal;
    this.#registers = registers;
    this.#hasCookie = hasCookie;
    this.relay = thread.relay = hasTls
      ? null
      : new BackendRelay({
          env: this.#at.env,
          node: self.node,
          nodes: () => [...this.#admitted],
          post: (node, datagram) => registers.post(node, datagram),
          accept: (connection) => thread.network?.accept(connection) ?? (connection.destroy(), NO_EVENTS),
        });
    onAbort(self.signal, () => {
      thread.relay = null;
      this.relay?.drop(self.node);
    });
    const onLease: HintListener = (hint) =>
      void (hint?.bytes != null && this.#observe(leaseIdOf(hint.key), hint.version, leaseIn({ bytes: hint.bytes })));
    onAbort(self.signal, registers.onChange(LEASES, onLease));
    onAbort(
      self.signal,
      registers.onChange({ kind: 'key', key: COOKIE_KEY }, (hint) => hint && this.#found !== null && this.answer()),
    );
  }

  /**
   * Checks the instances that the store names, and adopts its cookie. Until then, the node has a random cookie or that
   * of the application. Rejects with a `StoreError`.
   */
  async join(): Promise<void> {
    const { env, outside, nodeName } = this.#at;
    this.#found = null;
    this.#admitted.clear();
    const all = await listLeases(this.#registers);
    const others = all.filter(({ record }) => record.server.nodeAtom !== nodeName);
    for (const { record } of others) {
      this.#refused.add(record.server.nodeAtom);
      await outside.setCookie(record.server.nodeAtom, randomId(env, 32));
    }
    this.#found = new Map(all.map(({ id, version }) => [id, version]));
    this.#hasAnswer = false;
    const fresh = bytesOf(randomId(env, 32));
    const { current } = await this.#registers.change(COOKIE_KEY, (found) => found.bytes ?? fresh);
    const incarnation = incarnationAt(this.#at, false);
    const expected = others.filter(({ record }) => !incarnation.hasEnded(record.incarnation));
    const isComplete = await this.#awaitAnswers(
      new Map(expected.map(({ id, record }) => [id, record.server.nodeAtom])),
    );
    // The store may be a copy. With a new cookie, its instances stay apart even after the copied leases have expired.
    if (!isComplete && !this.#hasAnswer)
      await this.#registers.change(COOKIE_KEY, (found) => (found.bytes === current.bytes ? fresh : KEEP));
    await this.#adoptCookie();
  }

  kindOf(node: string): LinkKind | undefined {
    return this.#thread.network?.linkTo(node);
  }

  /**
   * Admits an instance unless it is refused, and tries a direct link. The cookie is read first, because its hint may
   * have been lost.
   */
  connect(node: Atom): void {
    if (this.#found === null || this.#refused.has(node)) return;
    this.#admitted.add(node.name);
    const kind = this.kindOf(node.name);
    const isNeeded = kind === undefined && this.#thread.needsAllNodes;
    // A command dials for itself. A direct link from here could replace its relay, and so fail its only call.
    const mayProbe = kind !== 'direct' && !isOnOtherMachine(node.name) && !isGuestName(node.name);
    if (!isNeeded && !mayProbe) return;
    const dial = (): void => (isNeeded ? this.#thread.watchNode(node) : this.#thread.network?.probe(node.name));
    this.#adoptCookie().then(() => this.#signal.aborted || dial(), asStoreError);
  }

  /** `successorMs` is the time since which the node has had another lease. */
  onLeaseEnd(node: string, successorMs?: number): void {
    if (successorMs === undefined) this.#admitted.delete(node);
    this.relay?.drop(node, successorMs);
  }

  /** Shows the other instances that this node uses the store. If that fails, its next renewal does. */
  answer(): void {
    const renew = async (): Promise<void> => {
      await this.#adoptCookie();
      const lease = await callService(this.#at, { kind: 'lease' }, OPERATION_MS);
      if (lease !== null)
        await this.#registers.change(leaseKey(lease), (found) => found.bytes ?? KEEP, { isUrgent: true });
    };
    renew().catch(asStoreError);
  }

  /** Resolves to whether each of the leases was renewed or deleted in time. */
  async #awaitAnswers(expected: ReadonlyMap<LeaseId, Atom>): Promise<boolean> {
    const { env } = this.#at;
    const untilMs = env.now() + ANSWER_MS;
    for (let isWaiting = expected.size > 0; isWaiting;) {
      if (env.now() >= untilMs) return false;
      await pause(env, POLL_MS, this.#signal);
      const leases = await listLeases(this.#registers);
      for (const { id, version, record } of leases) this.#observe(id, version, record);
      isWaiting = leases.some(({ id }) => this.#refused.has(expected.get(id) as Atom));
    }
    return true;
  }

  #observe(id: LeaseId, version: number, value: LeaseRecord | null): void {
    if (this.#found === null || value === null || version <= (this.#found.get(id) ?? 0)) return;
    const node = value.server.nodeAtom;
    this.#hasAnswer = true;
    if (this.#refused.delete(node)) void this.#at.outside.setCookie(node, null);
  }

  async #adoptCookie(): Promise<void> {
    const { outside, nodeName } = this.#at;
    const found = this.#hasCookie ? null : termIn(await this.#registers.read(COOKIE_KEY));
    if (found !== null) await outside.setCookie(nodeName, found as string);
  }
}
