/** The only code that talks to the server. It keeps the token out of the address bar, so that links can be shared. */
import type { Action, ActionResponse } from '../api-types.ts';

const TIMEOUT_MS = 15_000;
const UNREACHABLE = 'The node that serves the dashboard does not respond.';

/** A response, and how long ago it was true. */
export interface Aged<T> {
  readonly value: T;
  readonly ageMs: number;
}

let base: Promise<URL> | null = null;

/** Resolves to the URL below which the API is. The browser remembers the token for the origin and the path. */
async function findBase(): Promise<URL> {
  const here = new URL('.', location.href);
  const part = here.pathname.split('/').at(-2) ?? '';
  const response = await fetch(new URL(`data/is-token?${new URLSearchParams({ part })}`, here));
  const remembered = localStorage.getItem(here.pathname);
  if (response.status === 403 && remembered !== null) return new URL(`${remembered}/`, here);
  if ((await bodyOf(response)) === true) {
    const home = new URL('..', here);
    localStorage.setItem(home.pathname, part);
    history.replaceState(null, '', home.href + location.hash);
  }
  return here;
}

async function bodyOf(response: Response): Promise<unknown> {
  if (response.ok) return response.json();
  // A reverse proxy sends its own error pages.
  const isOwn = response.headers.get('content-type')?.startsWith('text/plain') === true;
  throw new Error(isOwn ? (await response.text()).trim() : UNREACHABLE);
}

async function request(path: string, options: RequestInit): Promise<Aged<unknown>> {
  try {
    const url = new URL(
      path,
      await (base ??= findBase()).catch((error: unknown) => ((base = null), Promise.reject(error as Error))),
    );
    const response = await fetch(url, options);
    return { value: await bodyOf(response), ageMs: Number(response.headers.get('age-ms')) };
  } catch (error) {
    throw error instanceof TypeError || error instanceof DOMException ? new Error(UNREACHABLE) : error;
  }
}

export function pathOf(name: string, parameters: Readonly<Record<string, string | undefined>> = {}): string {
  const given = Object.entries(parameters).filter((entry): entry is [string, string] => entry[1] !== undefined);
  return `${name}?${new URLSearchParams(given)}`;
}

/** Rejects with an error whose message can be displayed. */
export function get<T>(path: string, signal: AbortSignal): Promise<Aged<T>> {
  return request(`data/${path}`, { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]) }) as Promise<
    Aged<T>
  >;
}

/** A failure is returned as a result instead of a rejection. */
export async function act(action: Action): Promise<ActionResponse> {
  try {
    const headers = { 'content-type': 'application/json' };
    return (await request('do', { method: 'POST', headers, body: JSON.stringify(action) })).value as ActionResponse;
  } catch (error) {
    const { message } = error as Error;
    return { ok: false, text: message === UNREACHABLE ? `${message} The action may have taken effect.` : message };
  }
}
