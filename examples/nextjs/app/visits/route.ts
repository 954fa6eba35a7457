/** A route handler uses the node that instrumentation.ts has started. */
import { kv } from 'quorate';

export async function POST(): Promise<Response> {
  return Response.json(await kv.update<number>('visits', (count) => (count ?? 0) + 1));
}
