/**
 * Starts a node's networking from the thread that started the node, and restarts it when the system thread is replaced.
 */
import { MessageChannel } from 'node:worker_threads';
import { createAdmission, setPeerCookie, type Admission } from '../admission.ts';
import { reportOnNode } from '../channels.ts';
import { createResolveDirectory } from '../dist/node-directory.ts';
import { addressInName } from '../dist/port-names.ts';
import { sleep, type TimerHandle } from '../env.ts';
import { fromPlainError } from '../errors.ts';
import type { Atom } from '../term/atom.ts';
import { transferred, type NetworkOptions, type NodeControl } from '../thread/control.ts';
import type { NodeThread } from '../thread/node-thread.ts';
import { readPems, watchPems, type Pems } from '../transport/certificates.ts';
import { tcpTransport } from '../transport/tcp.ts';
import { exposeResolver, openDirectory } from './open-directory.ts';
import type { NodeOptions } from './options.ts';
import { defaultListenHost } from './reachability.ts';
import { startNetwork, type StartedNetwork } from './start-network.ts';
import type { Threads } from './threads.ts';

/** The delay before a failed restart of the network is retried. */
const RETRY_MS = 1000;
/** How long a restart waits for reconnections. A former peer's address may now belong to a host that never answers. */
const RECONNECT_TIMEOUT_MS = 5000;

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
  /** The nodes for which `setCookie` has ever been called. */
  readonly #withCookies = new Set<Atom>();
  #own: StartedNetwork | null = null;
  #tls: Pems | null = null;
  /**
   * Keeps the last usable certificates for a replacement system thread, in case the files are invalid when it starts.
   * The current system thread watches the files itself.
   */
  #renewals: TimerHandle | null = null;
  /** Incremented by each restart and by `stop`, which ends the retries of an earlier restart. */
  #generation = 0;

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
    this.port = await (threads === null ? this.#startHere(options) : this.#startOnWorker(threads, options));
    // The cookies may have changed while the network was starting.
    const { cookies } = this.admission;
    await Promise.all(Array.from(this.#withCookies, (node) => thread.setCookie(node, cookies.get(node.name) ?? null)));
  }

  /**
   * Restarts the network with the same name and creation, retrying until it succeeds, and then reconnects. Resolves to
   * false if the restart was superseded.
   */
  async restart(dial: () => Promise<unknown>): Promise<boolean> {
    const { env, spawner, nodeName } = this.#node.thread.scheduler;
    for (const generation = ++this.#generation; generation === this.#generation;) {
      try {
        await this.start();
        await Promise.race([dial(), sleep(env, RECONNECT_TIMEOUT_MS, true)]);
        // Connection attempts also end when the new thread dies, which can be before its loss is reported.
        return generation === this.#generation && !spawner.isBeingReplaced(this.#node.systemThread);
      } catch (error) {
        reportOnNode(nodeName.name, { code: 'network_restart_failed', detail: String(error) });
        await sleep(env, RETRY_MS, true);
      }
    }
    return false;
  }

  setCookie(node: Atom, cookie: string | null): Promise<void> {
    this.#withCookies.add(node);
    setPeerCookie(this.admission, node.name, cookie);
    return this.#node.thread.setCookie(node, cookie);
  }

  /** Called when the system thread is lost or the node stops. */
  async stop(): Promise<void> {
    this.#generation += 1;
    this.#renewals?.cancel();
    this.#renewals = null;
    await this.#own?.stop();
  }

  async #startOnWorker(threads: Threads, options: NetworkOptions): Promise<number> {
    const { resolve } = this.#node.options;
    let resolver = null;
    if (resolve !== undefined) {
      const { port1, port2 } = new MessageChannel();
      exposeResolver(resolve, port1);
      resolver = port2;
    }
    const started = await threads.call(this.#node.systemThread, (control) =>
      control.startNetwork(options, resolver === null ? null : transferred(resolver)),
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
/** With a single thread, CPU-bound application code also blocks heartbeats, so the timeout is longer. */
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
