/**
 * The `NodeDirectory` that uses EPMD. A node registers with the EPMD of its machine, and starts an embedded EPMD if
 * none is running. A lookup asks the EPMD on the host that follows the `@` in the target's name.
 *
 * The EPMD may be embedded in another node that stops. The name is then registered again almost immediately, and after
 * that every two seconds, as OTP does. The first node to bind the port becomes the new EPMD. A node keeps the creation
 * from its first registration.
 */
import { reportOnNode } from '../channels.ts';
import { QuorateError, runtimeError } from '../errors.ts';
import { askNames, askPort, askRegister, unreachableError } from './epmd-client.ts';
import type { EpmdClientOptions, EpmdRegistered } from './epmd-client.ts';
import { EPMD_PORT } from './epmd-messages.ts';
import { startEpmdServer } from './epmd-server.ts';
import { retryWhileTaken } from './address-reuse.ts';
import type { EpmdServer } from './epmd-server.ts';
import { assertNodeName, parseNodeName } from './node-name.ts';
import { UNKNOWN_NODE, type NodeDirectory, type Registration } from './node-directory.ts';
import type { Env, TimerHandle } from '../env.ts';
import type { Transport } from '../transport/transport.ts';

/** The retry interval for a lost registration. */
const REGISTER_RETRY_MS = 2_000;

export interface EpmdDirectoryOptions {
  readonly transport: Transport;
  readonly env: Env;
  /** The address of this machine's EPMD, whether external or embedded. Default 127.0.0.1. */
  readonly host?: string;
  /** The EPMD port on all hosts. Default 4369. Pass `epmdPortOf(process.env)` to honor `ERL_EPMD_PORT`. */
  readonly port?: number;
  /** Whether to start an embedded EPMD if none answers. Default true. */
  readonly serve?: boolean;
}

export interface EpmdDirectory extends NodeDirectory {
  /** Whether this node currently runs the machine's EPMD. */
  readonly serving: boolean;
}

/** Returns the port in `ERL_EPMD_PORT`, or 4369 if that is not set. @throws `badarg` */
export function epmdPortOf(environment: Readonly<Record<string, string | undefined>>): number {
  const text = environment['ERL_EPMD_PORT'] ?? '';
  const port = text === '' ? EPMD_PORT : Number(text);
  if (Number.isInteger(port) && port > 0 && port < 65_536) return port;
  throw runtimeError('invalid_variable', {
    variable: 'ERL_EPMD_PORT',
    expected: 'a port from 1 to 65535',
    received: text,
  });
}

export function createEpmdDirectory(options: EpmdDirectoryOptions): EpmdDirectory {
  const port = options.port ?? EPMD_PORT;
  const local: EpmdClientOptions = { ...options, address: { host: options.host ?? '127.0.0.1', port } };
  const askAt = (host: string): EpmdClientOptions => ({ ...local, address: { host, port } });
  const epmd = new LocalEpmd(local, options.serve ?? true);
  return {
    get serving() {
      return epmd.serving;
    },
    register: (name, nodePort, hidden) => registerName(epmd, name, nodePort, hidden),
    async lookup(node) {
      const parts = parseNodeName(node.name);
      if (parts === null) return UNKNOWN_NODE;
      return askPort(askAt(parts.host), parts.short).then(
        (found) => (found === null ? UNKNOWN_NODE : { host: parts.host, port: found.port }),
        (error: QuorateError) => String(error.details?.['reason']),
      );
    },
    names: (host) => askNames(askAt(host)).catch(() => []),
    close: () => epmd.close(),
  };
}

async function registerName(epmd: LocalEpmd, name: string, port: number, hidden: boolean): Promise<Registration> {
  const { short } = assertNodeName(name);
  // The previous incarnation of this node may still hold the name, or may have been running the EPMD.
  const result = await retryWhileTaken(
    epmd.env,
    () => epmd.register(short, port, hidden),
    ({ kind }) => kind === 'taken' || (kind === 'unreachable' && epmd.mayServe),
  );
  if (result.kind === 'registered') return keepRegistered(epmd, result, name, port, hidden);
  if (result.kind === 'unreachable') throw unreachableError(epmd.address, result.reason);
  throw refusedError(epmd, name, await epmd.isFree(short));
}

/** Keeps the name registered until `close`. */
function keepRegistered(
  epmd: LocalEpmd,
  first: EpmdRegistered,
  name: string,
  port: number,
  hidden: boolean,
): Registration {
  const { short } = assertNodeName(name);
  let current: EpmdRegistered | null = first;
  let timer: TimerHandle | null = null;
  let closed = false;
  const retry = async (): Promise<void> => {
    const result = await epmd.register(short, port, hidden);
    if (result.kind === 'registered') {
      if (closed) return result.close();
      current = result;
      result.onLost = lost;
    } else if (!closed) {
      timer = epmd.env.setTimer(REGISTER_RETRY_MS, () => void retry(), true);
      if (result.kind === 'taken') reportRefused(epmd, name, await epmd.isFree(short));
    }
  };
  const lost = (): void => {
    current = null;
    // The jitter keeps the nodes of a machine from all starting an EPMD at the same moment.
    timer = epmd.env.setTimer(epmd.env.random() * 100, () => void retry(), true);
  };
  first.onLost = lost;
  return {
    creation: first.creation,
    close: () => {
      closed = true;
      timer?.cancel();
      current?.close();
    },
  };
}

function reportRefused({ address }: LocalEpmd, name: string, isFree: boolean): void {
  reportOnNode(name, {
    code: isFree ? 'epmd_name_refused' : 'epmd_name_taken',
    epmd: `${address.host}:${address.port}`,
  });
}

/** Registers with this machine's EPMD, and owns the embedded server if this node runs it. */
class LocalEpmd {
  readonly env: Env;
  readonly #ask: EpmdClientOptions;
  readonly mayServe: boolean;
  #server: EpmdServer | null = null;
  #starting: Promise<void> | null = null;
  #closed = false;

  constructor(ask: EpmdClientOptions, serve: boolean) {
    this.#ask = ask;
    this.mayServe = serve;
    this.env = ask.env;
  }

  get serving(): boolean {
    return this.#server !== null;
  }

  get address(): EpmdClientOptions['address'] {
    return this.#ask.address;
  }

  /** Registers a name. If no EPMD answers, it starts an embedded EPMD and tries again. */
  async register(short: string, port: number, hidden: boolean): ReturnType<typeof askRegister> {
    const result = await askRegister(this.#ask, short, port, hidden);
    if (result.kind !== 'unreachable' || !this.mayServe || this.#server !== null || this.#closed) return result;
    this.#starting ??= this.#start().finally(() => (this.#starting = null));
    await this.#starting;
    return askRegister(this.#ask, short, port, hidden);
  }

  /** EPMD gives no reason for a refusal, so a lookup is needed to distinguish a taken name from a full table. */
  async isFree(short: string): Promise<boolean> {
    return (await askPort(this.#ask, short).catch(() => undefined)) === null;
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#starting;
    await this.#server?.close();
    this.#server = null;
  }

  async #start(): Promise<void> {
    try {
      this.#server = await startEpmdServer(this.#ask.transport, this.env, this.#ask.address);
    } catch (error) {
      // Usually another node bound the port first. Other listen errors show up later as an unreachable EPMD.
      if (!(error instanceof QuorateError)) throw error;
    }
  }
}

function refusedError(epmd: LocalEpmd, name: string, isFree: boolean): QuorateError {
  const { host, port } = epmd.address;
  const details = { name, host, port };
  return isFree
    ? runtimeError('epmd_full', details)
    : runtimeError('name_taken', { ...details, short: assertNodeName(name).short });
}
