/**
 * The process that has the log of a node, so that acceptors on all its threads reach it. The first bucket on a disk
 * starts it, and it ends with the cluster's process. Nothing depends on it alone: whoever gets no answer syncs his own
 * file, and starts another one.
 */
import { isDown, type Atom, type Env, type Self } from '../../../runtime/index.ts';
import { innerOf, nameAtom, runProcess, type Scheduler } from '../../../runtime/internal.ts';
import { replyTo } from '../../../supervisors/index.ts';
import { CALL_TIMEOUT_MS, isRequest, requestReply } from '../../../supervisors/server/call.ts';
import { castTo, CLUSTER } from '../../server/cast.ts';
import { tellStep } from '../../server/start-steps.ts';
import { NodeLog, type Folders } from './node-log.ts';
import { isPiece, type Piece } from './pieces.ts';
import { markInternal } from '../../server/processes.ts';

const LOG = nameAtom('$log');
const APPEND = nameAtom('$append');
const SETTLE = nameAtom('$settle');
/** A process that ends just then leaves it to the next. */
const TRIES = 3;

/** Acceptors on its own thread reach it by a plain call. */
const here: WeakMap<Scheduler, NodeLog> = new WeakMap();

async function serve(self: Self, log: NodeLog): Promise<void> {
  const { scheduler } = innerOf(self);
  here.set(scheduler, log);
  self.signal.addEventListener('abort', () => {
    if (here.get(scheduler) === log) here.delete(scheduler);
    log.abandon();
  });
  markInternal(self);
  const onStep = (place: string): void => tellStep(scheduler, `the values in ${place}`);
  const isEnd = isDown(self.monitor(CLUSTER));
  for (let message = await self.receive(); !isEnd(message); message = await self.receive()) {
    if (!isRequest(message, APPEND) && !isRequest(message, SETTLE)) continue;
    const [label, from, piece] = message;
    const answer = (reply: unknown): void => void (self.signal.aborted || replyTo(self, from, reply));
    if (label === SETTLE) log.settle(onStep).then(answer, answer);
    else if (isPiece(piece)) log.append(piece as Piece, answer);
  }
  log.close();
  await log.settle().catch(() => undefined); // or the next start does it
}

function sayOnce(self: Self): (text: string) => void {
  const said = new Set<string>();
  return (text) => {
    // the system's words name files, which differ from one attempt to the next
    const gist = text.replace(/'.*'/, '');
    if (!said.has(gist) && !self.signal.aborted) castTo(self, CLUSTER, { kind: 'said', code: 'bucket_error', text });
    said.add(gist);
  };
}

/** The way of a thread to the log of its node. */
export class LogClient {
  readonly #at: Scheduler;
  readonly #create: (self: Self) => NodeLog;

  constructor(at: Scheduler, folders: Folders, env: Env) {
    this.#at = at;
    this.#create = (self) => new NodeLog(folders, env, sayOnce(self));
  }

  /** Does the piece survive a loss of power? Never rejects. */
  append(piece: Piece): Promise<boolean> {
    const log = here.get(this.#at);
    if (log !== undefined) return new Promise((resolve) => log.append(piece, resolve));
    return this.#ask(APPEND, piece, CALL_TIMEOUT_MS).then(
      (isSafe) => isSafe === true,
      () => false,
    );
  }

  /** As `NodeLog.settle`. */
  async settle(tries: number = TRIES): Promise<Piece[]> {
    const left = await this.#ask(SETTLE, null, Infinity).catch((error: unknown) => {
      if (tries === 1) throw error;
      return this.settle(tries - 1);
    });
    if (left instanceof Error) throw left;
    return left as Piece[];
  }

  /** By a process of its own: an acceptor waits for its mail meanwhile. */
  async #ask(label: Atom, request: unknown, timeoutMs: number): Promise<unknown> {
    return runProcess(this.#at, (self) => {
      // the folder may be another program's by now
      if (self.whereis(CLUSTER) === undefined) throw new Error('the cluster service of this node does not run');
      // throws when another thread is quicker
      const server = self.whereis(LOG) ?? self.spawn((own) => serve(own, this.#create(own)), { name: LOG.name });
      return requestReply(self, server, label, request, timeoutMs, ({ code }) => new Error(`${LOG.name}: ${code}`));
    });
  }
}

/** Resolves when the log of a node whose store has stopped is settled, or after so long. */
export async function waitForLog(self: Self, timeoutMs: number): Promise<void> {
  const server = self.whereis(LOG);
  if (server !== undefined) await self.receive(isDown(self.monitor(server)), { timeoutMs, otherwise: null });
}
