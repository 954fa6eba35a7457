/** The aliases of a thread's processes: references that messages can be sent to for a while. */
import { invalidArgument, invalidType } from '../../invalid-argument.ts';
import { isRef, sameRef, type Ref } from '../../term/ref.ts';
import type { Refs } from '../home.ts';
import type { ProcessState } from '../process-state.ts';
import type { AliasMode } from '../self.ts';

export interface Alias {
  readonly process: ProcessState;
  readonly ref: Ref;
  readonly mode: AliasMode;
}

export class Aliases {
  readonly #refs: Refs;
  readonly #byCount = new Map<number, Alias>();

  constructor(refs: Refs) {
    this.#refs = refs;
  }

  alias(self: ProcessState, mode: 'explicitUnalias' | 'reply'): Ref {
    if (mode !== 'explicitUnalias' && mode !== 'reply') {
      throw invalidArgument('alias', 'mode', "'explicitUnalias' or 'reply'", mode);
    }
    const ref = this.#refs.makeRef();
    this.add(self, ref, mode);
    return ref;
  }

  unalias(self: ProcessState, ref: Ref): boolean {
    if (!isRef(ref)) throw invalidType('unalias', 'ref', 'a reference returned by alias or monitor', ref);
    const found = this.find(ref);
    if (found === undefined || found.process !== self) return false;
    this.drop(self, this.#refs.countOf(ref));
    return true;
  }

  /** Whose alias the reference is, if it still is one. */
  find(ref: Ref): Alias | undefined {
    const found = this.#byCount.get(this.#refs.countOf(ref));
    return found === undefined || !sameRef(found.ref, ref) ? undefined : found;
  }

  add(self: ProcessState, ref: Ref, mode: AliasMode): void {
    this.#byCount.set(this.#refs.countOf(ref), { process: self, ref, mode });
    // What ends with its monitor is found through the monitor: calls make one each.
    if (mode === 'explicitUnalias' || mode === 'reply') (self.aliases ??= new Set()).add(this.#refs.countOf(ref));
  }

  drop(self: ProcessState, count: number): void {
    this.#byCount.delete(count);
    self.aliases?.delete(count);
  }

  /** Of a process that ends. */
  forget(count: number): void {
    this.#byCount.delete(count);
  }
}
