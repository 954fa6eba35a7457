/** Selects the deployment mode from the options of `startQuorate`. */
import { runtimeError } from '../../../runtime/internal.ts';
import { nodeError } from '../error-messages.ts';
import type { QuorateOptions } from '../quorate-options.ts';
import { modesIn } from '../settings.ts';
import type { Deployment } from './deployment.ts';
import { planExternal } from './external.ts';
import { planLocal } from './local.ts';
import { planPeers } from './peers.ts';

/** Rejects with `badarg` and `state_unusable`. */
export async function planDeployment(options: QuorateOptions, environment: NodeJS.ProcessEnv): Promise<Deployment> {
  const modes = modesIn(options);
  if (modes.length > 1) throw nodeError('several_modes', { modes });
  const mode = modes[0] ?? (options.name === undefined ? 'local' : 'peers');
  if (mode === 'postgres' || mode === 'redis') return planExternal(options);
  if (options.namespace !== undefined)
    throw runtimeError('option_requires', {
      operation: 'startQuorate',
      argument: 'namespace',
      requires: 'postgres or redis',
    });
  if (mode === 'peers') return planPeers(options);
  if (options.local === false) throw nodeError('missing_mode', {});
  return planLocal(options, environment);
}
