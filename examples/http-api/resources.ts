/** The resources of the API: write-once keys, compare-and-set registers and the health check. */
import { setTimeout as delay } from 'node:timers/promises';
import { Cluster, kv, PaxosKV, StoreError, type GetResult, type Quorate } from 'quorate';
import { HttpError, noQuorum, ok, statusOf, type Answer } from './answer.ts';

const NO_QUORUM_TIMEOUT_MS = 1_000;
const RETRY_MS = 50;

/** The handlers of one URL. A method without a handler gets status 405. */
export interface Resource {
  get(): Promise<Answer>;
  put?(body: unknown): Promise<Answer>;
}

export interface ResourceOptions {
  readonly timeoutMs: number;
  /** Resolves when the node has started. */
  readonly started: Promise<Quorate>;
}

/** Returns the resource of a path, or null. Throws an `HttpError` with status 400 for an invalid key. */
export function findResource(path: string, options: ResourceOptions): Resource | null {
  if (path === '/healthz') return { get: () => options.started.then(health) };
  const [, kind, rest] = /^\/(kv|cas)\/(.*)$/s.exec(path) ?? [];
  if (kind === undefined || rest === undefined) return null;
  const key = decodeKey(rest);
  return kind === 'kv' ? writeOnce(key, options) : compareAndSet(key, options);
}

/** The first value that is put wins. Later puts return that value. */
function writeOnce(key: string, { timeoutMs }: ResourceOptions): Resource {
  return {
    async put(value) {
      const put = await retryOnNoQuorum(() => PaxosKV.put(key, value, { timeoutMs, noQuorum: 'fail' }));
      return ok({ value: accepted(put) });
    },
    async get() {
      const found = await retryOnNoQuorum(() => PaxosKV.get(key, { timeoutMs, noQuorum: 'fail' }));
      if (!found.ok && found.error === 'not_found')
        throw new HttpError(404, 'not_found', `there is no value under '${key}'`);
      return ok({ value: accepted(found) });
    },
  };
}

interface Pair {
  readonly ver: number;
  readonly value: unknown;
}

/** Aborts an update whose version is stale, and carries the current version and value. */
class Conflict extends Error {
  readonly present: Pair;
  constructor(present: Pair) {
    super(`the register is at version ${present.ver}`);
    this.present = present;
  }
}

const NEW: Pair = { ver: 0, value: null };

/** A write names the version that it is based on, and changes nothing unless that version is current. */
function compareAndSet(name: string, { timeoutMs }: ResourceOptions): Resource {
  // An array key cannot collide with the string keys of /kv.
  const key = ['cas', name];
  return {
    async put(body) {
      const { ver, value } = readPair(body);
      const write = (present: Pair | null): Pair => {
        if ((present ?? NEW).ver !== ver) throw new Conflict(present ?? NEW);
        return { ver: ver + 1, value };
      };
      try {
        return ok((await retryOnNoQuorum(() => kv.update<Pair>(key, write, { timeoutMs }))) ?? NEW);
      } catch (error) {
        if (error instanceof Conflict) return { status: 409, body: error.present };
        throw error;
      }
    },
    async get() {
      return ok((await retryOnNoQuorum(() => kv.get<Pair>(key, { timeoutMs }))) ?? NEW);
    },
  };
}

function readPair(body: unknown): Pair {
  const wrong = (what: string): HttpError =>
    new HttpError(
      400,
      'bad_body',
      `${what}: send {"ver":VERSION,"value":ANY}, with the version that was read, 0 for a new register`,
    );
  if (typeof body !== 'object' || body === null || Array.isArray(body)) throw wrong('the body is not an object');
  const { ver, value, ...more } = body as Readonly<Record<string, unknown>>;
  if (typeof ver !== 'number' || !Number.isSafeInteger(ver) || ver < 0)
    throw wrong('"ver" is not a non-negative integer');
  if (value === undefined) throw wrong('"value" is missing');
  const [other] = Object.keys(more);
  if (other !== undefined) throw wrong(`the field "${other}" is unknown`);
  return { ver, value };
}

/**
 * `quorum` is true if operations succeed and this node, or its replacement, votes. During a rolling restart, the next
 * node may then be restarted.
 */
async function health(quorate: Quorate): Promise<Answer> {
  // An unresponsive member still counts as connected for a few seconds, so also check that the bucket answers.
  const isAnswered = await PaxosKV.waitForBucket(undefined, { timeoutMs: 0 }).then(
    () => true,
    () => false,
  );
  const { node, connected, clusterSize, members, waits } = await Cluster.status();
  return ok({
    quorum: isAnswered && quorate.health().ready,
    node,
    connected,
    clusterSize,
    members,
    waits,
    pid: process.pid,
  });
}

/**
 * Retries briefly on `no_quorum`, because the cluster needs a moment to recover from the loss of a node. This is safe
 * for writes too: an operation that failed with `no_quorum` had no effect.
 */
async function retryOnNoQuorum<T>(operate: () => Promise<T>): Promise<T> {
  const deadline = performance.now() + NO_QUORUM_TIMEOUT_MS;
  for (;;) {
    try {
      return await operate();
    } catch (error) {
      if (!(error instanceof StoreError) || error.code !== 'no_quorum') throw error;
      if (performance.now() > deadline) throw noQuorum();
    }
    await delay(RETRY_MS);
  }
}

function accepted<T>(result: GetResult<T>): T {
  if (result.ok) return result.value;
  throw new HttpError(...statusOf(result.error, result.outcome), 'message' in result ? result.message : result.error);
}

function decodeKey(text: string): string {
  if (text === '') throw new HttpError(400, 'bad_key', 'the key is missing: append it to the path');
  if (text.includes('/')) throw new HttpError(400, 'bad_key', 'encode a slash in a key as %2F');
  try {
    return decodeURIComponent(text);
  } catch {
    throw new HttpError(400, 'bad_key', 'the key is not percent-encoded UTF-8');
  }
}
