/**
 * The HTTP API of the webhook sender. A real service would authenticate the tenant, and refuse URLs that lead into its
 * own network.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { endpoints, eraseTenant, publish, register } from './endpoints.ts';

export const USAGE = `PUT    /TENANT/NAME?url=URL    registers an endpoint, and retries its parked event
POST   /TENANT/ID?data=TEXT    publishes an event to the endpoints of the tenant
GET    /TENANT                 lists the endpoints of the tenant
DELETE /TENANT                 erases the tenant`;

async function route({ method, url = '/' }: IncomingMessage): Promise<[status: number, body?: string]> {
  const { pathname, searchParams: query } = new URL(url, 'http://localhost');
  const [, tenant, name] = /^\/([\w-]{1,64})(?:\/([\w-]{1,64}))?$/.exec(pathname) ?? [];
  const target = query.get('url') ?? '';
  if (tenant === undefined) return [400, USAGE];
  if (name === undefined && method === 'GET')
    return [200, JSON.stringify(await endpoints.scan({ prefix: `${tenant}/` }))];

  if (name === undefined && method === 'DELETE') await eraseTenant(tenant);
  else if (name !== undefined && method === 'POST') await publish(tenant, { id: name, data: query.get('data') });
  else if (name !== undefined && method === 'PUT' && /^https?:/.test(target) && URL.canParse(target))
    await register(tenant, name, target);
  else return [400, USAGE];
  return [204];
}

export function serve(request: IncomingMessage, response: ServerResponse): void {
  response.setHeader('content-type', 'text/plain; charset=utf-8');
  route(request).then(
    ([status, body]) => response.writeHead(status).end(body),
    // Every request is idempotent, so the client can repeat it on any instance.
    (error: Error) => response.writeHead(503).end(error.message),
  );
}
