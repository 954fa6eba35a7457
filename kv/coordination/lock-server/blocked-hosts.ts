/**
 * Takes the holds of actor hosts from a thread that stays blocked (kv/paxos/PROTOCOL.md, 10.12). The system thread
 * renews the lease, so such a host would otherwise keep its actors for ever.
 */
import type { Pid } from '../../../runtime/index.ts';
import { describeValue, type Scheduler } from '../../../runtime/internal.ts';
import { nameInKey } from '../../backends/registers.ts';
import { log } from '../log-messages.ts';
import type { TrackedRequest } from './local-queue.ts';
import type { LockTable } from './lock-table.ts';
import type { LockEvent } from './messages.ts';

/** A short lease must not make a pause for garbage collection move actors. */
const BLOCKED_MS_MIN = 10_000;

interface Probe {
  readonly sentMs: number;
  isSuspended: boolean;
}

export class BlockedHosts {
  readonly #at: Scheduler;
  readonly #table: LockTable;
  readonly #limitMs: number;
  /** The unanswered probes. Each hold has its own, because it may be granted while its thread is blocked. */
  readonly #probes = new WeakMap<TrackedRequest, Probe>();

  constructor(at: Scheduler, table: LockTable, leaseMs: number) {
    this.#at = at;
    this.#table = table;
    this.#limitMs = Math.max(leaseMs, BLOCKED_MS_MIN);
  }

  /**
   * Must be called before each renewal is sent to a thread. A thread that resumes reads its events one by one, so a
   * recent renewal ahead of `lost` would make a hold look valid after its removal. `suspended` therefore precedes every
   * renewal that is newer than the unanswered probe, and the older ones have expired when the hold is removed.
   */
  check(client: Pid, requests: Map<number, TrackedRequest>, send: (id: number, event: LockEvent) => void): void {
    const nowMs = this.#at.env.now();
    const types: string[] = [];
    let answer: Promise<unknown> | undefined;
    for (const [id, request] of requests) {
      if (request.spec.lockKind !== 'actors' || request.state !== 'held') continue;
      const probe = this.#probes.get(request);
      if (probe === undefined) {
        answer ??= this.#at.processInfo(client);
        void this.#awaitAnswer(request, answer, () => send(id, { kind: 'resumed' }));
      } else if (nowMs - probe.sentMs >= this.#limitMs) {
        send(id, { kind: 'lost', reason: 'holder_blocked' });
        this.#table.release(request);
        types.push(describeValue(nameInKey(request.spec.key)));
      } else if (!probe.isSuspended) {
        probe.isSuspended = true;
        send(id, { kind: 'suspended' });
      }
    }
    if (types.length > 0) log(this.#at, { code: 'actor_host_blocked', types, limitMs: this.#limitMs });
  }

  async #awaitAnswer(request: TrackedRequest, answer: Promise<unknown>, resume: () => void): Promise<void> {
    const probe: Probe = { sentMs: this.#at.env.now(), isSuspended: false };
    this.#probes.set(request, probe);
    await answer;
    this.#probes.delete(request);
    if (probe.isSuspended && request.state === 'held') resume();
  }
}
