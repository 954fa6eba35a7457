/** A second way to other nodes, for those that cannot be dialed. Postgres and Redis mode provide one. */
import type { Connection, ConnectionEvents } from './transport.ts';

/**
 * Its connections keep the guarantees of a `Transport`. They carry no heartbeats, so the relay must close a connection
 * when its peer is gone.
 */
export interface Relay {
  /** The nodes that can be dialed now. */
  nodes(): readonly string[];
  dial(node: string, events: ConnectionEvents): Connection;
}

export type LinkKind = 'direct' | 'relay';

/** What the owner of a relay needs from the network. */
export interface RelayPort {
  /** Handles a connection that has arrived through the relay. */
  accept(connection: Connection): ConnectionEvents;
  /** Tries a direct connection in the background, unless there is one. It replaces a relayed connection. */
  probe(node: string): void;
  /** Undefined if the node is not connected. */
  linkTo(node: string): LinkKind | undefined;
}
