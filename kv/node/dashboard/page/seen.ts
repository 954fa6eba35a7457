/** The state that all views share: the latest poll results, the route's parameters and the short names of the nodes. */
import { createContext, type Provider } from 'preact';
import { useContext } from 'preact/hooks';
import type { ClusterAnswer, ObservedNode, WorkAnswer } from '../answers.ts';
import type { Moment } from './history.ts';
import type { Chosen } from './route.ts';

export interface Seen {
  readonly cluster: ClusterAnswer;
  /** Null before the first response, and while the data cannot be read. */
  readonly work: WorkAnswer | null;
  /** The reason why the locks, singletons and schedules cannot be read. */
  readonly workProblem: string | null;
  readonly moments: readonly Moment[];
  readonly chosen: Chosen;
  /** Returns the short name of a node. */
  readonly short: (node: string) => string;
  /** Replaces all node names in a message with their short names. */
  readonly shortAll: (text: string) => string;
}

const SeenContext = createContext<Seen | null>(null);
export const SeenProvider: Provider<Seen | null> = SeenContext.Provider;

export function useSeen(): Seen {
  return useContext(SeenContext) as Seen;
}

export type Health = 'ok' | 'warning' | 'error' | 'none';

/** The label for the role or state of a node, and the severity that selects its color. */
export function roleOf({ status }: ClusterAnswer, { node, failure }: ObservedNode): readonly [string, Health] {
  // In Postgres and Redis mode, a node is listed because it has a lease. It may run without accepting connections.
  if (status?.backend != null && failure !== 'timeout')
    return failure === null ? ['running', 'ok'] : ['not connected', 'none'];
  const member = status?.configuration?.members.find(({ name }) => name === node);
  if (member?.state === 'missing' || failure === 'disconnected') return ['down', 'error'];
  if (failure === 'timeout') return ['unresponsive', 'warning'];
  if (member?.state === 'catching_up') return ['state transfer', 'warning'];
  if (member?.state === 'failed') return ['disk failed', 'error'];
  return member === undefined ? ['non-voting', 'none'] : ['voter', 'ok'];
}
