/**
 * The nodes that `startQuorate` has running in this program. Next.js in development, and whatever else reloads a
 * program without ending it, evaluates its modules again, and those start their node again: they get the one that runs.
 */
import { inspect } from 'node:util';
import { hasStopped } from '../../runtime/internal.ts';
import type { LocalNode } from '../../runtime/index.ts';
import type { QuorateOptions } from './quorate-options.ts';

interface Stoppable {
  readonly isStopping: boolean;
  readonly node: LocalNode;
  stop(): Promise<void>;
}

interface Started {
  /** Its options as text: what functions and loggers they hold is made anew with the modules. */
  readonly as: string;
  readonly quorate: Promise<Stoppable>;
  /** Null: it is being started. */
  running: Stoppable | null;
}

const started = new Map<string, Started>();

/** The running node of that name and these options, else what `start` gives. */
export async function startOnce<T extends Stoppable>(options: QuorateOptions, start: () => Promise<T>): Promise<T> {
  // Simulated nodes, and those with a network of their own, live in other worlds: there the name says nothing.
  if (options.env !== undefined || options.transport !== undefined) return start();
  // at once: a node that starts again would else come behind those that were started after it
  for (const [its, { running }] of started)
    if (running !== null && hasStopped(running.node.scheduler)) started.delete(its);
  const as = inspect({ ...options, logger: undefined }, { depth: 5, sorted: true });
  // Nodes without a name never conflict, so only their options tell them apart.
  const { name = as } = options;
  const former = started.get(name);
  const running = (await former?.quorate.catch(() => undefined)) as T | undefined;
  if (running?.isStopping === false) return former?.as === as ? running : start();
  // until its end it is the node of the program's calls, and the new one would never be
  if (running !== undefined) await running.stop().catch(() => undefined);
  // Another call may have been faster.
  if (started.get(name) !== former) return startOnce(options, start);
  const quorate = start();
  const known: Started = { as, quorate, running: null };
  started.set(name, known);
  return (known.running = await quorate) as T;
}
