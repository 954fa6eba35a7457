/**
 * Removes the heads that a crashed host had claimed for actors that stored nothing. Only a release deletes such a head,
 * and a wake-up for each would cost every new actor two writes. Instead, a host has one _flag_ from its first empty
 * head until it has released all its actors. The heads are searched only if a host has left its flag behind.
 */
import type { Pid } from '../../runtime/index.ts';
import { bytesOf, listRegisters, nameInKey, registerKey, type RegisterKey } from '../backends/registers.ts';
import type { Members } from '../coordination/placement/members.ts';
import { registersAt } from '../coordination/registers.ts';
import { ignoreStoreError } from '../coordination/retry.ts';
import { HOSTS, rangeIn } from './addresses.ts';
import type { PatrolHost } from './patrol.ts';
import { actorIn, actorRange, existsByHead, HEAD_BYTES } from './record.ts';
import { create, remove } from './side-registers.ts';

export interface FlaggingHost extends PatrolHost {
  readonly pid: Pid;
  readonly members: Members;
  /** Activates the actor, whose release then deletes an empty head. */
  wake(key: string): Promise<unknown>;
}

/** The search waits until a failover is over. */
const DELAY_MS = 60_000;

export class AbandonedHeads {
  readonly #host: FlaggingHost;
  readonly #flag: RegisterKey;
  #flagged: Promise<unknown> | null = null;
  #isDue = false;

  constructor(host: FlaggingHost) {
    this.#host = host;
    this.#flag = registerKey(host.type, HOSTS, host.type, host.pid);
  }

  onEmptyHead(): void {
    this.#flagged ??= create(registersAt(this.#host.at), this.#flag, bytesOf(0)).catch((error: unknown) => {
      ignoreStoreError(error);
      this.#flagged = null;
    });
  }

  /** Must be called when a stopping host has released all its actors. */
  async onReleased(): Promise<void> {
    if (this.#flagged === null) return;
    await this.#flagged;
    await remove(registersAt(this.#host.at), this.#flag).catch(ignoreStoreError);
  }

  /** Must be called at the start, and after each change of the members. */
  searchLater(): void {
    const { at, signal } = this.#host;
    const search = (): void => {
      this.#isDue = false;
      this.#search().catch((error: unknown) => (ignoreStoreError(error), this.searchLater()));
    };
    if (!this.#isDue && !signal.aborted) at.env.setTimer(DELAY_MS, search, true);
    this.#isDue = true;
  }

  async #search(): Promise<void> {
    const host = this.#host;
    const { at, type, signal, members } = host;
    const registers = registersAt(at);
    if (signal.aborted || !host.owns(0)) return;
    const abandoned: RegisterKey[] = [];
    for await (const { key } of listRegisters(registers, rangeIn(HOSTS, type)))
      if (!(await members.isAlive(nameInKey(key) as Pid))) abandoned.push(key);
    if (abandoned.length === 0) return;
    for await (const { key, bytes } of listRegisters(registers, actorRange(type), { valueBytes: HEAD_BYTES })) {
      if (signal.aborted) return;
      const owner = existsByHead(bytes) === false ? actorIn(await registers.read(key))?.owner : null;
      if (owner != null && !(await members.isAlive(owner))) await host.wake(nameInKey(key) as string);
    }
    for (const flag of abandoned) await remove(registers, flag);
  }
}
