/** Selects the deployment mode from the options of `startQuorate`. */
import { nodeError } from '../error-messages.ts';
import type { QuorateOptions } from '../quorate-options.ts';
import { modesIn } from '../settings.ts';
import type { Deployment } from './deployment.ts';
import { planLocal } from './local.ts';
import { planPeers } from './peers.ts';

/** Rejects with `badarg` and `state_unusable`. */
export async function planDeployment(options: QuorateOptions, environment: NodeJS.ProcessEnv): Promise<Deployment> {
  const modes = modesIn(options);
  if (modes.length > 1) throw nodeError('several_modes', { modes });
  const mode = modes[0] ?? (options.name === undefined ? 'local' : 'peers');
  if (mode !== 'local') return planPeers(options);
  if (options.local === false) throw nodeError('missing_mode', {});
  return planLocal(options, environment);
}
