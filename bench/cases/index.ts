/** Lists all benchmark cases in the order in which they run. */
import type { BenchCase } from '../case.ts';
import { actorJobCases } from './actor-jobs.bench.ts';
import { actorMessageCases } from './actor-messages.bench.ts';
import { actorRestartCase } from './actor-restart.bench.ts';
import { actorSpeedCases } from './actor-speed.bench.ts';
import { actorRowsCase } from './actor-storage.bench.ts';
import { actorCases } from './actors.bench.ts';
import { backupCase } from './backup.bench.ts';
import { callCases } from './call.bench.ts';
import { codecCase } from './codec.bench.ts';
import { exitsCase } from './exits.bench.ts';
import { farCallCases } from './far-call.bench.ts';
import { largeStoreCases } from './large-store.bench.ts';
import { lockCases } from './locks.bench.ts';
import { killedCase } from './killed.bench.ts';
import { matrixCases } from './matrix.bench.ts';
import { memoryCase, millionCase } from './memory.bench.ts';
import { pageCases } from './pages.bench.ts';
import { pingPongCase } from './ping-pong.bench.ts';
import { postgresCases } from './postgres.bench.ts';
import { relayCase } from './relay.bench.ts';
import { restartCase } from './restart.bench.ts';
import { scalingCase } from './scaling.bench.ts';
import { spawnCase } from './spawn.bench.ts';
import { startCase } from './start.bench.ts';
import { storeCases } from './store.bench.ts';
import { threadCase } from './thread.bench.ts';
import { wireCase } from './wire.bench.ts';

export const benchCases: readonly BenchCase[] = [
  spawnCase,
  pingPongCase,
  exitsCase,
  memoryCase,
  millionCase,
  ...callCases,
  ...farCallCases,
  restartCase,
  codecCase,
  scalingCase,
  threadCase,
  wireCase,
  startCase,
  ...matrixCases,
  ...storeCases,
  killedCase,
  ...largeStoreCases,
  ...lockCases,
  ...actorSpeedCases,
  ...actorMessageCases,
  ...actorJobCases,
  ...actorCases,
  actorRowsCase,
  actorRestartCase,
  ...postgresCases,
  relayCase,
  ...pageCases,
  backupCase,
];

/** Returns a case that runs only the given variants. */
export function selectVariants(caseName: string, names: readonly string[], passes: number): BenchCase {
  const found = benchCases.find(({ name }) => name === caseName);
  const variants = found?.variants.filter(({ name }) => names.includes(name));
  if (found === undefined || variants?.length !== new Set(names).size) {
    throw new Error(`There is no case ${caseName} with the variants ${names.join('; ')}.`);
  }
  return { ...found, variants, passes };
}
