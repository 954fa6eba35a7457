/** The HTTP server for the health probes of an orchestrator and the scrapes of Prometheus. */
import type { Server, ServerResponse } from 'node:http';
import { listenWhenFree, realEnv } from '../../runtime/internal.ts';
import { createBoundedServer, listenHttp } from './http.ts';
import type { Health } from './health.ts';

/** The address of the HTTP server for health probes and metrics. */
export interface HealthListen {
  /** The TCP port. Each node needs its own, because the workers of `node:cluster` do not share it. */
  readonly port: number;
  /** The address to listen on. Default: all addresses of the machine, because probes come from outside. */
  readonly host?: string;
}

export interface Probed {
  health(): Health;
  metricsText(): Promise<string>;
}

/** All scrapes within this time share one measurement. */
const CACHE_MS = 1000;

/**
 * Serves `/live`, `/started`, `/ready` and `/metrics`. A probe answers 200 or 503, with the `Health` as JSON. Rejects
 * with `port_in_use`, `system_limit` or `badarg`.
 */
export async function serveHealth({ port, host }: HealthListen, probed: Probed): Promise<Server> {
  const measured = cacheBriefly(() => probed.metricsText());
  const server = await createBoundedServer(
    ({ url = '' }, response) => void answer(response, url.split('?')[0] ?? '', probed, measured),
  );
  // This is the first port that the node opens. After a restart, the previous OS process may still be using it.
  await listenWhenFree(realEnv, () => listenHttp(server, 'health', { port, host }));
  return server;
}

async function answer(
  response: ServerResponse,
  path: string,
  probed: Probed,
  measured: () => Promise<string>,
): Promise<void> {
  const write = (status: number, type: string, body: string): void =>
    void response.writeHead(status, { 'content-type': type }).end(body);
  if (path === '/metrics') {
    return measured().then(
      (text) => write(200, 'text/plain; version=0.0.4; charset=utf-8', text),
      (error: unknown) => write(503, 'text/plain', `${String(error)}\n`),
    );
  }
  const health = probed.health();
  const probe = path.slice(1);
  if (probe !== 'live' && probe !== 'started' && probe !== 'ready')
    return write(404, 'text/plain', 'Not found. The paths are /live, /started, /ready and /metrics.\n');
  return write(health[probe] ? 200 : 503, 'application/json', `${JSON.stringify(health)}\n`);
}

function cacheBriefly(measure: () => Promise<string>): () => Promise<string> {
  let shared: Promise<string> | null = null;
  const expire = (): void => void realEnv.setTimer(CACHE_MS, () => (shared = null), true);
  return () => {
    if (shared === null) {
      shared = measure();
      shared.then(expire, expire);
    }
    return shared;
  };
}
