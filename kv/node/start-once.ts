/**
 * Tracks the nodes that `startQuorate` is running in this OS process. Hot reloading, as in Next.js in development,
 * evaluates modules again, and they call `startQuorate` again. Such a call gets the node that is already running.
 */
import { inspect } from 'node:util';
import { hasStopped } from '../../runtime/internal.ts';
import type { LocalNode } from '../../runtime/index.ts';
import { within } from '../waiting.ts';
import { nodeError } from './error-messages.ts';
import type { QuorateOptions } from './quorate-options.ts';

interface Stoppable {
  readonly isStopping: boolean;
  readonly node: LocalNode;
  readonly ended: Promise<void>;
  stop(): Promise<void>;
}

interface Started {
  /** The options as a string. They are not compared by identity, because a reload creates new functions and objects. */
  readonly fingerprint: string;
  readonly quorate: Promise<Stoppable>;
  /** Null while the node is starting. */
  running: Stoppable | null;
}

/** How long a start waits for the locks that the previous node keeps after its `stop()`. */
const ENDED_MS = 10_000;

const started = new Map<string, Started>();

/** Resolves to the running node with the same name and options, or else to the result of `start`. */
export async function startOnce<T extends Stoppable>(options: QuorateOptions, start: () => Promise<T>): Promise<T> {
  // A simulated node, or a node with a custom transport, is on its own network, where the same name is no conflict.
  if (options.env !== undefined || options.transport !== undefined) return start();
  // Stopped nodes are removed before the first await. Otherwise a restart would be overtaken by later calls.
  for (const [key, { running }] of started)
    if (running !== null && hasStopped(running.node.scheduler)) started.delete(key);
  const whole = { depth: 5, sorted: true, maxStringLength: null, maxArrayLength: null };
  const fingerprint = inspect({ ...options, logger: undefined }, whole);
  // Nodes without a name never conflict, so only their options tell them apart.
  const { name = fingerprint } = options;
  const previous = started.get(name);
  const running = (await previous?.quorate.catch(() => undefined)) as T | undefined;
  if (running?.isStopping === false) return previous?.fingerprint === fingerprint ? running : start();
  // API calls use the old node until it has stopped. A new node that started before then would never become the
  // default.
  if (running !== undefined) await untilEnded(running);
  // Another call may have been faster.
  if (started.get(name) !== previous) return startOnce(options, start);
  const quorate = start();
  const known: Started = { fingerprint, quorate, running: null };
  started.set(name, known);
  return (known.running = await quorate) as T;
}

async function untilEnded(previous: Stoppable): Promise<void> {
  await previous.stop().catch(() => undefined);
  const ended = previous.ended.then(
    () => true,
    () => true,
  );
  if ((await within(ended, previous.node.scheduler.env, ENDED_MS)) === null)
    throw nodeError('previous_node_in_use', { node: previous.node.name, timeoutMs: ENDED_MS });
}
