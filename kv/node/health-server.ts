/** Answers the probes of an orchestrator and the scrapes of Prometheus over HTTP. */
import type { Server, ServerResponse } from 'node:http';
import { listenAfterFormer, realEnv } from '../../runtime/internal.ts';
import { createBoundedServer, listenHttp } from '../common/http.ts';
import type { Health } from './health.ts';

export interface HealthListen {
  /** Of this node alone, also among the workers of `node:cluster`. */
  readonly port: number;
  /** Default: all addresses of the machine, since probes come from outside. */
  readonly host?: string;
}

export interface Probed {
  health(): Health;
  metricsText(): Promise<string>;
}

/** For so long a measurement is the answer to all who ask. */
const FRESH_MS = 1000;

/**
 * `GET /live`, `/started`, `/ready`: 200 or 503, with what is waited for; `GET /metrics`. Rejects with `port_in_use`,
 * `system_limit` or `badarg`.
 */
export async function serveHealth({ port, host }: HealthListen, probed: Probed): Promise<Server> {
  const measured = sharedBriefly(() => probed.metricsText());
  const server = await createBoundedServer(
    ({ url = '' }, response) => void answer(response, url.split('?')[0] ?? '', probed, measured),
  );
  // this is the first that a program asks for, and its former life may still have it
  await listenAfterFormer(realEnv, () => listenHttp(server, 'health', { port, host }));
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
    return write(404, 'text/plain', 'there are /live, /started, /ready and /metrics\n');
  return write(health[probe] ? 200 : 503, 'application/json', `${JSON.stringify(health)}\n`);
}

function sharedBriefly(measure: () => Promise<string>): () => Promise<string> {
  let shared: Promise<string> | null = null;
  const forget = (): void => void realEnv.setTimer(FRESH_MS, () => (shared = null), true);
  return () => {
    if (shared === null) {
      shared = measure();
      shared.then(forget, forget);
    }
    return shared;
  };
}
