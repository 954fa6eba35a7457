/** Postgres backends without a node, each behind a proxy that the test controls. */
import type { Backend } from '../../../../kv/backends/backend.ts';
import { connectToPostgres } from '../../../../kv/backends/postgres/connection.ts';
import type { Connect, Exchange } from '../../../../kv/backends/postgres/exchange.ts';
import { PostgresBackend } from '../../../../kv/backends/postgres/postgres.ts';
import { readPostgres } from '../../../../kv/backends/postgres/settings.ts';
import { rangeOf } from '../../../../kv/backends/registers.ts';
import { LEASES } from '../../../../kv/coordination/leases/lease.ts';
import { realEnv } from '../../../../runtime/internal.ts';
import { Link } from '../../../faults/link.ts';
import { urlAt } from '../../../kit/postgres.ts';
import pg from 'pg';

export interface TestClient {
  readonly backend: Backend;
  readonly link: Link;
  readonly exchanges: Exchange[];
  readonly events: string[];
  close(): Promise<void>;
}

export function connectAt(url: string, namespace: string): Promise<Connect> {
  return connectToPostgres(readPostgres(url), {
    env: realEnv,
    namespace,
    load: () => Promise.resolve(pg),
    signal: new AbortController().signal,
    onProgress: () => undefined,
    onSchema: () => undefined,
  });
}

export async function openClient(port: number, namespace: string): Promise<TestClient> {
  const link = await Link.open(Math.random);
  link.setTarget(port);
  const [exchanges, events]: [Exchange[], string[]] = [[], []];
  const connectDirectly = await connectAt(urlAt(link.port), namespace);
  const connect: Connect = (listener) => {
    const connection = connectDirectly(listener);
    return {
      exchange: (exchange) => (exchanges.push(exchange), connection.exchange(exchange)),
      close: () => connection.close(),
    };
  };
  const backend = new PostgresBackend(connect, {
    env: realEnv,
    renewals: { range: rangeOf(LEASES), everyMs: 3000 },
    onOutageChange: () => void events.push('outage'),
    onServerChange: () => void events.push('serverChange'),
    onDataLost: () => void events.push('dataLost'),
  });
  return { backend, link, exchanges, events, close: () => (backend.close(), link.close()) };
}
