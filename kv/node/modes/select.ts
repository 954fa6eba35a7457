/** Selects the deployment mode from the options of `startQuorate`. */
import { runtimeError } from '../../../runtime/internal.ts';
import { nodeError } from '../error-messages.ts';
import type { QuorateOptions } from '../quorate-options.ts';
import { modesIn, type Mode } from '../settings.ts';
import type { Deployment } from './deployment.ts';
import { planExternal } from './external.ts';
import { planLocal } from './local.ts';
import { planPeers } from './peers.ts';
import type { Surroundings } from './surroundings.ts';

/** Rejects with `badarg` and `state_unusable`. */
export async function planDeployment(options: QuorateOptions, surroundings: Surroundings): Promise<Deployment> {
  const mode = selectMode(options, surroundings);
  if (mode === 'postgres' || mode === 'redis') return planExternal(options);
  if (options.namespace !== undefined)
    throw runtimeError('option_requires', {
      operation: 'startQuorate',
      argument: 'namespace',
      requires: 'postgres or redis',
    });
  return mode === 'peers' ? planPeers(options, surroundings) : planLocal(options, surroundings);
}

/** @throws `badarg` */
export function selectMode(options: QuorateOptions, surroundings: Surroundings): Mode {
  const modes = modesIn(options);
  if (modes.length > 1) throw nodeError('several_modes', { modes });
  return modes[0] ?? impliedMode(options, surroundings);
}

/**
 * Without a mode, the store reaches no further than this machine, so each replica of a deployment would have its own.
 * That is also true of a name such as `n1@host`, whose default peers are on the same host.
 */
function impliedMode(options: QuorateOptions, surroundings: Surroundings): 'local' | 'peers' {
  const { name, dataDir } = options;
  // Only Paxos mode has these options.
  if (name !== undefined && (options.clusterSize ?? options.bootstrap) !== undefined) return 'peers';
  const why = objectionTo(options, surroundings);
  if (why !== null && (dataDir !== null || name !== undefined || options.local === false))
    throw nodeError('missing_mode', { why });
  return name === undefined ? 'local' : 'peers';
}

function objectionTo({ name, cookie, dataDir, local }: QuorateOptions, surroundings: Surroundings): string | null {
  const { deployed, isContainer, hasTerminal, isDevelopment } = surroundings;
  if (name === undefined && local === false) return 'local is false';
  if (name !== undefined && (cookie === undefined || !/\d@/.test(name))) return 'a name alone selects none';
  // A data directory tells where the data is, and not how many machines there are. It cannot outweigh this evidence.
  if (deployed !== null) return deployed;
  const isUnattended = isContainer && !hasTerminal && !isDevelopment;
  return isUnattended && dataDir === undefined ? 'this is a container without a terminal' : null;
}
