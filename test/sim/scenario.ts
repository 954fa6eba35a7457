/**
 * The interface between a simulation and the CLI (`npm run sim`).
 *
 * A run depends only on its seed and its `knobs`. It must not depend on a real clock, on `Math.random` or on the order
 * in which promises settle. The same seed and knobs then produce the same events and the same digest.
 */

/**
 * The numeric settings of a run, which `--set` overrides and shrinking lowers. A setting is either a parameter such as
 * `moves`, or a switch such as `op3`, where 0 removes one planned operation or fault.
 */
export type Knobs = Readonly<Record<string, number>>;

export interface ScenarioOptions {
  /** Receives one line per event. If it is null, events are only counted and hashed. */
  readonly print: ((line: string) => void) | null;
  /** Overrides the settings that the seed would determine. */
  readonly knobs?: Knobs;
  /** The name of the negative control to apply. */
  readonly off?: string;
}

export interface ScenarioReport {
  /** The violation that was found, or null. */
  readonly violation: string | null;
  /** A readable description of the run's parameters. */
  readonly parameters: string;
  /** Counters by name. The CLI sums them over all seeds. */
  readonly counts: Record<string, number>;
  readonly events: number;
  /** A hash of all events. */
  readonly digest: string;
}

export interface Scenario {
  /** A name such as `group/variant`. */
  readonly name: string;
  readonly about: string;
  /** When several scenarios run together, this divides the number of seeds of a slow scenario. Default: 1. */
  readonly oneIn?: number;
  run(seed: number, options: ScenarioOptions): Promise<ScenarioReport>;
  /** Returns the settings of this seed that shrinking may lower. */
  knobs?(seed: number): Knobs;
}

/** A subcommand that parses its own arguments. */
export interface Command {
  readonly name: string;
  readonly about: string;
  /** Takes the arguments after the command's name, and resolves with the exit code. */
  run(args: readonly string[]): Promise<number>;
}
