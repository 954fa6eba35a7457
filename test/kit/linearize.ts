/**
 * A linearizability checker for a single register. It searches for an order of the operations, each taking effect at
 * one instant between its call and its response, in which a sequential register gives the same responses.
 *
 * This is Wing and Gong's algorithm with Lowe's two optimizations. Visited configurations are not searched again, and
 * operations are linearized just in time, when a response requires it. The search keeps only a few configurations (a
 * state and the pending operations that have taken effect), so it handles thousands of operations.
 *
 * An operation without a response stays pending forever. It may take effect at any time after its call, or never.
 */

export interface TimedOperation {
  readonly calledAt: number;
  /** Infinity if the operation got no response. */
  readonly answeredAt: number;
}

export interface RegisterModel<State, O extends TimedOperation> {
  readonly initial: State;
  /**
   * Returns the state after the operation, or undefined if the operation cannot be linearized in this state. That is
   * the case if its response does not match, if it has no response and changes nothing, or if it produces a state that
   * the history never observed. Returning the same object for equal states saves work.
   */
  apply(operation: O, state: State): State | undefined;
  /** Returns the same string for equal states. */
  keyOf(state: State): string;
  /** Whether the operation's response shows if it changed the state. The default is true for every operation. */
  revealsEffect?(operation: O): boolean;
}

export interface Unexplained<State, O> {
  /** The first operation whose response no order explains. */
  readonly operation: O;
  /** The states that the register may have had just before that response. */
  readonly states: readonly State[];
}

interface Configuration<State> {
  readonly state: State;
  /** The pending operations that have taken effect, as sorted indexes in call order. */
  readonly done: readonly number[];
}

/** Returns null if the history is linearizable. The operations may be given in any order. */
export function findUnexplained<State, O extends TimedOperation>(
  history: readonly O[],
  model: RegisterModel<State, O>,
): Unexplained<State, O> | null {
  const operations = [...history].sort((a, b) => a.calledAt - b.calledAt);
  const answers = operations
    .map((operation, index) => ({ operation, place: index }))
    .filter(({ operation }) => operation.answeredAt !== Infinity)
    .sort((a, b) => a.operation.answeredAt - b.operation.answeredAt);
  const search = new Search(operations, model);
  let called = 0;
  for (const { operation, place: index } of answers) {
    // If a call and a response have the same time, the operations may have overlapped, so the call goes first.
    while (called < operations.length && (operations[called] as O).calledAt <= operation.answeredAt)
      search.call(called++);
    const before = search.states;
    if (!search.answer(index)) return { operation, states: before };
  }
  return null;
}

class Search<State, O extends TimedOperation> {
  readonly #operations: readonly O[];
  readonly #model: RegisterModel<State, O>;
  readonly #pending = new Set<number>();
  #configurations: readonly Configuration<State>[];

  constructor(operations: readonly O[], model: RegisterModel<State, O>) {
    this.#operations = operations;
    this.#model = model;
    this.#configurations = [{ state: model.initial, done: [] }];
  }

  get states(): State[] {
    return this.#configurations.map(({ state }) => state);
  }

  call(index: number): void {
    this.#pending.add(index);
  }

  /** Keeps the configurations in which the operation has taken effect. Returns false if there are none. */
  answer(index: number): boolean {
    const found = new Map<string, Configuration<State>>();
    const visited = new Set<string>();
    const stack = [...this.#configurations];
    for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
      const key = this.#keyOf(next);
      if (visited.has(key)) continue;
      visited.add(key);
      if (next.done.includes(index)) {
        const kept = { state: next.state, done: next.done.filter((other) => other !== index) };
        found.set(this.#keyOf(kept), kept);
      } else stack.push(...this.#follow(next));
    }
    this.#pending.delete(index);
    this.#configurations = this.#withoutCommon([...found.values()]);
    return found.size > 0;
  }

  /**
   * Drops operations that never get a response and have taken effect in every configuration. They would otherwise stay
   * pending forever.
   */
  #withoutCommon(configurations: Configuration<State>[]): Configuration<State>[] {
    const [first, ...others] = configurations;
    const common = (first?.done ?? []).filter(
      (index) =>
        (this.#operations[index] as O).answeredAt === Infinity && others.every(({ done }) => done.includes(index)),
    );
    if (common.length === 0) return configurations;
    for (const index of common) this.#pending.delete(index);
    return configurations.map(({ state, done }) => ({ state, done: done.filter((index) => !common.includes(index)) }));
  }

  /** Returns the configurations that result from linearizing one more operation. */
  #follow({ state, done }: Configuration<State>): Configuration<State>[] {
    const following: Configuration<State>[] = [];
    for (const index of this.#pending) {
      if (done.includes(index)) continue;
      const operation = this.#operations[index] as O;
      const after = this.#model.apply(operation, state);
      if (after === undefined) continue;
      const next = { state: after, done: withIndex(done, index) };
      // An operation whose response matches and that changes nothing can be linearized now without losing any solution.
      // The exception is an operation that could change another state and give the same response.
      const isIdle = operation.answeredAt !== Infinity && this.#model.keyOf(after) === this.#model.keyOf(state);
      if (isIdle && this.#model.revealsEffect?.(operation) !== false) return [next];
      following.push(next);
    }
    return following;
  }

  #keyOf({ state, done }: Configuration<State>): string {
    return `${done.join(',')}|${this.#model.keyOf(state)}`;
  }
}

function withIndex(done: readonly number[], index: number): number[] {
  const after = done.findIndex((other) => other > index);
  return after < 0 ? [...done, index] : [...done.slice(0, after), index, ...done.slice(after)];
}
