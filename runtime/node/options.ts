/** The options of a node, and their validation. */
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

/** Options for `LocalNode.start`. An unknown or invalid option is rejected with `badarg`. */
export interface NodeOptions {
  /**
   * The node name, `name@host` in ASCII, like `erl -name`. Without a name, the node is not distributed and opens no
   * port. A node named `quorate-PORT@host` listens on that port, and other quorate nodes find it without EPMD.
   */
  readonly name?: string;
  /** The shared secret that nodes need in order to connect, like `erl -setcookie`. Required with `name`. */
  readonly cookie?: string;
  /**
   * The number of worker threads, from 0 to 1023. The first worker is the system thread, which runs the connections and
   * the store. With 0, everything runs on the calling thread. Default: 1.
   */
  readonly threads?: number;
  /**
   * Whether Erlang nodes treat this node as hidden, like `erl -hidden`. Default: true. quorate does not implement OTP's
   * `global`, so `global:sync/0` hangs on an Erlang node if this node is visible.
   */
  readonly hidden?: boolean;
  /**
   * The address to listen on. By default, the port is any free port and the host follows from `name`:
   *
   * - `n1@127.0.0.1` is reachable only from this machine.
   * - `n1@10.0.0.1` listens on that address.
   * - `n1@server-1` listens on all addresses.
   *
   * With `resolve`, the default host is 127.0.0.1.
   */
  readonly listen?: {
    /** The IP address or host name to bind to. */
    readonly host?: string;
    /** The TCP port. */
    readonly port?: number;
  };
  /**
   * Configures EPMD, Erlang's port mapper, through which nodes find each other by default. With false, no EPMD is used:
   * every node must listen on the same `listen.port` at the host in its name, and only that port has to be open.
   */
  readonly epmd?: EpmdOptions | false;
  /**
   * Replaces EPMD with a function that maps a full node name to `{ host, port }`, or to null if the node is unknown. It
   * may be async. It cannot be combined with `epmd`.
   */
  readonly resolve?: ResolveNode;
  /**
   * Decodes whole-number floats from Erlang nodes, such as `1.0`, as `Float` objects, so that they remain floats when
   * they are sent back. Default: false, which decodes them as numbers.
   */
  readonly keepFloats?: boolean;
  /**
   * How long a connection to an Erlang node may be silent before it is closed, in milliseconds. It corresponds to
   * Erlang's `net_ticktime` and must be the same on all nodes. Default: 60,000.
   */
  readonly netTicktimeMs?: number;
  /**
   * How long other quorate nodes wait for traffic from this node before they disconnect it, in milliseconds. This node
   * announces the value when it connects. Default: 5,000, or 15,000 with `threads: 0`, but at most `netTicktimeMs`.
   *
   * If the system thread is blocked for that long, the node loses its connections, and with them its ephemeral keys and
   * names. Half of that time can be enough, because it counts from the last data sent. With `threads: 0`, the system
   * thread is the application's own thread.
   */
  readonly silenceMs?: number;
  /** Encrypts connections with mutual TLS. Either all nodes use TLS or none does. Default: plain TCP. */
  readonly tls?: TlsOptions;
  /** Resource limits for connections to other nodes. */
  readonly limits?: WireLimits;
  /**
   * Whether `self()` and functions such as `receive` can find the calling process. Default: true. With false, processes
   * must use their `self` argument, which avoids the cost of AsyncLocalStorage on Node.js 20.
   */
  readonly implicitSelf?: boolean;
  /**
   * The functions that other nodes may spawn on this node, or call with Erlang's `rpc` and `erpc`. They run on the
   * thread that started the node. Local spawns on that thread can use these module names too. Default: none.
   */
  readonly modules?: ModuleTable;
  /** The thread for spawns by module that have no `thread` option. Default: `caller`. */
  readonly placement?: Placement;
  /**
   * The maximum number of threads for `offload`. They start on demand and end after 10 idle seconds. Default: the
   * number of cores minus one, but at least one.
   */
  readonly offloadThreads?: number;
  /**
   * The maximum JavaScript heap size of each worker thread, in megabytes (at least 16). A thread that exceeds it is
   * terminated with its processes and replaced. Default: the limit of Node.js.
   */
  readonly threadMemoryLimitMb?: number;
  /**
   * How long a thread may block its event loop before a `longSchedule` event is emitted, in milliseconds (at least 10).
   * It is similar to `long_schedule` in Erlang's `erlang:system_monitor/2`. Default: 500.
   */
  readonly longScheduleMs?: number;
  /**
   * The URL from which package names are resolved in spawns by module, such as `import.meta.url`. Default: the
   * application's main module.
   */
  readonly resolveFrom?: string | URL;
  /**
   * The URLs of modules that every worker thread, including isolated threads, loads before it runs processes. Use it
   * for per-thread setup. The calling thread does not load them.
   *
   * The thread joins the node only after all of them have loaded. Until then, code in these modules sees the processes
   * of other threads as dead.
   */
  readonly preload?: readonly (string | URL)[];
  /** The URL of the module that each worker thread runs. Bundled applications may need it; see `createThreadEntry`. */
  readonly threadEntry?: string | URL;
  /**
   * Receives the node's log lines, such as crash and supervisor reports. It is a function or a pino-style logger. False
   * disables logging, but reports are still published on the diagnostics channels. Default: standard error.
   */
  readonly logger?: Logger | false;
  /** Replaces the clock, randomness and scheduling, for simulations. Requires `threads: 0`. */
  readonly env?: Env;
  /** Replaces TCP, for simulations. Requires `threads: 0`, and cannot be combined with `tls`. */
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

/** Validates the options of a node. `operation` is the name of the public function, for error messages. */
export function assertNodeOptions(options: NodeOptions, operation = 'LocalNode.start'): void {
  assertKnown(options, NODE_OPTIONS, operation);
  assertFlags(options, ['hidden', 'implicitSelf', 'keepFloats'], operation);
  assertNetworkOptions(operation, options);
  const { name, cookie, threads = 1, env, transport } = options;
  if (!Number.isInteger(threads) || threads < 0 || threads >= THREADS_MAX) {
    throw invalidArgument(operation, 'threads', `a whole number from 0 to ${THREADS_MAX - 1}`, threads);
  }
  if (name !== undefined && (typeof cookie !== 'string' || cookie === '')) {
    throw invalidType(operation, 'cookie', 'a non-empty string that all nodes share', cookie);
  }
  if (threads > 0 && (env !== undefined || transport !== undefined)) {
    throw runtimeError('option_requires', {
      operation,
      argument: env === undefined ? 'transport' : 'env',
      requires: 'threads: 0',
    });
  }
  if (options.tls !== undefined && transport !== undefined) {
    throw runtimeError('conflicting_options', { operation, argument: 'tls', other: 'transport' });
  }
  assertKnown(options.limits, LIMITS, `${operation}: limits`);
  for (const [limit, value] of Object.entries(options.limits ?? {})) {
    if (typeof value !== 'number' || !(value > 0)) {
      throw invalidArgument(operation, `limits.${limit}`, 'a positive number', value);
    }
  }
  assertThreadOptions(operation, options);
  assertLogger(options.logger, operation);
  if (options.epmd === false && !options.listen?.port) {
    throw runtimeError('option_requires', {
      operation,
      argument: 'epmd: false',
      requires: 'the same listen.port on all nodes',
    });
  }
  if (options.resolve !== undefined && typeof options.resolve !== 'function') {
    throw invalidArgument(operation, 'resolve', 'a function', options.resolve);
  }
  if (options.epmd !== undefined && options.resolve !== undefined) {
    throw runtimeError('conflicting_options', { operation, argument: 'epmd', other: 'resolve' });
  }
}

/** Rejects an empty host, which Node.js would interpret as all addresses. */
export function assertHost(operation: string, argument: string, host: unknown): void {
  if (host === undefined || (typeof host === 'string' && host !== '')) return;
  throw invalidArgument(operation, argument, 'an IP address or a host name', host);
}

/** Validates the TLS options. The errors show only the type of a value, because the value may be a secret. */
function assertTls(operation: string, tls: TlsOptions): void {
  assertKnown(tls, TLS, `${operation}: tls`);
  assertFlags(tls, ['verifyHost'], `${operation}: tls`);
  for (const part of ['cert', 'key', 'ca'] as const) {
    const given: unknown = tls[part];
    if (given == null) throw runtimeError('option_requires', { operation, argument: 'tls', requires: `tls.${part}` });
    if (Array.isArray(given)) throw invalidType(operation, `tls.${part}`, 'one PEM string or path', given);
  }
  if (typeof (tls.passphrase ?? '') !== 'string')
    throw invalidType(operation, 'tls.passphrase', 'a string', tls.passphrase);
}

function assertNetworkOptions(
  operation: string,
  { listen = {}, modules = {}, epmd, tls, ...times }: NodeOptions,
): void {
  assertKnown(listen, { host: true, port: true }, `${operation}: listen`);
  if (epmd !== false) assertKnown(epmd, EPMD, `${operation}: epmd`);
  if (tls !== undefined) assertTls(operation, tls);
  assertHost(operation, 'listen.host', listen.host);
  if (epmd !== false) assertHost(operation, 'epmd.host', epmd?.host);
  const { port } = listen;
  if (port !== undefined && (!Number.isInteger(port) || port < 0 || port > 65_535)) {
    throw invalidArgument(operation, 'listen.port', 'a port from 0 to 65535', port);
  }
  for (const name of ['netTicktimeMs', 'silenceMs'] as const) {
    const ms: unknown = times[name];
    if (ms !== undefined && !(typeof ms === 'number' && ms > 0))
      throw invalidArgument(operation, name, 'a number > 0', ms);
  }
  assertOptions(modules, `${operation}: modules`);
  for (const [name, exported] of Object.entries(modules)) {
    const isModule = typeof (exported as unknown) === 'object' && (exported as unknown) !== null;
    if (!isModule) throw invalidType(operation, `modules.${name}`, 'an object of functions', exported);
    for (const [fn, value] of Object.entries(exported)) {
      if (typeof (value as unknown) !== 'function')
        throw invalidType(operation, `modules.${name}.${fn}`, 'a function', value);
    }
  }
}

function assertThreadOptions(
  operation: string,
  { threads = 1, placement, offloadThreads, longScheduleMs, ...more }: NodeOptions,
): void {
  const isThread = Number.isInteger(placement) && (placement as number) >= 0 && (placement as number) <= threads;
  if (placement !== undefined && !isThread && !PLACEMENTS.includes(placement)) {
    throw invalidArgument(
      operation,
      'placement',
      `${PLACEMENTS.join(', ')} or a thread from 0 to ${threads}`,
      placement,
    );
  }
  if (offloadThreads !== undefined && (!Number.isInteger(offloadThreads) || offloadThreads < 1)) {
    throw invalidArgument(operation, 'offloadThreads', 'a whole number >= 1', offloadThreads);
  }
  if (longScheduleMs !== undefined && !(longScheduleMs >= 10)) {
    throw invalidArgument(operation, 'longScheduleMs', 'a number >= 10', longScheduleMs);
  }
  const { threadMemoryLimitMb: limitMb } = more;
  if (limitMb !== undefined && (!Number.isInteger(limitMb) || limitMb < 16)) {
    throw invalidArgument(operation, 'threadMemoryLimitMb', 'a whole number >= 16', limitMb);
  }
  if (more.preload !== undefined && !Array.isArray(more.preload))
    throw invalidArgument(operation, 'preload', 'an array of URLs', more.preload);
  for (const [option, url] of [
    ['resolveFrom', more.resolveFrom],
    ['threadEntry', more.threadEntry],
    ...(more.preload ?? []).map((one) => ['preload', one] as const),
  ] as const) {
    if (url !== undefined && !URL.canParse(String(url))) {
      throw invalidArgument(operation, option, 'a URL such as import.meta.url', url);
    }
  }
}
