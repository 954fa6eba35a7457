/**
 * How a bucket's processes stay subscribed to the cluster's process: they ask for the view when they start, and again
 * when that process was restarted. Until it is back they go on with the view they have.
 */
import { hasCode, isDown, QuorateError, type Atom, type Pid, type Self } from '../../runtime/index.ts';
import { innerOf, nameAtom } from '../../runtime/internal.ts';
import { CallError } from '../../supervisors/index.ts';
import { ClusterServer } from '../membership/cluster-server.ts';
import type { BucketView } from '../membership/view.ts';
import { givenUp } from '../cluster/record/hang.ts';
import { StateError } from '../errors.ts';
import { CLUSTER } from '../server/cast.ts';
import { tellStep } from '../server/start-steps.ts';

const ATTACH: Atom = nameAtom('$attach');
const AGAIN_MS = 50;
/**
 * The cluster's process saves its record before it answers, which a busy disk may hold up: a start waits longer for it
 * than a bucket that works.
 */
const START_PATIENCE_MS = 20_000;
/** One whose disk hangs does not say why, either. */
const WHY_MS = 1000;

/** Whose question it is, and how long an answer is waited for. */
export interface Caller {
  readonly self: Self;
  readonly timeoutMs?: number;
}

type Announce = (server: Pid, caller: Caller) => Promise<void>;

/** Throws `no_cluster` when no cluster service runs on the node. */
export function clusterProcess(self: Self, bucket: string, to = 'start'): Pid {
  const server = self.whereis(CLUSTER);
  if (server !== undefined) return server;
  const remedy = 'start the node with startQuorate, or put Cluster.childSpec() before the bucket in its supervisor';
  throw new QuorateError(
    'no_cluster',
    `bucket ${bucket} cannot ${to}: no cluster service runs on this node; ${remedy}`,
  );
}

/** A question to the cluster's process while a bucket starts. Rejects with `state_unusable` or `timeout`, in words. */
export async function askAtStart<T>(self: Self, bucket: string, ask: (timeoutMs: number) => Promise<T>): Promise<T> {
  tellStep(innerOf(self).scheduler, `bucket ${bucket}`);
  try {
    return await ask(START_PATIENCE_MS);
  } catch (error) {
    if (!(error instanceof CallError) || error.code !== 'timeout') throw error;
    const caller = { self, timeoutMs: WHY_MS };
    const why = await ClusterServer.call(clusterProcess(self, bucket), { kind: 'unsaved' }, caller).catch(() => null);
    if (why !== null)
      throw new StateError(
        'state_unusable',
        `bucket ${bucket} has waited ${START_PATIENCE_MS} ms to start: ${givenUp(why)}`,
      );
    throw new QuorateError(
      'timeout',
      `bucket ${bucket} cannot start: the cluster service of this node has not answered within ${START_PATIENCE_MS} ms; ` +
        'it saves the boot record before it answers: see whether that disk is full or slow',
    );
  }
}

/** For a bucket that names none. Rejects with `no_cluster`, and as `askAtStart` does. */
export async function storageOfNode(self: Self, bucket: string): Promise<'memory' | 'disk'> {
  const ask = (timeoutMs: number): Promise<boolean> =>
    ClusterServer.call(clusterProcess(self, bucket), { kind: 'keepsByDefault' }, { self, timeoutMs });
  return (await askAtStart(self, bucket, ask)) ? 'disk' : 'memory';
}

export class Attachment {
  readonly #self: Self;
  readonly #bucket: string;
  readonly #announce: Announce;
  #isDownOfServer: ((message: unknown) => boolean) | null = null;

  /** `announce` tells the cluster's process what it must know before it gives the view. */
  constructor(self: Self, bucket: string, announce: Announce = () => Promise.resolve()) {
    this.#self = self;
    this.#bucket = bucket;
    this.#announce = announce;
  }

  /** Rejects with `no_cluster` when no cluster service runs on the node, and as `askAtStart` does. */
  attach(): Promise<BucketView> {
    return askAtStart(this.#self, this.#bucket, (timeoutMs) => this.#attach({ self: this.#self, timeoutMs }));
  }

  async #attach(caller: Caller): Promise<BucketView> {
    const self = this.#self;
    const server = clusterProcess(self, this.#bucket);
    await this.#announce(server, caller);
    const request = { kind: 'watchBucket', bucket: this.#bucket, pid: self.pid } as const;
    const view = await ClusterServer.call(server, request, caller);
    this.#isDownOfServer = isDown(self.monitor(server));
    return view;
  }

  /** Is this message about the subscription? Then `attachAgain` is due, or will be. */
  isOurs(message: unknown): boolean {
    if (message === ATTACH) return true;
    if (this.#isDownOfServer?.(message) !== true) return false;
    this.#isDownOfServer = null;
    return true;
  }

  /** The view, or null when the cluster's process is not back yet; it is tried again. */
  async attachAgain(): Promise<BucketView | null> {
    try {
      return await this.#attach({ self: this.#self });
    } catch (error) {
      if (!(error instanceof CallError) && !hasCode(error, 'no_cluster')) throw error;
      this.#self.sendAfter(AGAIN_MS, this.#self.pid, ATTACH);
      return null;
    }
  }
}
