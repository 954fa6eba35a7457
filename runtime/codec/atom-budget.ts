/**
 * Limits the number of atoms that a peer can make this node hold in memory. Only new atoms count. Atoms are interned
 * weakly, so an atom stops counting once it has been garbage collected.
 */
import { atom, isKnownAtom, type AtomValue } from '../term/atom.ts';

/**
 * The number of new atoms that one connection may create on one thread. It is enough for a large BEAM node, and amounts
 * to 255 MB if every name has the maximum length.
 */
export const CONNECTION_ATOMS_MAX = 250_000;

const finalizer = new FinalizationRegistry<AtomBudget>((budget) => {
  budget.held--;
});

export class AtomBudget {
  readonly atomsMax: number;
  /** The number of atoms that were created through this budget and have not been collected. */
  held = 0;

  constructor(atomsMax = 1_000_000) {
    this.atomsMax = atomsMax;
  }

  /** Returns the atom with that name, or null if a new atom would exceed the budget. */
  intern(name: string): { readonly value: AtomValue } | null {
    if (isKnownAtom(name)) return { value: atom(name) };
    if (this.held >= this.atomsMax) return null;
    const value = atom(name);
    this.held++;
    finalizer.register(value, this);
    return { value };
  }
}

/** An unlimited budget, for messages between the threads of one node. */
export const OWN_ATOMS: AtomBudget = new AtomBudget(Infinity);
