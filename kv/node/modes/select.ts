/** Selects the deployment mode from the options of `startQuorate`. */
import type { QuorateOptions } from '../quorate-options.ts';
import type { Deployment } from './deployment.ts';
import { planPeers } from './peers.ts';

/** Rejects with `badarg`. */
export function planDeployment(options: QuorateOptions, _environment: NodeJS.ProcessEnv): Promise<Deployment> {
  return planPeers(options);
}
