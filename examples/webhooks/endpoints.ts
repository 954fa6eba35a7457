/**
 * The actor of the webhook sender. Each endpoint of a tenant is an actor with the key `tenant/name`, and its inbox is
 * the queue. An endpoint gets its events in order. After a crash, it may get the event that was in flight again.
 */
import { Actor, actors, type ParkedMessage } from 'quorate';
import { HttpClient, type HttpError } from './http-client.ts';

export interface WebhookEvent {
  readonly id: string;
  readonly data: unknown;
}

class Endpoint extends Actor {
  state = { url: '', delivered: 0, problem: null as string | null };
  readonly #http: HttpClient;

  constructor(http: HttpClient) {
    super();
    this.#http = http;
  }

  configure(url: string): void {
    this.state.url = url;
  }

  async deliver(event: WebhookEvent): Promise<void> {
    // An event that is published during an erasure may arrive after it.
    if (this.state.url === '') return;
    const headers = {
      'webhook-id': event.id,
      'webhook-attempt': String(this.attempt),
      'webhook-sent-at': new Date().toISOString(),
    };
    await this.#http.post(this.state.url, event.data, headers, this.signal);
    this.state.delivered += 1;
    this.state.problem = null;
  }

  /** The later events wait behind the parked event until the tenant registers the endpoint again. */
  reportProblem({ error }: ParkedMessage): void {
    this.state.problem = (error as Error).message;
  }
}

const http = new HttpClient();

export const endpoints = actors('endpoint', Endpoint, {
  create: () => new Endpoint(http),
  // Other errors, such as a refused connection, have neither field and get the usual backoff.
  retry: (error: Partial<HttpError>) => (error.status === 410 ? 'park' : error.retryAfterMs),
  onParked: 'reportProblem',
  // The rate holds for all instances together. Delays in transit can bunch requests, so stay below a receiver's limit.
  rate: { limit: 20, perMs: 1000 },
  limited: ['deliver'],
  // The tenants take turns.
  group: (key) => key.slice(0, key.indexOf('/')),
});

/** Adds an endpoint or changes its URL. If the endpoint has a parked event, the deliveries continue with that event. */
export async function register(tenant: string, name: string, url: string): Promise<void> {
  const key = `${tenant}/${name}`;
  await endpoints.get(key).configure(url);
  for await (const parked of endpoints.parked(key)) await endpoints.retry(parked);
}

/** Resolves when the event is stored for every endpoint of the tenant. After an error, it is safe to call it again. */
export async function publish(tenant: string, event: WebhookEvent): Promise<void> {
  const keys = await endpoints.keys({ prefix: `${tenant}/` });
  await Promise.all(keys.map((key) => endpoints.send(key, { idempotencyKey: event.id }).deliver(event)));
}

/** Deletes the endpoints of the tenant, with their waiting and parked events. */
export async function eraseTenant(tenant: string): Promise<void> {
  for await (const key of endpoints.keys({ prefix: `${tenant}/` })) await endpoints.erase(key);
}
