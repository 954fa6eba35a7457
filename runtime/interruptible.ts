/**
 * Lets `return()` and `throw()` end a generator that is waiting. On its own, an async generator queues them behind a
 * pending `next()`, which may never settle.
 */

/** After a call of `interrupt`, the generator must return or throw soon. Its pending `next()` then reports done. */
export function interruptible<T>(generator: AsyncGenerator<T, void>, interrupt: () => void): AsyncGenerator<T, void> {
  return new Interruptible(generator, interrupt) as unknown as AsyncGenerator<T, void>;
}

class Interruptible<T> implements AsyncIterator<T, void> {
  readonly #generator: AsyncGenerator<T, void>;
  readonly #interrupt: () => void;
  #isEnded = false;

  constructor(generator: AsyncGenerator<T, void>, interrupt: () => void) {
    this.#generator = generator;
    this.#interrupt = interrupt;
  }

  next(): Promise<IteratorResult<T, void>> {
    return this.#generator.next().catch((error: unknown) => {
      if (!this.#isEnded) throw error;
      return { done: true, value: undefined };
    });
  }

  return(): Promise<IteratorResult<T, void>> {
    return this.#end().return();
  }

  throw(error: unknown): Promise<IteratorResult<T, void>> {
    return this.#end().throw(error);
  }

  #end(): AsyncGenerator<T, void> {
    this.#isEnded = true;
    this.#interrupt();
    return this.#generator;
  }
}

// This inherits what the platform gives every async iterator, such as `Symbol.asyncIterator` and `Symbol.asyncDispose`.
const generatorPrototype = Object.getPrototypeOf(async function* () {}.prototype) as object;
Object.setPrototypeOf(Interruptible.prototype, Object.getPrototypeOf(generatorPrototype) as object);
