/** What all views know: the cluster as it was seen last, and how nodes are called here. */
import { createContext, type Provider } from 'preact';
import { useContext } from 'preact/hooks';
import type { ClusterAnswer, ObservedNode, WorkAnswer } from '../answers.ts';
import type { Moment } from './history.ts';
import type { Chosen } from './route.ts';

export interface Seen {
  readonly cluster: ClusterAnswer;
  /** Null until it is known. */
  readonly work: WorkAnswer | null;
  /** Why there is no `work`. */
  readonly workProblem: string | null;
  readonly moments: readonly Moment[];
  readonly chosen: Chosen;
  /** A node as people call it. */
  readonly short: (node: string) => string;
  /** The same for all nodes that are named in a text. */
  readonly shortAll: (text: string) => string;
}

const SeenContext = createContext<Seen | null>(null);
export const SeenProvider: Provider<Seen | null> = SeenContext.Provider;

export function useSeen(): Seen {
  return useContext(SeenContext) as Seen;
}

export type Health = 'well' | 'soon' | 'broken' | 'none';

/** What a node is to the store, in a word, and how that is. */
export function roleOf({ status }: ClusterAnswer, { node, silent }: ObservedNode): readonly [string, Health] {
  // Such a node is listed because it has a lease. It may run without accepting connections.
  if (status?.backend != null && silent !== 'late')
    return silent === null ? ['running', 'well'] : ['not linked', 'none'];
  const member = status?.configuration?.members.find(({ name }) => name === node);
  if (member?.state === 'missing' || silent === 'gone') return ['down', 'broken'];
  if (silent === 'late') return ['does not answer', 'soon'];
  if (member?.state === 'catching_up') return ['catching up', 'soon'];
  if (member?.state === 'failed') return ['disk failed', 'broken'];
  return member === undefined ? ['non-voting', 'none'] : ['votes', 'well'];
}
