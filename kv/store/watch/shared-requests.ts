/**
 * Lets the watches of one thread share identical requests. A caller never takes the result of a request that was
 * already in flight when it arrived, because that result may be older than what the caller knows. It shares the next
 * request instead.
 */
import { onAbort } from '../../../runtime/internal.ts';
import { aborted } from '../../errors.ts';
import { KeyMap } from '../../key-map.ts';

/** Null if the caller that made the request has failed or was aborted. */
type Answer = { readonly value: unknown } | null;
type Waiting = Set<(answer: Answer) => void>;

const inFlight: WeakMap<object, Map<string, Waiting>> = new WeakMap();

/** Rejects with `aborted` or with the error of its own `request`, but never with the error of another caller. */
export async function shareRequest<T>(
  thread: object,
  requestKey: string,
  signal: AbortSignal,
  request: () => Promise<T>,
): Promise<T> {
  const requests = inFlight.get(thread) ?? new KeyMap<Waiting>();
  inFlight.set(thread, requests);
  for (let isFresh = false; !signal.aborted; isFresh = true) {
    const waiting = requests.get(requestKey);
    if (waiting === undefined) return requestForAll(requests, requestKey, signal, request);
    const answer = await awaitAnswer(waiting, signal);
    if (isFresh && answer !== null) return answer.value as T;
  }
  throw aborted('not-applied');
}

async function requestForAll<T>(
  requests: Map<string, Waiting>,
  requestKey: string,
  signal: AbortSignal,
  request: () => Promise<T>,
): Promise<T> {
  const waiting: Waiting = new Set();
  requests.set(requestKey, waiting);
  let answer: Answer = null;
  try {
    const value = await request();
    if (!signal.aborted) answer = { value };
    return value;
  } finally {
    requests.delete(requestKey);
    for (const deliver of waiting) deliver(answer);
  }
}

function awaitAnswer(waiting: Waiting, signal: AbortSignal): Promise<Answer> {
  return new Promise((resolve) => {
    const deliver = (answer: Answer): void => {
      waiting.delete(deliver);
      unlisten();
      resolve(answer);
    };
    const unlisten = onAbort(signal, () => deliver(null));
    waiting.add(deliver);
  });
}
