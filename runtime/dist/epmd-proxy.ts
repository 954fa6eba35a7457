/**
 * Lets other hosts query an EPMD that listens only on loopback. A node that accepts remote connections answers lookups
 * on the EPMD port of its own addresses by forwarding them to the local EPMD. Registrations are not forwarded.
 *
 * If another EPMD or proxy already serves an address, this proxy waits until the address is free.
 */
import type { TimerHandle } from '../env.ts';
import { QuorateError } from '../errors.ts';
import { addressOf, WILDCARD_HOSTS, type Listener } from '../transport/transport.ts';
import { askOnce, type EpmdClientOptions } from './epmd-client.ts';
import { listenForRequests } from './epmd-listener.ts';
import { encodeRegisterAnswer } from './epmd-messages.ts';

/** The retry interval for addresses that could not be bound. */
const RETRY_MS = 2_000;

export class EpmdProxy {
  readonly #ask: EpmdClientOptions;
  readonly #hosts: () => readonly string[];
  readonly #listeners = new Map<string, Listener>();
  #timer: TimerHandle | null = null;
  #opening: Promise<void> = Promise.resolve();
  #isClosed = false;

  /** @param hosts Returns the addresses to listen on. It is called repeatedly, because addresses can change. */
  constructor(ask: EpmdClientOptions, hosts: () => readonly string[]) {
    this.#ask = ask;
    this.#hosts = hosts;
  }

  /** Resolves when every address has been tried. */
  open(): Promise<void> {
    this.#opening = this.#open();
    return this.#opening;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#opening;
    await Promise.all([...this.#listeners.values()].map((listener) => listener.close()));
  }

  /**
   * Whether an EPMD on the wildcard address is down. Its replacement can bind only if the port is free on all
   * addresses.
   */
  async #wouldBlockTakeover(): Promise<boolean> {
    if (!WILDCARD_HOSTS.includes(this.#ask.address.host)) return false;
    return (await askOnce(this.#ask, { kind: 'names' }).catch(() => null)) === null;
  }

  async #open(): Promise<void> {
    const { transport, env, address } = this.#ask;
    for (const host of (await this.#wouldBlockTakeover()) ? [] : this.#hosts()) {
      if (this.#listeners.has(host)) continue;
      try {
        const listener = await listenForRequests(transport, env, { host, port: address.port }, async (request) => ({
          bytes:
            request.kind === 'register'
              ? encodeRegisterAnswer(request.registration.versionHighest, null)
              : await askOnce(this.#ask, request),
        }));
        // The host name may resolve to the EPMD's own address, which is briefly free while another node takes it over.
        if (listener.host === addressOf(address.host)) await listener.close();
        else this.#listeners.set(host, listener);
      } catch (error) {
        // The address is in use, or does not currently belong to this machine.
        if (!(error instanceof QuorateError)) throw error;
      }
    }
    if (!this.#isClosed) this.#timer = env.setTimer(RETRY_MS, () => void this.open(), true);
  }
}
