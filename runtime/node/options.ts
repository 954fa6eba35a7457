/** The options of a node, checked before anything starts. */
import { runtimeError } from '../errors.ts';
import { invalidArgument, invalidType } from '../invalid-argument.ts';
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

export interface NodeOptions {
  /**
   * `name@host`, in ASCII. Without a name the node is not distributed and opens no port. A node named
   * `quorate-PORT@host` listens on that port, and other quorate nodes find it without EPMD.
   */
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
    throw invalidArgument(of, 'threads', `a whole number from 0 to ${THREADS_MAX - 1}`, threads);
  }
  if (name !== undefined && (typeof cookie !== 'string' || cookie === '')) {
    throw invalidType(of, 'cookie', 'a non-empty string that all nodes share', cookie);
  }
  if (threads > 0 && (env !== undefined || transport !== undefined)) {
    throw runtimeError('option_requires', {
      operation: of,
      argument: env === undefined ? 'transport' : 'env',
      requires: 'threads: 0',
    });
  }
  if (options.tls !== undefined && transport !== undefined) {
    throw runtimeError('conflicting_options', { operation: of, argument: 'tls', other: 'transport' });
  }
  assertKnown(options.limits, LIMITS, `${of}: limits`);
  for (const [limit, value] of Object.entries(options.limits ?? {})) {
    if (typeof value !== 'number' || !(value > 0)) {
      throw invalidArgument(of, `limits.${limit}`, 'a positive number', value);
    }
  }
  assertThreadOptions(of, options);
  assertLogger(options.logger, of);
  if (options.epmd === false && !options.listen?.port) {
    throw runtimeError('option_requires', {
      operation: of,
      argument: 'epmd: false',
      requires: 'the same listen.port on all nodes',
    });
  }
  if (options.resolve !== undefined && typeof options.resolve !== 'function') {
    throw invalidArgument(of, 'resolve', 'a function', options.resolve);
  }
  if (options.epmd !== undefined && options.resolve !== undefined) {
    throw runtimeError('conflicting_options', { operation: of, argument: 'epmd', other: 'resolve' });
  }
}

/** To Node an empty one is all addresses. */
export function assertHost(operation: string, argument: string, host: unknown): void {
  if (host === undefined || (typeof host === 'string' && host !== '')) return;
  throw invalidArgument(operation, argument, 'an IP address or a host name', host);
}

/** No value is shown: it may be a secret. */
function assertTls(of: string, tls: TlsOptions): void {
  assertKnown(tls, TLS, `${of}: tls`);
  assertFlags(tls, ['verifyHost'], `${of}: tls`);
  for (const part of ['cert', 'key', 'ca'] as const) {
    const given: unknown = tls[part];
    if (given == null)
      throw runtimeError('option_requires', { operation: of, argument: 'tls', requires: `tls.${part}` });
    if (Array.isArray(given)) throw invalidType(of, `tls.${part}`, 'one PEM string or path', given);
  }
  if (typeof (tls.passphrase ?? '') !== 'string') throw invalidType(of, 'tls.passphrase', 'a string', tls.passphrase);
}

function assertPlaces(of: string, { listen = {}, modules = {}, epmd, tls, ...times }: NodeOptions): void {
  assertKnown(listen, { host: true, port: true }, `${of}: listen`);
  if (epmd !== false) assertKnown(epmd, EPMD, `${of}: epmd`);
  if (tls !== undefined) assertTls(of, tls);
  assertHost(of, 'listen.host', listen.host);
  if (epmd !== false) assertHost(of, 'epmd.host', epmd?.host);
  const { port } = listen;
  if (port !== undefined && (!Number.isInteger(port) || port < 0 || port > 65_535)) {
    throw invalidArgument(of, 'listen.port', 'a port from 0 to 65535', port);
  }
  for (const name of ['netTicktimeMs', 'silenceMs'] as const) {
    const ms: unknown = times[name];
    if (ms !== undefined && !(typeof ms === 'number' && ms > 0)) throw invalidArgument(of, name, 'a number > 0', ms);
  }
  assertOptions(modules, `${of}: modules`);
  for (const [name, exported] of Object.entries(modules)) {
    const isModule = typeof (exported as unknown) === 'object' && (exported as unknown) !== null;
    if (!isModule) throw invalidType(of, `modules.${name}`, 'an object of functions', exported);
    for (const [fn, value] of Object.entries(exported)) {
      if (typeof (value as unknown) !== 'function') throw invalidType(of, `modules.${name}.${fn}`, 'a function', value);
    }
  }
}

function assertThreadOptions(
  of: string,
  { threads = 1, placement, offloadThreads, longScheduleMs, ...more }: NodeOptions,
): void {
  const isThread = Number.isInteger(placement) && (placement as number) >= 0 && (placement as number) <= threads;
  if (placement !== undefined && !isThread && !PLACEMENTS.includes(placement)) {
    throw invalidArgument(of, 'placement', `${PLACEMENTS.join(', ')} or a thread from 0 to ${threads}`, placement);
  }
  if (offloadThreads !== undefined && (!Number.isInteger(offloadThreads) || offloadThreads < 1)) {
    throw invalidArgument(of, 'offloadThreads', 'a whole number >= 1', offloadThreads);
  }
  if (longScheduleMs !== undefined && !(longScheduleMs >= 10)) {
    throw invalidArgument(of, 'longScheduleMs', 'a number >= 10', longScheduleMs);
  }
  const { threadMemoryLimitMb: limitMb } = more;
  if (limitMb !== undefined && (!Number.isInteger(limitMb) || limitMb < 16)) {
    throw invalidArgument(of, 'threadMemoryLimitMb', 'a whole number >= 16', limitMb);
  }
  if (more.preload !== undefined && !Array.isArray(more.preload))
    throw invalidArgument(of, 'preload', 'an array of URLs', more.preload);
  for (const [option, url] of [
    ['resolveFrom', more.resolveFrom],
    ['threadEntry', more.threadEntry],
    ...(more.preload ?? []).map((one) => ['preload', one] as const),
  ] as const) {
    if (url !== undefined && !URL.canParse(String(url))) {
      throw invalidArgument(of, option, 'a URL such as import.meta.url', url);
    }
  }
}
