/** An actor's class, and what one thread has learned about it by running it. */
import { decodeValue } from '../key.ts';
import { construct, type Actor, type ActorContext } from './actor.ts';
import { actorError } from './error-messages.ts';
import type { Fields } from './fields.ts';
import { labelOf } from './messages.ts';
import type { Definition } from './options.ts';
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

  constructor(definition: Definition) {
    this.definition = definition;
  }

  initialState(encoded: string): InitialState {
    if (this.#initial?.encoded !== encoded) this.#initial = { encoded, value: decodeValue(encoded) };
    return this.#initial;
  }

  /** Creates an object that never gets a call. */
  constructIdle(key: string): Fields {
    const { type, Class } = this.definition;
    const refuse = (operation: string): never => {
      throw actorError('actor_outside_call', 'not-applied', { actor: labelOf(type, key), operation });
    };
    const ended = new AbortController();
    const { signal } = ended;
    const context: ActorContext = {
      key,
      signal,
      callId: '',
      setTimer: () => refuse('after'),
      cancelTimer: () => refuse('cancelTimer'),
      sender: () => refuse('send'),
      emit: () => refuse('emit'),
      destroy: () => refuse('destroy'),
      readRows: refuse,
      writeRow: refuse,
    };
    try {
      return construct(Class, context) as Actor & Fields;
    } finally {
      ended.abort();
    }
  }
}
