/**
 * Tuples are a subclass of Array, so indexing, destructuring and iteration work. They are read-only in the type system
 * but are not frozen, because freezing costs twenty times as much as creating one. Sending copies a tuple, so a
 * receiver never sees later changes.
 *
 * Tuples are created empty and filled by index. Using `push`, or changing the prototype of an array literal, is four to
 * ten times slower.
 */

/**
 * A fixed-size sequence, written `{a, b}` in Erlang. A plain array is sent as an Erlang list instead. Create tuples
 * with `tuple`. They support indexing, destructuring and iteration.
 */
export class Tuple<T extends readonly unknown[] = readonly unknown[]> extends Array<T[number]> {
  /** Makes array methods such as `map` return plain arrays rather than tuples. */
  static override get [Symbol.species](): ArrayConstructor {
    return Array;
  }
}

/** A tuple whose elements have these types, in this order. */
export type TupleOf<T extends readonly unknown[]> = Readonly<T> & { readonly length: T['length'] };

/**
 * A workaround for V8 in Node.js 20 and 24. Unless an instance of a subclass has been created, V8 may repeatedly fail
 * to inline `new Tuple()`, which makes tuples forty times slower.
 */
class Subclass extends Tuple {}
new Subclass();

/**
 * Creates a tuple. `tuple(atom('ok'), 1)` is `{ok, 1}` in Erlang.
 *
 * ```ts
 * const [what, amount] = tuple(atom('add'), 1);
 * ```
 */
export function tuple<const T extends readonly unknown[]>(...elements: T): TupleOf<T> {
  return tupleOf(elements);
}

/** Creates a tuple from an array, which may be too long to spread into a call. @internal */
export function tupleOf<const T extends readonly unknown[]>(elements: T): TupleOf<T> {
  const made = new Tuple();
  for (let i = 0; i < elements.length; i++) made[i] = elements[i];
  return made as unknown as TupleOf<T>;
}

/** Creates a pair without allocating a rest array. @internal */
export function tuple2<A, B>(a: A, b: B): TupleOf<readonly [A, B]> {
  const made = new Tuple();
  made[0] = a;
  made[1] = b;
  return made as unknown as TupleOf<readonly [A, B]>;
}

/** Creates a triple without allocating a rest array. @internal */
export function tuple3<A, B, C>(a: A, b: B, c: C): TupleOf<readonly [A, B, C]> {
  const made = new Tuple();
  made[0] = a;
  made[1] = b;
  made[2] = c;
  return made as unknown as TupleOf<readonly [A, B, C]>;
}

/**
 * Returns whether the value is a tuple. A plain array is a list, not a tuple.
 *
 * ```ts
 * isTuple([1, 2]); // false
 * ```
 */
export function isTuple(value: unknown): value is readonly unknown[] {
  return value instanceof Tuple;
}

/**
 * Returns whether the value is a tuple whose first element is `tag`, compared with `===`. If `size` is given, the tuple
 * must also have that many elements, including the tag.
 *
 * ```ts
 * if (isTagged(message, atom('add'), 2)) console.log(message[1]);
 * ```
 */
export function isTagged(value: unknown, tag: unknown, size?: number): value is readonly unknown[] {
  return (
    value instanceof Tuple && value.length > 0 && value[0] === tag && (size === undefined || value.length === size)
  );
}
