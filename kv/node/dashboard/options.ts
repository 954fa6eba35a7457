/** The options of `quorate.observe`. */
import { assertFlags, assertHost, assertKnown, BadArgumentError, describeValue } from '../../../runtime/internal.ts';

/** The options of `quorate.observe()`. An unknown or invalid option makes it reject with `badarg`. */
export interface ObserveOptions {
  /** The TCP port. The default is a free port, which `url` then contains. A port in use rejects with `port_in_use`. */
  readonly port?: number;
  /**
   * The address to listen on. The default is `127.0.0.1`, which only this machine can reach. The server uses plain
   * HTTP.
   */
  readonly host?: string;
  /**
   * Host names under which browsers may reach the dashboard, such as `['ops.example.com']`. IP addresses, `localhost`
   * and `host` are always allowed. Any other name gets HTTP status 421, which prevents DNS rebinding.
   */
  readonly hosts?: readonly string[];
  /**
   * The secret in the URL: 16 to 200 letters, digits, `-` or `_`. The default is a new random token. With `false` there
   * is no token, and every client that reaches the port has access.
   */
  readonly token?: string | false;
  /** Allows the dashboard to stop processes, release locks, move singletons and run schedules. The default is false. */
  readonly actions?: boolean;
  /**
   * Stops the dashboard when it is aborted. If that happens before the server listens, `observe` rejects with
   * `aborted`.
   */
  readonly signal?: AbortSignal;
}

const NAMES: Readonly<Record<keyof ObserveOptions, true>> = {
  port: true,
  host: true,
  hosts: true,
  token: true,
  actions: true,
  signal: true,
};
const TOKEN = /^[\w-]{16,200}$/;

/** @throws `badarg` */
export function assertObserveOptions(options: ObserveOptions): void {
  const refuse = (text: string): never => {
    throw new BadArgumentError(`observe: ${text}`);
  };
  assertKnown(options, NAMES, 'observe');
  assertFlags(options, ['actions'], 'observe');
  const { port = 0, host, hosts = [], token, signal } = options;
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    refuse(`port must be an integer from 0 to 65535, not ${describeValue(port)}`);
  assertHost('observe', 'host', host);
  if (!Array.isArray(hosts) || hosts.some((name) => typeof name !== 'string'))
    refuse("hosts must be an array of host names, such as ['ops.example.com']");
  if (token !== undefined && token !== false && !(typeof token === 'string' && TOKEN.test(token)))
    refuse('token must be false, or a string of 16 to 200 letters, digits, "-" and "_"');
  if (signal !== undefined && !(signal instanceof AbortSignal)) refuse('signal must be an AbortSignal');
}
