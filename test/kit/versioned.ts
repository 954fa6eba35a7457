/** A register with compare-and-set on a version number, built from change functions as in Gryadka's tests. */
import { CASPaxos, type RegisterOptions } from '../../kv/index.ts';

/** `ver` counts the writes. Before the first write, `ver` is 0 and `val` is null. */
export interface Versioned<T> {
  readonly ver: number;
  readonly val: T | null;
}

/** The register did not have the expected version, so nothing was written. */
export class VersionConflict<T> extends Error {
  readonly current: Versioned<T>;
  constructor(current: Versioned<T>) {
    super(`the register is at version ${current.ver}`);
    this.current = current;
  }
}

export function readVersioned<T>(key: unknown, options: RegisterOptions = {}): Promise<Versioned<T>> {
  return CASPaxos.changeQuery<Versioned<T>, Versioned<T>>(key, (pair) => pair, pairOf, options);
}

/** Resolves to the new version and value. Rejects with `VersionConflict` if the current version is not `ver`. */
export function writeVersioned<T>(
  key: unknown,
  ver: number,
  val: T,
  options: RegisterOptions = {},
): Promise<Versioned<T>> {
  const change = (present: Versioned<T> | null): Versioned<T> => {
    const current = pairOf(present);
    if (current.ver !== ver) throw new VersionConflict(current);
    return { ver: ver + 1, val };
  };
  return CASPaxos.changeQuery<Versioned<T>, Versioned<T>>(key, change, pairOf, options);
}

function pairOf<T>(found: Versioned<T> | null): Versioned<T> {
  return found ?? { ver: 0, val: null };
}
