/**
 * Starts a node's networking from the thread that started the node, and restarts it when the system thread is replaced.
 */
import { MessageChannel } from 'node:worker_threads';
import { createAdmission, noteCookie, type Admission } from '../admission.ts';
import { reportOnNode } from '../channels.ts';
import { createResolveDirectory } from '../dist/node-directory.ts';
import { addressInName } from '../dist/port-names.ts';
import { sleep, type TimerHandle } from '../env.ts';
import { fromPlainError } from '../errors.ts';
import type { Atom } from '../term/atom.ts';
import { moved, type NetworkOptions, type NodeControl } from '../thread/control.ts';
import type { NodeThread } from '../thread/node-thread.ts';
import { readPems, watchPems, type Pems } from '../transport/certificates.ts';
import { tcpTransport } from '../transport/tcp.ts';
import { exposeResolver, openDirectory } from './open-directory.ts';
import type { NodeOptions } from './options.ts';
import { defaultListenHost } from './reachability.ts';
import { startNetwork, type StartedNetwork } from './start-network.ts';
import type { Threads } from './threads.ts';

/** How soon a network that could not be started again is tried once more. */
const AGAIN_MS = 1000;
/** What waits for the new thread waits so long for its connections: anybody may sit at a former peer's address. */
const DIALS_MS = 5000;

interface NodeParts {
  readonly options: NodeOptions;
  readonly thread: NodeThread;
  readonly threads: Threads | null;
  readonly systemThread: number;
  readonly control: NodeControl;
}

export class Networking {
  port = 0;
  readonly admission: Admission = createAdmission();
  readonly #node: NodeParts;
  /** Names that were ever given a cookie. */
  readonly #withCookies = new Set<Atom>();
  #own: StartedNetwork | null = null;
  #tls: Pems | null = null;
  /** For the next system thread, when the files may be of no use. The present one reads them itself. */
  #renewals: TimerHandle | null = null;
  /** A later restart, and the stop, end the attempts of one before. */
  #turn = 0;

  constructor(node: NodeParts) {
    this.#node = node;
  }

  async start(): Promise<void> {
    const { thread, threads } = this.#node;
    const { nodeName, creation } = thread.scheduler;
    const given = networkOptions({ nodeName: nodeName.name, creation, admission: this.admission }, this.#node.options);
    const { tls } = this.#node.options;
    if (tls !== undefined) this.#tls ??= await readPems(tls);
    if (this.#tls !== null && threads !== null)
      this.#renewals ??= watchPems(
        this.#tls,
        (renewed) => (this.#tls = renewed),
        () => undefined,
      );
    const options = { ...given, tls: this.#tls };
    this.port = await (threads === null ? this.#startHere(options) : this.#startThere(threads, options));
    // these may have changed while it started
    const { cookies } = this.admission;
    await Promise.all(Array.from(this.#withCookies, (node) => thread.setCookie(node, cookies.get(node.name) ?? null)));
  }

  /** Under the same name and creation, until it works; then it dials. False: it is not wanted any more. */
  async restart(dial: () => Promise<unknown>): Promise<boolean> {
    const { env, spawner, nodeName } = this.#node.thread.scheduler;
    for (const turn = ++this.#turn; turn === this.#turn;) {
      try {
        await this.start();
        await Promise.race([dial(), sleep(env, DIALS_MS, true)]);
        // dials end with their thread, before its loss is told
        return turn === this.#turn && !spawner.isAway(this.#node.systemThread);
      } catch (error) {
        reportOnNode(nodeName.name, { code: 'network_restart_failed', detail: String(error) });
        await sleep(env, AGAIN_MS, true);
      }
    }
    return false;
  }

  setCookie(node: Atom, cookie: string | null): Promise<void> {
    this.#withCookies.add(node);
    noteCookie(this.admission, node.name, cookie);
    return this.#node.thread.setCookie(node, cookie);
  }

  /** Its thread is lost, or the node stops. */
  async stop(): Promise<void> {
    this.#turn += 1;
    this.#renewals?.cancel();
    this.#renewals = null;
    await this.#own?.stop();
  }

  async #startThere(threads: Threads, options: NetworkOptions): Promise<number> {
    const { resolve } = this.#node.options;
    let resolver = null;
    if (resolve !== undefined) {
      const { port1, port2 } = new MessageChannel();
      exposeResolver(resolve, port1);
      resolver = port2;
    }
    const started = await threads.call(this.#node.systemThread, (control) =>
      control.startNetwork(options, resolver === null ? null : moved(resolver)),
    );
    if (started.error !== null) throw fromPlainError(started.error);
    return started.port;
  }

  async #startHere(options: NetworkOptions): Promise<number> {
    const { thread, control } = this.#node;
    const { resolve, transport = tcpTransport } = this.#node.options;
    const { env } = thread.scheduler;
    const directory =
      resolve === undefined ? openDirectory(options, { env, transport }) : createResolveDirectory(resolve);
    this.#own = await startNetwork(thread, options, { directory, env, transport }, control);
    return this.#own.port;
  }
}

const DEFAULT_SILENCE_MS = 5000;
/** Where one thread does everything, a program that computes is as silent as one that stands still. */
const ONE_THREAD_SILENCE_MS = 15_000;
const DEFAULT_TICKTIME_MS = 60_000;

export function silenceMsOf({ silenceMs, threads, netTicktimeMs = DEFAULT_TICKTIME_MS }: NodeOptions): number {
  return silenceMs ?? Math.min(threads === 0 ? ONE_THREAD_SILENCE_MS : DEFAULT_SILENCE_MS, netTicktimeMs);
}

function networkOptions(
  node: Pick<NetworkOptions, 'nodeName' | 'creation' | 'admission'>,
  options: NodeOptions,
): Omit<NetworkOptions, 'tls'> {
  const { cookie = '', hidden = true, listen = {}, netTicktimeMs = DEFAULT_TICKTIME_MS } = options;
  return {
    ...node,
    cookie,
    hidden,
    listen: {
      host: listen.host ?? defaultListenHost(options),
      port: listen.port ?? addressInName(node.nodeName)?.port ?? 0,
    },
    epmd: options.epmd ?? null,
    netTicktimeMs,
    silenceMs: silenceMsOf(options),
    limits: options.limits ?? {},
    keepFloats: options.keepFloats ?? false,
  };
}
