/**
 * The interface of a network with injectable faults. It is implemented with proxies (proxies.ts) and with network
 * namespaces (namespaces.ts).
 */
import type { Random } from '../../kv/tools/testing/random.ts';

export interface Route {
  readonly host: string;
  readonly port: number;
}

/** The network settings and the command with which a node is started. */
export interface Place {
  readonly listen: { readonly host: string; readonly port?: number };
  /** The address of each other node, by node number. */
  readonly routes: ReadonlyMap<number, Route>;
  readonly execPath?: string;
  readonly execArgv?: readonly string[];
}

/** A temporary fault. */
export interface Breakage {
  readonly text: string;
  begin(): Promise<void>;
  end(): Promise<void>;
}

export interface Network {
  placeOf(number: number): Place;
  /** Records the new port of a node. Null means that the node has exited. */
  moved(number: number, port: number | null): void;
  /** Picks a random fault between the given nodes. */
  draw(random: Random, numbers: readonly number[]): Breakage;
  close(): Promise<void>;
}

/** Picks a random subset of the nodes that is neither empty nor complete. */
export function drawSubset(random: Random, numbers: readonly number[]): number[] {
  const rest = [...numbers];
  const count = 1 + random.below(numbers.length - 1);
  return Array.from({ length: count }, () => rest.splice(random.below(rest.length), 1)[0] as number).sort();
}
