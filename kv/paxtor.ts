/** `Paxtor`: locks that the whole cluster agrees on, and processes of which it has one. */
import { Paxtor as Locks } from './locks/paxtor.ts';
import { childSpec, hold, lookup, move, name, whereis } from './coordination/singletons/names.ts';

const Singletons: {
  readonly name: typeof name;
  readonly whereis: typeof whereis;
  readonly lookup: typeof lookup;
  readonly move: typeof move;
  readonly childSpec: typeof childSpec;
  readonly hold: typeof hold;
} = { name, whereis, lookup, move, childSpec, hold };

export const Paxtor: typeof Locks & typeof Singletons = { ...Locks, ...Singletons };
