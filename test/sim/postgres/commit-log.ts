/**
 * The states that each register has had, in the order of their commits. A history is linearizable if every result is a
 * state that the register had during the operation, and every write found its condition to hold when it committed.
 */
import { MISSING, type RegisterKey, type RegisterState } from '../../../kv/backends/registers.ts';
import { Violation } from '../invariants.ts';

export interface Commit extends RegisterState {
  /** Whether a failover has lost the write. */
  isLost?: boolean;
}

export class CommitLog {
  readonly #commits = new Map<RegisterKey, Commit[]>();

  get all(): Commit[] {
    return [...this.#commits.values()].flat();
  }

  add(key: RegisterKey, { bytes, version }: RegisterState): void {
    this.#of(key).push({ bytes, version });
  }

  /** The position of the present state. */
  positionOf(key: RegisterKey): number {
    return this.#of(key).length - 1;
  }

  /** Returns a function that takes the registers back to their present states. Operations may span that. */
  backUp(): () => void {
    const positions = new Map([...this.#commits.keys()].map((key) => [key, this.positionOf(key)]));
    return () => {
      for (const [key, commits] of this.#commits) {
        const position = positions.get(key) ?? 0;
        for (const commit of commits.slice(position + 1)) commit.isLost = true;
        commits.push(commits[position] as Commit);
      }
    };
  }

  /** `from` is the position at the start of the operation. Version 0 matches every state without bytes. */
  checkRead(key: RegisterKey, from: number, { bytes, version }: RegisterState): void {
    const commits = this.#of(key).slice(from);
    if (!commits.some((commit) => commit.bytes === bytes && (version === 0 || commit.version === version)))
      throw new Violation(`an operation returned ${JSON.stringify({ bytes, version })}, but ${describe(commits)}`);
  }

  checkWrite(key: RegisterKey, from: number, written: RegisterState, holds: (before: Commit) => boolean): Commit {
    const commits = this.#of(key).slice(from);
    const place = commits.findIndex(({ bytes, version }) => bytes === written.bytes && version === written.version);
    if (place < 1)
      throw new Violation(`an acknowledged write ${JSON.stringify(written)} was not committed: ${describe(commits)}`);
    if (!holds(commits[place - 1] as Commit))
      throw new Violation(`the condition of the write ${JSON.stringify(written)} did not hold: ${describe(commits)}`);
    return commits[place] as Commit;
  }

  #of(key: RegisterKey): Commit[] {
    const commits = this.#commits.get(key) ?? [MISSING];
    this.#commits.set(key, commits);
    return commits;
  }
}

function describe(commits: readonly Commit[]): string {
  return `the register was ${commits.map(({ bytes, version }) => `${JSON.stringify(bytes)} at ${version}`).join(', ')}`;
}
