/** The state that all views share: the latest poll results, the route's parameters and the short names of the nodes. */
import { createContext, type Provider } from 'preact';
import { useContext } from 'preact/hooks';
import type { ClusterResponse, CoordinationResponse, ObservedActorType } from '../api-types.ts';
import type { Sample } from './history.ts';
import type { Polled } from './poll.ts';
import type { Params } from './route.ts';

export interface DashboardState {
  readonly cluster: ClusterResponse;
  /** The locks, singletons, leaders and schedules. */
  readonly work: Polled<CoordinationResponse>;
  readonly actorTypes: Polled<readonly ObservedActorType[]>;
  readonly samples: readonly Sample[];
  readonly chosen: Params;
  /** Returns a link to this view with other parameters. An empty one is removed. */
  readonly linkHere: (changes: Params) => string;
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
