/**
 * A Redis server under virtual time, with the commands that the backend uses. It runs the real scripts, and every write
 * is durable at once. redis.int.test.ts compares it with a real server.
 */
import { createHash } from 'node:crypto';
import { streamOf, type Random } from '../../../kv/tools/testing/random.ts';
import { runScript, type Value } from './lua.ts';

type Hash = Map<string, string>;

/** The hashes in a server's append-only file. A sorted set is a hash from its members to their scores. */
export type Files = ReadonlyMap<string, ReadonlyMap<string, string>>;

const SETTINGS: Readonly<Record<string, string>> = {
  appendonly: 'yes',
  appendfsync: 'always',
  'no-appendfsync-on-rewrite': 'no',
  'maxmemory-policy': 'noeviction',
};
const WRITES = ['SET', 'DEL', 'HSET', 'HSETNX', 'HDEL', 'ZADD', 'ZREM'];
/** A scan takes this many calls, whatever count it asks for. */
const PAGES = 3;

export class SimulatedRedis {
  run = '';
  isUp = false;
  /** Whether the server refuses writes, as it does when its disk is full. */
  isRefusing = false;
  readonly subscribers: Set<(message: string) => void> = new Set();
  readonly #random: Random;
  readonly #clock: () => number;
  #hashes: Map<string, Hash> = new Map();
  readonly #texts: Map<string, { readonly text: string; readonly untilMs: number }> = new Map();
  readonly #scripts: Map<string, string> = new Map();

  /** `clock` returns milliseconds. */
  constructor(random: Random, clock: () => number) {
    this.#random = random;
    this.#clock = clock;
    this.begin();
  }

  begin(): void {
    this.run = Array.from({ length: 8 }, () => this.#random.below(16).toString(16)).join('');
    this.#scripts.clear();
    this.subscribers.clear();
    this.isUp = true;
  }

  get files(): Files {
    return this.#hashes;
  }

  /** Replaces all data with a copy of these files. */
  restore(files: Files): void {
    this.#hashes = structuredClone(files) as Map<string, Hash>;
    this.#texts.clear();
  }

  deleteHash(key: string): void {
    this.#hashes.delete(key);
  }

  /** Runs a command. An error reply is thrown. */
  execute([command = '', key = '', ...args]: readonly string[]): Value {
    if (this.isRefusing && WRITES.includes(command)) throw new Error('MISCONF Errors writing to the AOF file');
    switch (command) {
      case 'EVAL': {
        const sha = createHash('sha1').update(key).digest('hex');
        this.#scripts.set(sha, key);
        return this.#evaluate(sha, args);
      }
      case 'EVALSHA':
        return this.#evaluate(key, args);
      case 'INFO':
        return `run_id:${this.run}\r\nuptime_in_seconds:0\r\nserver_time_usec:${Math.floor(this.#clock() * 1000)}\r\ncluster_enabled:0\r\nrole:master\r\n`;
      case 'CONFIG':
        return [args[0] ?? '', SETTINGS[args[0] ?? ''] ?? ''];
      case 'PUBLISH':
        for (const subscriber of this.subscribers) subscriber(args[0] ?? '');
        return 0;
      case 'SET':
        return this.#set(key, args);
      case 'DEL':
        return [key, ...args].filter((one) => this.#hashes.delete(one) || this.#texts.delete(one)).length;
      default:
        return this.#onHash(command, key, args);
    }
  }

  #evaluate(sha: string, [count, ...args]: readonly string[]): Value {
    const text = this.#scripts.get(sha);
    if (text === undefined) throw new Error('NOSCRIPT No matching script');
    return runScript(sha, text, args.slice(0, Number(count)), args.slice(Number(count)), (one) => this.execute(one));
  }

  #set(key: string, [text = '', ...options]: readonly string[]): Value {
    if (options[0] === 'NX' && (this.#texts.get(key)?.untilMs ?? 0) > this.#clock()) return null;
    this.#texts.set(key, { text, untilMs: this.#clock() + Number(options.at(-1)) });
    return 'OK';
  }

  #onHash(command: string, key: string, args: readonly string[]): Value {
    const hash: Hash = this.#hashes.get(key) ?? new Map();
    switch (command) {
      case 'HGET':
        return hash.get(args[0] ?? '') ?? null;
      case 'HMGET':
        return args.map((field) => hash.get(field) ?? null);
      case 'HSET':
        for (let i = 0; i < args.length; i += 2) hash.set(args[i] as string, args[i + 1] as string);
        this.#hashes.set(key, hash);
        return 0;
      case 'HSETNX':
        return hash.has(args[0] ?? '') ? 0 : this.#onHash('HSET', key, args);
      case 'ZADD':
        return this.#onHash('HSET', key, args.toReversed());
      case 'ZRANGEBYLEX':
      case 'ZREVRANGEBYLEX':
        return rangeOf([...hash.keys()], args, command === 'ZREVRANGEBYLEX');
      case 'HDEL':
      case 'ZREM':
        return args.filter((field) => hash.delete(field)).length;
      case 'HSCAN':
        return this.#scan(hash, Number(args[0]));
      default:
        throw new Error(`ERR unknown command '${command}'`);
    }
  }

  /** Returns one page of a scan. The order of the fields changes with every restart of the server. */
  #scan(hash: Hash, page: number): Value {
    const isIn = (field: string): boolean => streamOf(0, this.run + field).below(PAGES) === page;
    return [String((page + 1) % PAGES), [...hash].filter(([field]) => isIn(field)).flat()];
  }
}

/** A bound begins with `[` if it is inclusive, and with `(` otherwise. The upper one is exclusive or `+`. */
function rangeOf(
  members: readonly string[],
  [start = '', end = '', , , count]: readonly string[],
  isReverse: boolean,
): string[] {
  const [min, max] = isReverse ? [end, start] : [start, end];
  const isIn = (member: string): boolean =>
    (member > min.slice(1) || `[${member}` === min) && (max === '+' || member < max.slice(1));
  const found = members.filter(isIn).toSorted();
  return (isReverse ? found.toReversed() : found).slice(0, Number(count ?? Infinity));
}
