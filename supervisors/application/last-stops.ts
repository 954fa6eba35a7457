/** What an application and a node of the store agree on, as either may be the one that ends the program. */

/** A signal so soon after another is the same one, passed on by a parent in the same process group, as by npm. */
export const ECHO_MS = 1000;

export interface Stoppable {
  /** `endsProgram`: what waits for it need not hear of its end. */
  stop(how?: { readonly endsProgram: boolean }): Promise<void>;
}

/** What has to be stopped in order before the library ends the program. */
export const lastStops: Set<Stoppable> = new Set();
