/** What the surroundings of an OS process tell about it: whether it is deployed, or whether a developer runs it. */
import { existsSync, statfsSync } from 'node:fs';
import { isatty } from 'node:tty';
import { readVariable, showSetting } from '../../../runtime/environment.ts';

export interface Surroundings {
  /** The evidence that the application is deployed, as a clause for a message. */
  readonly deployed: string | null;
  /** Whether NODE_ENV says that this is development or a test. */
  readonly isDevelopment: boolean;
  readonly isContainer: boolean;
  readonly hasTerminal: boolean;
}

/**
 * Hosting platforms, where instances usually run on different machines. Each variable is set in the platform's
 * instances, but not by its tools on a developer's machine.
 */
export const PLATFORMS: Readonly<Record<string, string>> = {
  K_SERVICE: 'Cloud Run',
  CLOUD_RUN_JOB: 'Cloud Run',
  CLOUD_RUN_WORKER_POOL: 'Cloud Run',
  GAE_INSTANCE: 'App Engine',
  KUBERNETES_SERVICE_HOST: 'Kubernetes',
  ECS_CONTAINER_METADATA_URI: 'Amazon ECS',
  ECS_CONTAINER_METADATA_URI_V4: 'Amazon ECS',
  AWS_LAMBDA_FUNCTION_NAME: 'AWS Lambda',
  CONTAINER_APP_REPLICA_NAME: 'Azure Container Apps',
  WEBSITE_INSTANCE_ID: 'Azure App Service',
  NOMAD_ALLOC_ID: 'Nomad',
  VERCEL: 'Vercel',
  FLY_MACHINE_ID: 'Fly.io',
  DYNO: 'Heroku',
  RENDER_INSTANCE_ID: 'Render',
  RAILWAY_REPLICA_ID: 'Railway',
};

const OVERLAY_FILE_SYSTEM = 0x794c7630;

export function findSurroundings(environment: NodeJS.ProcessEnv): Surroundings {
  const read = (name: string): string => readVariable(name, environment);
  const nodeEnv = read('NODE_ENV');
  const isDevelopment = /^(?:dev|development|test|testing|local)$/i.test(nodeEnv);
  // `vercel env pull` saves VERCEL on a developer's machine, together with VERCEL_ENV=development.
  const isPulled = (name: string): boolean => name === 'VERCEL' && read('VERCEL_ENV') === 'development';
  const variable = Object.keys(PLATFORMS).find((name) => read(name) !== '' && !isPulled(name));
  const byNodeEnv = nodeEnv === '' || isDevelopment ? null : `NODE_ENV is ${showSetting(nodeEnv)}`;
  return {
    deployed: variable === undefined ? byNodeEnv : `this instance runs on ${PLATFORMS[variable]} (${variable} is set)`,
    isDevelopment,
    // Docker and Podman each create a file. Podman, LXC and systemd-nspawn set the variable. containerd does neither.
    isContainer:
      Boolean(environment['container']) ||
      ['/.dockerenv', '/run/.containerenv'].some((file) => existsSync(file)) ||
      isInImageLayer('/'),
    hasTerminal: [0, 1, 2].some((descriptor) => isatty(descriptor)),
  };
}

/** Whether an existing path is on the file system of a container itself, which a new container does not inherit. */
export function isInImageLayer(path: string): boolean {
  return process.platform === 'linux' && statfsSync(path).type === OVERLAY_FILE_SYSTEM;
}
