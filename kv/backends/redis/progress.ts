/**
 * Recognizes servers that have gone back in time, as after a start from an old snapshot.
 *
 * The progress of a server is its epoch and its number of writes, as a string that only ever increases within one
 * store. An instance remembers the progress in each reply, and stores what it knows on the servers with each write. A
 * server is stale if it has less progress than an instance or another server has seen.
 */
import type { Status, Statuses } from './status.ts';

interface Seen {
  readonly cluster: string | undefined;
  readonly session: string;
  progress: string;
}

export class Progress {
  /** The last state in which each server was trusted, by address. */
  readonly #seen: Map<string, Seen> = new Map();

  /** Returns whether the server has continued from older data than this instance has seen. */
  onStatus(address: string, { isTrusted, config, session, progress, resumedAt }: Status): boolean {
    if (!isTrusted) return false;
    const before = this.#seen.get(address);
    this.#seen.set(address, { cluster: config?.cluster, session, progress });
    const isResumed = resumedAt !== '' && before?.session !== session;
    return isResumed && before !== undefined && before.cluster === config?.cluster && resumedAt < before.progress;
  }

  onVote(address: string, progress: string): void {
    const seen = this.#seen.get(address);
    if (seen !== undefined) seen.progress = progress;
  }

  /** Call it when a loss of data has been reported, so that it is reported once. */
  forget(): void {
    this.#seen.clear();
  }

  /** The argument with which a script notices that the server has gone back since its last reply. */
  expectedOf(address: string): string {
    const seen = this.#seen.get(address);
    return seen === undefined ? '' : seen.session + seen.progress;
  }

  /** The highest progress that the server is known to have had in that store. */
  knownOf(address: string, cluster: string | undefined, statuses: Statuses): string {
    const seen = this.#seen.get(address);
    let known = seen !== undefined && seen.cluster === cluster ? seen.progress : '';
    // After a rollback, the others may still have a progress that the server has lost.
    if (statuses.get(address)?.isTrusted === true) return known;
    for (const { config, witnessed } of statuses.values()) {
      const progress = witnessed[address] ?? '';
      if (config?.cluster === cluster && progress > known) known = progress;
    }
    return known;
  }

  /** The addresses of the servers that are not trusted and are known to lack writes that they had. */
  staleIn(statuses: Statuses): string[] {
    const isStale = ([address, { isTrusted, config, progress }]: readonly [string, Status]): boolean =>
      !isTrusted && progress < this.knownOf(address, config?.cluster, statuses);
    return [...statuses].filter(isStale).map(([address]) => address);
  }
}
