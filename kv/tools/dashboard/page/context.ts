/** The state that all views share: the latest poll results, the route's parameters and the short names of the nodes. */
import { createContext, type Provider } from 'preact';
import { useContext } from 'preact/hooks';
import type { ClusterResponse, ObservedNode, CoordinationResponse } from '../api-types.ts';
import type { Sample } from './history.ts';
import type { Params } from './route.ts';

export interface DashboardState {
  readonly cluster: ClusterResponse;
  /** Null before the first response, and while the data cannot be read. */
  readonly work: CoordinationResponse | null;
  /** The reason why the locks, singletons and schedules cannot be read. */
  readonly workProblem: string | null;
  readonly samples: readonly Sample[];
  readonly chosen: Params;
  /** Returns the short name of a node. */
  readonly short: (node: string) => string;
  /** Replaces all node names in a message with their short names. */
  readonly shortAll: (text: string) => string;
}

const DashboardContext = createContext<DashboardState | null>(null);
export const DashboardProvider: Provider<DashboardState | null> = DashboardContext.Provider;

export function useDashboard(): DashboardState {
  return useContext(DashboardContext) as DashboardState;
}

export type Health = 'ok' | 'warning' | 'error' | 'none';

/** The label for the role or state of a node, and the severity that selects its color. */
export function roleOf({ status }: ClusterResponse, { node, failure }: ObservedNode): readonly [string, Health] {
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
