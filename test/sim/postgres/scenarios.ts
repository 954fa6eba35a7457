/** The simulations of the Postgres backend alone. ../cluster/scenarios.ts has those of locks and actors on it. */
import { loadFor } from '../cluster/scenarios.ts';
import type { Scenario } from '../scenario.ts';
import { runPostgres, type PostgresSpec } from './run.ts';

function createScenario(name: string, about: string, spec: PostgresSpec): Scenario {
  return {
    name: `postgres/${name}`,
    about,
    run: async (seed, options) => runPostgres(await loadFor(options.off, true), spec, seed, options),
  };
}

export const POSTGRES_SCENARIOS: readonly Scenario[] = [
  createScenario('batches', 'the batches of four instances overlap, while transactions stall and the server restarts', {
    faults: [0, 0.01, 0.03, 0.1, 0.3],
    failsOver: false,
  }),
  createScenario('failovers', 'the Postgres server is replaced by a standby that lacks the latest commits', {
    faults: [0, 0.03, 0.1, 0.3],
    failsOver: true,
  }),
  createScenario('tampering', 'another tool sets the sequence back, and the server refuses parts of exchanges', {
    faults: [0, 0.03, 0.1],
    failsOver: false,
    tampers: true,
  }),
];
