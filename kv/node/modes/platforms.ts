/** Recognizes environments in which the instances of an application usually run on different machines. */
import { existsSync } from 'node:fs';

/** Variables that a platform sets in its instances, and that its tools do not set on a developer's machine. */
const PLATFORMS: Readonly<Record<string, string>> = {
  K_SERVICE: 'Cloud Run',
  CLOUD_RUN_JOB: 'Cloud Run',
  KUBERNETES_SERVICE_HOST: 'Kubernetes',
  ECS_CONTAINER_METADATA_URI: 'Amazon ECS',
  ECS_CONTAINER_METADATA_URI_V4: 'Amazon ECS',
  FLY_MACHINE_ID: 'Fly.io',
  DYNO: 'Heroku',
  RENDER_INSTANCE_ID: 'Render',
  RAILWAY_REPLICA_ID: 'Railway',
};

export function findPlatform(environment: NodeJS.ProcessEnv): { platform: string; variable: string } | null {
  const found = Object.entries(PLATFORMS).find(([variable]) => environment[variable]);
  return found === undefined ? null : { platform: found[1], variable: found[0] };
}

/** Docker and Podman each create a file. Podman, LXC and systemd-nspawn set the variable. */
export function isInContainer(environment: NodeJS.ProcessEnv): boolean {
  return Boolean(environment['container']) || existsSync('/.dockerenv') || existsSync('/run/.containerenv');
}
