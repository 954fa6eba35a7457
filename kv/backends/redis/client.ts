/**
 * One Redis or Valkey server, through the client that the application has. What is asked of it here is a script of
 * scripts.ts; a server that does not know it gets its text.
 */
import type { Env } from '../../../runtime/index.ts';
import { messageOf, plainText } from '../../../runtime/internal.ts';
import type { Config } from '../../paxos/messages.ts';
import { isKey, PROBE_KEY } from '../../storage/storable.ts';
import { readReplyOf, type Reply } from './replies.ts';
import { hasText, RedisSettingsError, SETTINGS } from './settings.ts';
import { SCRIPTS, type ScriptName } from './scripts.ts';
import { idsOf, malformed, readConfigText, readEntryText } from './texts.ts';

/** As `redis` (node-redis) has it: one command as a list of strings. */
export interface SendingClient {
  sendCommand(args: string[]): Promise<unknown>;
}

/** As `ioredis` has it. */
export interface CallingClient {
  call(command: string, ...args: string[]): Promise<unknown>;
}

export type RedisClient = SendingClient | CallingClient;

/** How the server stands in a bucket. Texts are empty where it knows nothing. */
export interface Standing {
  readonly run: string;
  readonly id: string;
  /** It has had its memory since it got the id, or since its file was trusted. */
  readonly isAwake: boolean;
  readonly epoch: number;
  readonly isActive: boolean;
  readonly config: string;
  /** The id that it would get as a new member. */
  readonly claim: string;
  /** The configuration that it has accepted to follow its own. */
  readonly next: string;
}

/** A server that says nothing for so long is away until it does. */
const SILENCE_MS = 1000;
/** Whatever is not a vote may take longer. */
const ANSWER_MS = 5000;
const NONSENSE_MS = 10_000;
/** A run, and random digits. */
const ID = /^\w+-\w{16}$/;
/** Its errors begin with a code, as `OOM` or `NOPERM`; those of a client that has lost the connection do not. */
const isRefusal = (error: unknown): boolean => /^[A-Z]{3,} /.test(messageOf(error));
const NO_ANSWER = "it does not answer, or its client cannot log in (the client's 'error' events say why)";

export class RedisServer {
  /** Null: away, or not to be used; `trouble` says why. */
  standing: Standing | null = null;
  trouble: string | null = null;
  /** It would lose votes. */
  refusal: Error | null = null;
  /** As `Seen` has it. */
  lastId = '';
  readonly #client: RedisClient;
  readonly #bucket: string;
  readonly #env: Env;
  /** The run whose settings were looked at. */
  #checkedRun = '';
  #looking: Promise<void> | null = null;
  #answers = 0;
  #nonsense = { why: '', atMs: -Infinity };
  #untold: string | null = null;
  #voteRefusedAtMs = -Infinity;

  constructor(client: RedisClient, bucket: string, env: Env) {
    this.#client = client;
    this.#bucket = bucket;
    this.#env = env;
  }

  /** Rejects when the server, or the client, says that it is not possible, and after a while without an answer. */
  ask(name: ScriptName, ...args: readonly string[]): Promise<Reply> {
    return this.#inTime(this.run(name, args, (reply) => reply));
  }

  /** Asks for a page of `names`, and leaves out fields that are no keys. */
  async names(...args: readonly string[]): Promise<Reply> {
    const page = await this.ask('names', ...args);
    if (page[0] !== 'page') return page;
    const fields = (page[1] as readonly string[]).filter(
      (field) => field.slice(1) === PROBE_KEY || isKey(field.slice(1)),
    );
    return page.with(1, fields);
  }

  /** As `ask`, and waits for as long as the client does. What `read` throws is the server's fault. */
  async run<T>(name: ScriptName, args: readonly string[], read: (reply: Reply) => T): Promise<T> {
    let hasAnswered = false;
    try {
      const reply = await this.#evaluate(name, args);
      hasAnswered = true;
      return read(readReplyOf(name, args, reply));
    } catch (error) {
      if (name === 'steps' && isRefusal(error)) this.#voteRefusedAtMs = this.#env.now();
      // votes, merges and sweeps try again without a word, and the server may look well all the while
      throw hasAnswered || (name !== 'status' && isRefusal(error)) ? this.#blame(error) : error;
    }
  }

  #blame<E>(error: E): E {
    this.#nonsense = { why: plainText(messageOf(error)), atMs: this.#env.now() };
    this.#untold = this.#nonsense.why;
    return error;
  }

  /** What was wrong with an answer lately. It may be that of one key only, and the server of use for all others. */
  get nonsense(): string | null {
    return this.#env.now() - this.#nonsense.atMs < NONSENSE_MS ? this.#nonsense.why : null;
  }

  /** It passes each look, and has lately refused a vote: as one does that is nearly full. */
  get refusesVotes(): boolean {
    return this.#env.now() - this.#voteRefusedAtMs < NONSENSE_MS;
  }

  /** What was wrong, for the log, once: it may be mended by the next time. Of one that is away `trouble` tells. */
  takeUntold(): string | null {
    const why = this.#untold;
    this.#untold = null;
    return this.trouble === null ? why : null;
  }

  async #evaluate(name: ScriptName, args: readonly string[]): Promise<unknown> {
    const { sha, text } = SCRIPTS[name];
    const rest = ['1', hashOf(this.#bucket), ...args];
    try {
      const reply = await this.#send('EVALSHA', sha, ...rest);
      this.#answers += 1;
      return reply;
    } catch (error) {
      if (!hasText(error, 'NOSCRIPT')) throw error;
      return this.#send('EVAL', text, ...rest);
    }
  }

  /** A plain command, answered in time and blamed as well. */
  async command(command: string, ...args: string[]): Promise<unknown> {
    try {
      return await this.#command(command, ...args);
    } catch (error) {
      throw isRefusal(error) ? this.#blame(error) : error;
    }
  }

  #command(command: string, ...args: string[]): Promise<unknown> {
    return this.#inTime(this.#send(command, ...args));
  }

  #send(command: string, ...args: string[]): Promise<unknown> {
    const client = this.#client;
    return 'call' in client ? client.call(command, ...args) : client.sendCommand([command, ...args]);
  }

  #inTime<T>(answer: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const timer = this.#env.setTimer(ANSWER_MS, () => reject(new Error(NO_ANSWER)), true);
      answer.then(resolve, reject).finally(() => timer.cancel());
    });
  }

  /**
   * Looks how it stands, for as long as it may be silent. One question at a time, as a client may keep them all;
   * each has an end, as a client may never answer one that was under way when its connection broke.
   */
  look(): Promise<void> {
    if (this.#looking !== null) return Promise.resolve();
    return new Promise((resolve) => {
      let [answers, silent] = [this.#answers, 0];
      // in two halves: after a standstill of this program its answer may just not have been read yet
      const listen = (): void => {
        // it may wait behind others, which are answered
        [answers, silent] = [this.#answers, this.#answers === answers ? silent + 1 : 0];
        if (silent < 2) return void (timer = this.#env.setTimer(SILENCE_MS / 2, listen, true));
        this.lose(NO_ANSWER);
        resolve();
      };
      let timer = this.#env.setTimer(SILENCE_MS / 2, listen, true);
      this.#looking = this.#lookAt()
        .catch((error: unknown) => {
          this.#voteRefusedAtMs = -Infinity; // looks will tell when it is back
          if (error instanceof RedisSettingsError) this.refuse(error);
          else this.lose((error as Error).message);
        })
        .then(() => {
          this.#looking = null;
          timer.cancel();
          resolve();
        });
    });
  }

  lose(why: string): void {
    this.standing = null;
    this.trouble = plainText(why);
  }

  /** Until it is looked at again. */
  refuse(error: Error): void {
    this.refusal = error;
    this.lose(error.message);
  }

  async #lookAt(): Promise<void> {
    // the first question already writes, which a replica or a cluster refuses in words of its own
    if (this.#checkedRun === '') await this.#checkSettings();
    // one that is full, read-only or cannot save answers all that only reads
    if (this.trouble !== null)
      await this.#command('SET', besideOf(this.#bucket, 'probe'), '', 'PX', String(SILENCE_MS));
    const digits = Buffer.from(this.#env.randomBytes(8)).toString('hex');
    const standing = await this.#inTime(this.run('status', [digits], readStanding));
    if (standing.run !== this.#checkedRun) {
      if (this.#checkedRun !== '') await this.#checkSettings();
      this.#checkedRun = standing.run;
    }
    this.trouble = null;
    this.refusal = null;
    this.standing = standing;
    if (standing.isAwake) this.lastId = standing.id;
  }

  async #checkSettings(): Promise<void> {
    for (const check of SETTINGS) await check((command, ...args) => this.#command(command, ...args));
  }
}

/** A server whose words do not fit together is away, and plans are made without it. */
function readStanding(reply: Reply): Standing {
  const [run = '', id = '', awake, epoch, active, config = '', claim = '', accepted = ''] = reply as string[];
  const [isAwake, isActive] = [awake === '1', active === '1'];
  const next = accepted === '' ? '' : ((readEntryText(accepted).cell?.value as string | undefined) ?? '');
  const isMember = isAwake || isActive || epoch !== '';
  const own = config === '' ? null : readWholeConfig(config);
  if (next !== '') readWholeConfig(next);
  const isListed = own !== null && own.epoch === Number(epoch) && idsOf(own).includes(id);
  // it gets into the configuration of the others
  const hasClaim = ID.test(claim) && claim.startsWith(`${run}-`);
  if (((isMember || own !== null) && !isListed) || !(hasClaim || (isAwake && claim === '')))
    throw malformed('how a Redis server stands');
  return { run, id, isAwake, epoch: Number(epoch), isActive, config, claim, next };
}

/** Each id is there once. */
function readWholeConfig(text: string): Config {
  const config = readConfigText(text);
  if (new Set(idsOf(config).filter((id) => ID.test(id))).size === config.size) return config;
  throw malformed('a configuration in a Redis server');
}

/** Of the hash that has a bucket, in each server. */
export function hashOf(bucket: string): string {
  return `quorate:${bucket}`;
}

/** Of a short-lived key beside it. No bucket has a name that begins with `$`. */
export function besideOf(bucket: string, use: 'probe' | 'merger' | 'sweeper'): string {
  return hashOf(`$${use}:${bucket}`);
}
