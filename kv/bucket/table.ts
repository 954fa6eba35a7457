/**
 * What an acceptor must not lose while its node lives: it belongs to the bucket's supervisor and survives an acceptor
 * process that is killed. A step is never interrupted in JavaScript, so the table is whole between steps; a step that
 * threw leaves it marked, and such a table is dropped: the acceptor comes back as a new boot.
 */
import type { Pid } from '../../runtime/index.ts';
import type { Acceptor } from '../paxos/acceptor.ts';
import type { Ballot, RegisterRequest } from '../paxos/messages.ts';
import type { AcceptorDisk } from './disk/acceptor-disk.ts';
import { WAITING_BYTES_MAX } from './disk/troubles.ts';

export interface Table {
  /** Null until the first acceptor process has asked for a boot. */
  core: Acceptor | null;
  /** A step has begun and not ended: what the table holds cannot be trusted. */
  isInStep: boolean;
  /** The supervisor that holds it, and with that its life. */
  holder: Pid | null;
  /** The process that may step it. */
  owner: Pid | null;
  /**
   * Tickets that this member took for ended because it did not hear their node, by run of that node; never withdrawn
   * while they may be believed in there.
   */
  readonly doubts: Map<string, Doubts>;
  /** Where it is kept beside memory; null: nowhere. */
  disk: AcceptorDisk | null;
  /** It was found on the disk, that could not be written, or requests were dropped: others may have written since. */
  isBehind: boolean;
}

export interface Doubts {
  readonly lives: Ballot[];
  /** Of the newest. */
  atMs: number;
}

/** How soon the sweep does something about an entry that stays as it is. */
export interface SweepTimes {
  readonly collectAfterMs: number;
  readonly settleAfterMs: number;
}

export const SWEEP_TIMES: SweepTimes = { collectAfterMs: 4000, settleAfterMs: 30_000 };

export function createTable(): Table {
  return { core: null, isInStep: false, holder: null, owner: null, doubts: new Map(), disk: null, isBehind: false };
}

/** Why it cannot be written just now; null when it can, or lies in memory only. */
export function troubleOf({ disk }: Table): string | null {
  return disk?.trouble ?? null;
}

export function isSwamped({ disk }: Table): boolean {
  return disk !== null && disk.waitingBytes > WAITING_BYTES_MAX;
}

/** The disk is far behind: what would add a value is dropped as by a network, and fetched later if others chose it. */
export function dropIfSwamped(table: Table, { kind }: RegisterRequest): boolean {
  const isDropped = isSwamped(table) && (kind === 'prepare' || kind === 'accept');
  if (isDropped) table.isBehind = true;
  return isDropped;
}
