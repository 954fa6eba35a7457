/**
 * The interface between a node and its dashboard. The dashboard is a tool, which the node may not import, so
 * kv/tools/start.ts passes it in.
 */
import type { LocalNode, ThreadStats } from '../../runtime/index.ts';
import type { LogLine } from '../../runtime/internal.ts';
import type { ClusterStatus } from '../membership/status.ts';
import type { HealthReason } from './log-messages.ts';
import type { Metrics } from './metrics.ts';

/** The options of `quorate.observe()`. An unknown or invalid option makes it reject with `badarg`. */
export interface DashboardOptions {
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
  /** Allows the dashboard to change things, for example to release locks and repair actors. The default is false. */
  readonly actions?: boolean;
  /**
   * Stops the dashboard when it is aborted. If that happens before the server listens, `observe` rejects with
   * `aborted`.
   */
  readonly signal?: AbortSignal;
}

/** A running dashboard server, as returned by `quorate.observe()`. It also stops when its node stops. */
export interface Dashboard {
  /** The URL to open in a browser. It contains the token, so treat it as a secret. */
  readonly url: string;
  /** Closes all connections and resolves when the port is released. It never rejects, and can be called again. */
  stop(): Promise<void>;
  /** Calls `stop()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** What an observer may read from its node. */
export interface Observed {
  readonly node: LocalNode;
  readonly measure: () => Promise<Metrics>;
  readonly threads: () => Promise<readonly ThreadStats[]>;
  readonly reasons: () => readonly HealthReason[];
}

/** The part of the dashboard that runs on every node, from the node's start until it stops. */
export interface Observer {
  start(): Promise<void>;
  onLog(line: LogLine): void;
  onStatus(status: ClusterStatus): void;
  serve(options: DashboardOptions): Promise<Dashboard>;
  stop(): Promise<void>;
}

export type CreateObserver = (observed: Observed) => Observer;
