/** Postgres backends without a node, each behind a proxy that the test controls. */
import type { Backend } from '../../../../kv/backends/backend.ts';
import { PgConnection, type PgModule } from '../../../../kv/backends/postgres/connection.ts';
import type { Connect, Exchange } from '../../../../kv/backends/postgres/exchange.ts';
import { PostgresBackend } from '../../../../kv/backends/postgres/postgres.ts';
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

export async function openClient(port: number, namespace: string): Promise<TestClient> {
  const link = await Link.open(Math.random);
  link.setTarget(port);
  const [exchanges, events]: [Exchange[], string[]] = [[], []];
  const connect: Connect = (onNotify) => {
    const connection = new PgConnection(pg as unknown as PgModule, urlAt(link.port), namespace, onNotify);
    return {
      exchange: (exchange, timeoutMs) => (exchanges.push(exchange), connection.exchange(exchange, timeoutMs)),
      close: () => connection.close(),
    };
  };
  const backend = new PostgresBackend(connect, {
    env: realEnv,
    onOutageChange: () => void events.push('outage'),
    onDataLost: () => void events.push('dataLost'),
  });
  return { backend, link, exchanges, events, close: () => (backend.close(), link.close()) };
}
