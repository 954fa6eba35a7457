/** An actor's class, and what one thread has learned about it by running it. */
import { decodeValue } from '../key.ts';
import { construct, type ActorContext } from './actor.ts';
import { aliasesIn, hookSourceIn, mayCompute, mayWait, sourceOf } from './class-source.ts';
import { actorError } from './error-messages.ts';
import type { FieldPath } from './fields.ts';
import { labelOf } from './messages.ts';
import type { Definition } from './options.ts';
import { isRepeatable } from './repeatable.ts';

/** Activations with the same initial state share this object, so `value` must never reach the application. */
export interface InitialState {
  readonly encoded: string;
  readonly value: unknown;
}

const DRAWS = 32;

export class ClassProfile {
  readonly definition: Definition;
  readonly aliases: readonly (readonly [name: string, path: FieldPath])[];
  readonly #source: string;
  readonly #hookSource: string;
  /** By method, whether every run so far has ended within the turn of the event loop in which it began. */
  readonly #isImmediate = new Map<string, boolean>();
  #initial: InitialState | null = null;
  #repeatable: string | null = null;
  #isInitialRandom = false;

  constructor(definition: Definition) {
    this.definition = definition;
    this.#source = sourceOf(definition.Class);
    this.#hookSource = hookSourceIn(this.#source);
    this.aliases = aliasesIn(this.#source);
    // Such a method may wait only on some paths, so its earlier runs prove nothing.
    for (const name of definition.methods) if (mayWait(definition.Class, name)) this.#isImmediate.set(name, false);
  }

  /** Whether `onActivate` may compute a field that is missing, so that it must not find the initial value there. */
  isComputedByHook(path: FieldPath): boolean {
    return mayCompute(this.#hookSource, path.at(-1) as string);
  }

  /**
   * Whether the method only computes, so that it may start before earlier calls are durable. A method that waits for
   * something can have effects that no output gate sees, such as an HTTP request.
   */
  isImmediate(method: string): boolean {
    return this.#isImmediate.get(method) === true;
  }

  onMethodEnded(method: string, hasWaited: boolean): void {
    if (hasWaited || !this.#isImmediate.has(method)) this.#isImmediate.set(method, !hasWaited);
  }

  initialState(encoded: string): InitialState {
    if (this.#initial?.encoded !== encoded) this.#initial = { encoded, value: decodeValue(encoded) };
    return this.#initial;
  }

  /** Whether every activation of the actor starts with this state. A constant state is checked only once. */
  isRepeatable(key: string, { encoded }: InitialState): boolean {
    if (this.#isInitialRandom || this.#repeatable === encoded) return !this.#isInitialRandom;
    // A random function that the class holds in a variable cannot be observed, and one more draw may well be equal.
    const draws = this.#repeatable === null && /random/i.test(this.#source) ? DRAWS : 1;
    for (let i = 0; i < draws && !this.#isInitialRandom; i++)
      this.#isInitialRandom = !isRepeatable(encoded, () => this.constructState(key));
    this.#repeatable = encoded;
    return !this.#isInitialRandom;
  }

  /** Creates an object that never gets a call, and returns its state. */
  constructState(key: string): unknown {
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
      emit: () => refuse('emit'),
      destroy: () => refuse('destroy'),
      readRows: refuse,
      writeRow: refuse,
    };
    try {
      return (construct(Class, context) as { state?: unknown }).state;
    } finally {
      ended.abort();
    }
  }
}
