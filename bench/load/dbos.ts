/** DBOS, a library that records each workflow and each of its steps in Postgres. */
import { loadPackage, missingPackage } from './packages.ts';
import { missingPostgres } from './postgres.ts';

type Operation<In, Out> = (input: In) => Promise<Out>;

interface Dbos {
  setConfig(config: object): void;
  launch(): Promise<void>;
  registerStep<In, Out>(step: Operation<In, Out>, options: { name: string }): Operation<In, Out>;
  registerWorkflow<In, Out>(workflow: Operation<In, Out>, options: { name: string }): Operation<In, Out>;
  registerQueue(name: string, options: object): Promise<unknown>;
  startWorkflow<In>(workflow: Operation<In, unknown>, options: object): Operation<In, unknown>;
}

const POOL_SIZE = 20;

export const missingDbos = (): string | null => missingPackage('@dbos-inc/dbos-sdk') ?? missingPostgres();

/** The caller registers its workflows and then calls `launch`. DBOS opens no port and exports no telemetry. */
export async function configureDbos(systemDatabaseUrl: string): Promise<Dbos> {
  const { DBOS } = await loadPackage<{ DBOS: Dbos }>('@dbos-inc/dbos-sdk');
  const quiet = { runAdminServer: false, enableOTLP: false, tracingEnabled: false, logLevel: 'error' };
  DBOS.setConfig({ name: 'bench', systemDatabaseUrl, systemDatabasePoolSize: POOL_SIZE, ...quiet });
  return DBOS;
}
