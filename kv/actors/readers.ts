/** Runs read-only methods beside the actor's turn, each on a snapshot that is durable. */
import { abortWith } from '../../runtime/internal.ts';
import type { ActorParts } from './actor-parts.ts';
import { actorError } from './error-messages.ts';
import type { Invocation } from './instance.ts';
import { failed, labelOf, type Outcome } from './messages.ts';
import { CALL_MS_MAX } from './options.ts';

export class Readers {
  readonly #actor: ActorParts;
  readonly #running = new Set<Promise<Outcome>>();

  constructor(actor: ActorParts) {
    this.#actor = actor;
  }

  /** Rejects with a `StoreError` if the activation ends. */
  async run(invocation: Invocation): Promise<Outcome> {
    const actor = this.#actor;
    const start = (): { readonly read: Promise<Outcome> } => ({ read: this.#read(invocation) });
    // A later call could destroy the actor again, so the snapshot is taken in the turn that opens it.
    const open = async (): Promise<{ readonly read: Promise<Outcome> | Outcome }> => {
      const failure = await actor.runner.open(invocation);
      return failure === null ? start() : { read: failure };
    };
    return (actor.instance.isOpen ? start() : await actor.perform(open)).read;
  }

  /** Resolves when the snapshots that exist now are no longer in use. */
  ended(): Promise<unknown> {
    return Promise.allSettled(this.#running);
  }

  #read(invocation: Invocation): Promise<Outcome> {
    const actor = this.#actor;
    const { at, type, key, signal } = actor;
    const ending = new AbortController();
    const run = actor.instance.prepareRead(invocation, ending.signal);
    const read = new Promise<Outcome>((resolve, reject) => {
      const unlisten = abortWith(signal, ending);
      const onLate = (): void => {
        const fields = { call: labelOf(type, key, invocation.method), limit: CALL_MS_MAX };
        resolve(failed(actorError('actor_method_stuck', 'unknown', fields)));
        ending.abort();
      };
      const watchdog = at.env.setTimer(CALL_MS_MAX, onLate, true);
      ending.signal.addEventListener('abort', () => reject(actor.endedError()));
      void actor
        .whenDurable()
        .then(run)
        .then(resolve, reject)
        .finally(() => (watchdog.cancel(), unlisten()));
    });
    const forget = (): void => void this.#running.delete(read);
    this.#running.add(read);
    read.then(forget, forget);
    return read;
  }
}
