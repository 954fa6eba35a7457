/**
 * The rules for exit signals and links, as functions over plain state.
 *
 * Source: the Erlang/OTP 25 Reference Manual, "Processes" ("Links" and "Error Handling"). Links between threads and
 * nodes follow the link protocol of the distribution, which acknowledges each unlink by its ID.
 */
import { Exit } from '../term/exit-reason.ts';
import type { Pid } from '../term/pid.ts';

/** What an exit signal does to its receiver. */
export type ExitEffect =
  { readonly kind: 'ignore' } | { readonly kind: 'message' } | { readonly kind: 'terminate'; readonly reason: unknown };

const IGNORE: ExitEffect = { kind: 'ignore' };
const MESSAGE: ExitEffect = { kind: 'message' };

/**
 * The effect of `exit(Pid, Reason)`. `kill` cannot be trapped, and other processes see it as `killed`. `normal` is
 * ignored unless the receiver traps exits or sent the signal to itself.
 */
export function effectOfExit(reason: unknown, trapping: boolean, fromSelf: boolean): ExitEffect {
  if (reason === Exit.kill) return { kind: 'terminate', reason: Exit.killed };
  if (trapping) return MESSAGE;
  if (reason === Exit.normal && !fromSelf) return IGNORE;
  return { kind: 'terminate', reason };
}

/** The effect of the exit of a linked process. The reason `kill` has no special meaning here. */
export function effectOfLinkExit(reason: unknown, trapping: boolean): ExitEffect {
  if (trapping) return MESSAGE;
  if (reason === Exit.normal) return IGNORE;
  return { kind: 'terminate', reason };
}

/** One side of a link. An inactive side has unlinked and is waiting for the acknowledgment of `unlinkId`. */
export interface Link {
  readonly pid: Pid;
  active: boolean;
  unlinkId: bigint | null;
}

/** Applies a local `link` call. `send` is true if a LINK signal must be sent. */
export function stepLink(link: Link | undefined, pid: Pid): { readonly link: Link; readonly send: boolean } {
  if (link === undefined) return { link: { pid, active: true, unlinkId: null }, send: true };
  const send = !link.active;
  link.active = true;
  link.unlinkId = null;
  return { link, send };
}

/** Applies an incoming LINK signal. The signal is ignored if the link exists, even if it is inactive. */
export function stepLinkIn(link: Link | undefined, pid: Pid): Link {
  return link ?? { pid, active: true, unlinkId: null };
}

/** Applies a local `unlink` call. Returns false if there is no active link, in which case no signal is sent. */
export function stepUnlink(link: Link | undefined, unlinkId: bigint): boolean {
  if (link === undefined || !link.active) return false;
  link.active = false;
  link.unlinkId = unlinkId;
  return true;
}

/** Returns true if the acknowledgment of `unlinkId` allows the link to be removed. */
export function isUnlinkDone(link: Link | undefined, unlinkId: bigint): boolean {
  return link !== undefined && !link.active && link.unlinkId === unlinkId;
}
