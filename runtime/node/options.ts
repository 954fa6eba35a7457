/** The options of a node, checked before anything starts. */
import { BadArgumentError } from '../errors.ts';
import type { ResolveNode } from '../dist/node-directory.ts';
import type { Env } from '../env.ts';
import type { Placement } from '../process/self.ts';
import { assertFlags, assertKnown, assertOptions } from '../process/assert-options.ts';
import { PLACEMENTS } from '../process/spawn/spawn-requests.ts';
import type { ModuleTable } from '../process/spawn/load-function.ts';
import { THREADS_MAX } from '../term/pid.ts';
import type { EpmdOptions, WireLimits } from '../thread/control.ts';
import { assertLogger, type Logger } from '../log.ts';
import type { TlsOptions } from '../transport/certificates.ts';
import type { Transport } from '../transport/transport.ts';
import { describeValue } from '../term/describe-value.ts';

export interface NodeOptions {
  /** `name@host`, ASCII. Without it the node is not distributed: it knows no others and opens no port. */
  readonly name?: string;
  /** What nodes must share to connect. Needed with `name`. */
  readonly cookie?: string;
  /**
   * Worker threads, default 1. The first one is the system thread, which holds the connections to other nodes and
   * the store. 0: everything on the calling thread.
   */
  readonly threads?: number;
  /**
   * Whether OTP nodes list this one only among hidden nodes (default true). It takes no part in their `global`, whose
   * `sync()` waits for ever for a node that is not hidden.
   */
  readonly hidden?: boolean;
  /**
   * Where to listen. Default: any free port at the host of `name`: n1@127.0.0.1 is reached from this machine only,
   * n1@10.0.0.1 at that address, and n1@server-1 at all addresses of the machine. With `resolve` the default is
   * 127.0.0.1.
   */
  readonly listen?: { readonly host?: string; readonly port?: number };
  /**
   * How nodes find each other: EPMD (default; its port from `ERL_EPMD_PORT`, else 4369), or `resolve`. False: all nodes
   * listen on the same port, `listen.port`, each at the host of its name, and only that port has to be open.
   */
  readonly epmd?: EpmdOptions | false;
  readonly resolve?: ResolveNode;
  /**
   * Whether whole floats that come from nodes of Erlang are `Float` objects, so that they go back as floats. Default
   * false: they are numbers.
   */
  readonly keepFloats?: boolean;
  /** A node of Erlang that is silent for this long is gone; the same on all nodes. Default 60,000 ms. */
  readonly netTicktimeMs?: number;
  /**
   * How long other nodes of quorate hear nothing from this one before it is gone; it tells them. Default 5,000 ms, and
   * 15,000 ms with `threads: 0`, where a program that computes cannot answer: what holds its event loop up for longer
   * costs it its connections, and with them keys and names that live as long as it does. So may half that time, as it
   * counts from the last that was sent.
   */
  readonly silenceMs?: number;
  /** Connect over TLS, with certificates on both sides; the same on all nodes. Default: plain TCP. */
  readonly tls?: TlsOptions;
  readonly limits?: WireLimits;
  /**
   * Whether processes are found by `self()` in their code. Default true; false spares Node 20 the cost of
   * AsyncLocalStorage.
   */
  readonly implicitSelf?: boolean;
  /**
   * What other nodes may start here by spawn(node, module, function, args), and call by `rpc` and `erpc`. On the thread
   * that started the node also found by spawns of this program.
   */
  readonly modules?: ModuleTable;
  /** The thread for processes that are spawned by module and say none. Default `caller`: the spawner's own. */
  readonly placement?: Placement;
  /**
   * Most threads for `offload`; default: one less than the machine has cores. They are started when needed, and end
   * when idle.
   */
  readonly offloadThreads?: number;
  /**
   * How much the JavaScript heap of each worker thread may grow, in megabytes, at least 16. Default: Node's own limit.
   * A thread that needs more is lost.
   */
  readonly threadMemoryLimitMb?: number;
  /** A thread that does not get to its event loop for this long is reported (`longSchedule`). Default 500 ms. */
  readonly longScheduleMs?: number;
  /**
   * URL of a module of the application: from there package names in spawns by module are looked up. Default: the
   * program's main module.
   */
  readonly resolveFrom?: string | URL;
  /**
   * URLs of modules that each worker thread loads before any process runs on it, threads of isolated processes too: for
   * what has to be set up once per thread. The calling thread is the program's own affair. Until all are loaded
   * the thread is alone: to what they spawn, processes of other threads look dead.
   */
  readonly preload?: readonly (string | URL)[];
  /** URL of the module that runs in each worker thread, for programs that are bundled; see `createThreadEntry`. */
  readonly threadEntry?: string | URL;
  /**
   * Takes crash, supervisor and trace reports: a function, or a logger as pino's; default: lines on stderr. False:
   * silence; the diagnostics channels have them all the same.
   */
  readonly logger?: Logger | false;
  /** Time, randomness and turns; only with `threads: 0`. */
  readonly env?: Env;
  /** Only with `threads: 0`. */
  readonly transport?: Transport;
}

export const NODE_OPTIONS: Readonly<Record<keyof NodeOptions, true>> = {
  name: true,
  cookie: true,
  threads: true,
  hidden: true,
  listen: true,
  epmd: true,
  resolve: true,
  keepFloats: true,
  netTicktimeMs: true,
  silenceMs: true,
  tls: true,
  limits: true,
  implicitSelf: true,
  modules: true,
  placement: true,
  offloadThreads: true,
  threadMemoryLimitMb: true,
  longScheduleMs: true,
  resolveFrom: true,
  preload: true,
  threadEntry: true,
  logger: true,
  env: true,
  transport: true,
};

const LIMITS: Readonly<Record<keyof WireLimits, true>> = {
  highWaterBytes: true,
  backlogBytesMax: true,
  frameBytesMax: true,
  handshakesMax: true,
  atomsMax: true,
};
const EPMD: Readonly<Record<keyof EpmdOptions, true>> = { host: true, port: true, embedded: true };
const TLS: Readonly<Record<keyof TlsOptions, true>> = {
  cert: true,
  key: true,
  ca: true,
  passphrase: true,
  verifyHost: true,
};

/** `of`: what the caller has called. */
export function assertNodeOptions(options: NodeOptions, of = 'LocalNode.start'): void {
  assertKnown(options, NODE_OPTIONS, of);
  assertFlags(options, ['hidden', 'implicitSelf', 'keepFloats'], of);
  assertPlaces(of, options);
  const { name, cookie, threads = 1, env, transport } = options;
  if (!Number.isInteger(threads) || threads < 0 || threads >= THREADS_MAX) {
    throw new BadArgumentError(
      `${of}: threads must be a whole number from 0 to ${THREADS_MAX - 1}, not ${describeValue(threads)}`,
    );
  }
  if (name !== undefined && (typeof cookie !== 'string' || cookie === '')) {
    throw new BadArgumentError(`${of}: a node with a name needs a cookie, a non-empty string that all nodes share`);
  }
  if (threads > 0 && (env !== undefined || transport !== undefined)) {
    throw new BadArgumentError(`${of}: env and transport can be given only with threads: 0`);
  }
  if (options.tls !== undefined && transport !== undefined) {
    throw new BadArgumentError(`${of}: tls is a transport of its own; give tls or transport`);
  }
  assertKnown(options.limits, LIMITS, `${of}: limits`);
  for (const [limit, value] of Object.entries(options.limits ?? {})) {
    if (typeof value !== 'number' || !(value > 0)) {
      throw new BadArgumentError(`${of}: limits.${limit} must be a positive number, not ${describeValue(value)}`);
    }
  }
  assertThreadOptions(of, options);
  assertLogger(options.logger, of);
  if (options.epmd === false && !options.listen?.port) {
    throw new BadArgumentError(`${of}: epmd: false needs listen.port, the same on all nodes`);
  }
  if (options.resolve !== undefined && typeof options.resolve !== 'function') {
    throw new BadArgumentError(`${of}: resolve must be a function, not ${describeValue(options.resolve)}`);
  }
  if (options.epmd !== undefined && options.resolve !== undefined) {
    throw new BadArgumentError(`${of}: epmd and resolve are two ways to find nodes; give one of them`);
  }
}

/** To Node an empty one is all addresses. */
export function assertHost(what: string, host: unknown): void {
  if (host === undefined || (typeof host === 'string' && host !== '')) return;
  throw new BadArgumentError(`${what} must be an address or a name, or left out, not ${describeValue(host)}`);
}

/** No value is shown: it may be a secret. */
function assertTls(of: string, tls: TlsOptions): void {
  assertKnown(tls, TLS, of);
  assertFlags(tls, ['verifyHost'], of);
  for (const part of ['cert', 'key', 'ca'] as const) {
    const given: unknown = tls[part];
    if (given == null) throw new BadArgumentError(`${of}.${part} is missing: cert, key and ca belong together`);
    if (Array.isArray(given)) throw new BadArgumentError(`${of}.${part} must be one PEM text or path, not a list`);
  }
  if (typeof (tls.passphrase ?? '') !== 'string') throw new BadArgumentError(`${of}.passphrase must be a string`);
}

function assertPlaces(of: string, { listen = {}, modules = {}, epmd, tls, ...times }: NodeOptions): void {
  assertKnown(listen, { host: true, port: true }, `${of}: listen`);
  if (epmd !== false) assertKnown(epmd, EPMD, `${of}: epmd`);
  if (tls !== undefined) assertTls(`${of}: tls`, tls);
  assertHost(`${of}: listen.host`, listen.host);
  if (epmd !== false) assertHost(`${of}: epmd.host`, epmd?.host);
  const { port } = listen;
  if (port !== undefined && (!Number.isInteger(port) || port < 0 || port > 65_535)) {
    throw new BadArgumentError(`${of}: listen.port must be a port from 0 to 65535, not ${describeValue(port)}`);
  }
  for (const name of ['netTicktimeMs', 'silenceMs'] as const) {
    const ms: unknown = times[name];
    if (ms !== undefined && !(typeof ms === 'number' && ms > 0))
      throw new BadArgumentError(`${of}: ${name} must be a number > 0, not ${describeValue(ms)}`);
  }
  assertOptions(modules, `${of}: modules`);
  for (const [name, exported] of Object.entries(modules)) {
    const isModule = typeof (exported as unknown) === 'object' && (exported as unknown) !== null;
    if (!isModule) throw new BadArgumentError(`${of}: modules.${name} must be an object of functions`);
    for (const [fn, value] of Object.entries(exported)) {
      if (typeof (value as unknown) !== 'function')
        throw new BadArgumentError(`${of}: modules.${name}.${fn} must be a function, not ${typeof value}`);
    }
  }
}

function assertThreadOptions(
  of: string,
  { threads = 1, placement, offloadThreads, longScheduleMs, ...more }: NodeOptions,
): void {
  const isThread = Number.isInteger(placement) && (placement as number) >= 0 && (placement as number) <= threads;
  if (placement !== undefined && !isThread && !PLACEMENTS.includes(placement)) {
    throw new BadArgumentError(
      `${of}: placement must be ${PLACEMENTS.join(', ')} or a thread from 0 to ${threads}, not ${describeValue(placement)}`,
    );
  }
  if (offloadThreads !== undefined && (!Number.isInteger(offloadThreads) || offloadThreads < 1)) {
    throw new BadArgumentError(
      `${of}: offloadThreads must be a whole number from 1, not ${describeValue(offloadThreads)}`,
    );
  }
  if (longScheduleMs !== undefined && !(longScheduleMs >= 10)) {
    throw new BadArgumentError(`${of}: longScheduleMs must be a number from 10, not ${describeValue(longScheduleMs)}`);
  }
  const { threadMemoryLimitMb: limitMb } = more;
  if (limitMb !== undefined && (!Number.isInteger(limitMb) || limitMb < 16)) {
    throw new BadArgumentError(
      `${of}: threadMemoryLimitMb must be a whole number from 16, not ${describeValue(limitMb)}`,
    );
  }
  if (more.preload !== undefined && !Array.isArray(more.preload))
    throw new BadArgumentError(`${of}: preload must be an array of URLs, not ${describeValue(more.preload)}`);
  for (const [option, url] of [
    ['resolveFrom', more.resolveFrom],
    ['threadEntry', more.threadEntry],
    ...(more.preload ?? []).map((one) => ['preload', one] as const),
  ] as const) {
    if (url !== undefined && !URL.canParse(String(url))) {
      throw new BadArgumentError(`${of}: ${option} must be a URL such as import.meta.url, not ${String(url)}`);
    }
  }
}
