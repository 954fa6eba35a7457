/** An actor's class, and what one thread has learned about it by running it. */
import { decodeValue } from '../../key.ts';
import { construct, type Actor, type ActorContext } from '../actor.ts';
import { labelOf } from '../address.ts';
import { actorError } from '../error-messages.ts';
import type { Definition } from '../definition.ts';
import type { Fields } from './fields.ts';
import { Repeatability } from './repeatable.ts';

/** Activations with the same initial state share this object, so `value` must never reach the application. */
export interface InitialState {
  readonly encoded: string;
  readonly value: unknown;
}

export class ClassProfile {
  readonly definition: Definition;
  readonly repeatability: Repeatability = new Repeatability();
  #initial: InitialState | null = null;
  #readsState: boolean | undefined;

  constructor(definition: Definition) {
    this.definition = definition;
  }

  initialState(encoded: string): InitialState {
    if (this.#initial?.encoded !== encoded) this.#initial = { encoded, value: decodeValue(encoded) };
    return this.#initial;
  }

  /** Whether the constructor reads `this.state`. Only then is the object a proxy, which stack traces name as such. */
  constructorReadsState(key: string): boolean {
    if (this.#readsState !== undefined) return this.#readsState;
    let reads = false;
    this.constructIdle(key, (state) => ((reads = true), state));
    return (this.#readsState = reads);
  }

  /** Creates an object that never gets a call. See `construct`. */
  constructIdle(key: string, lend?: (state: unknown) => unknown): Fields {
    const { type, create } = this.definition;
    const refuse = (operation: string): never => {
      throw actorError('actor_outside_call', 'not-applied', { actor: labelOf(type, key), operation });
    };
    const ended = new AbortController();
    const { signal } = ended;
    const context: ActorContext = {
      key,
      signal,
      callId: '',
      runMember: () => undefined,
      setTimer: () => refuse('after'),
      cancelTimer: () => refuse('cancelTimer'),
      sender: () => refuse('send'),
      emit: () => refuse('emit'),
      destroy: () => refuse('destroy'),
      readRows: refuse,
      writeRow: refuse,
    };
    try {
      return construct(create, context, lend) as Actor & Fields;
    } finally {
      ended.abort();
    }
  }
}
