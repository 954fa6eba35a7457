/** The options of `quorate.observe`, checked before anything starts. */
import { assertFlags, assertHost, assertKnown, BadArgumentError, describeValue } from '../../../runtime/internal.ts';

export interface ObserveOptions {
  /** Default: a free one, which `url` has. */
  readonly port?: number;
  /** Where it listens; default 127.0.0.1, so that only this machine reaches it. */
  readonly host?: string;
  /** By which names browsers reach it, besides addresses and `localhost`: others are refused. */
  readonly hosts?: readonly string[];
  /**
   * The secret in its address: letters, digits, `-` and `_`, at least 16. Default: a new one each time. False: there is
   * none, and whoever reaches the port sees everything.
   */
  readonly token?: string | false;
  /** Whether the page can stop processes, release locks, move singletons and run schedules. Default false. */
  readonly actions?: boolean;
  /** Ends it. */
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
  if (!Number.isInteger(port) || port < 0 || port > 65_535) refuse(`port must be a port, not ${describeValue(port)}`);
  assertHost('observe', 'host', host);
  if (!Array.isArray(hosts) || hosts.some((name) => typeof name !== 'string'))
    refuse("hosts must be an array of names, as in ['ops.example.com']");
  if (token !== undefined && token !== false && !(typeof token === 'string' && TOKEN.test(token)))
    refuse('token must be false, or have 16 letters, digits, - and _ at least');
  if (signal !== undefined && !(signal instanceof AbortSignal)) refuse('signal must be an AbortSignal');
}
