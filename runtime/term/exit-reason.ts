/** Exit reasons say why a process exited. They are terms, which are compared rather than thrown. */
import { nameAtom, type Atom } from './atom.ts';
import { isTagged, isTuple, tuple2 } from './tuple.ts';

/**
 * The standard exit reasons of Erlang, as atoms. Any other sendable value can also be an exit reason. Source: the
 * Erlang Reference Manual, "Processes".
 */
export const Exit: {
  /** The process finished its work. Linked processes do not exit. */
  readonly normal: Atom<'normal'>;
  /** A supervisor asked the process to stop. */
  readonly shutdown: Atom<'shutdown'>;
  /** Forces a process to exit, even if it traps exits. */
  readonly kill: Atom<'kill'>;
  /** The reason that links and monitors receive from a process that was sent `kill`. */
  readonly killed: Atom<'killed'>;
  /** The process does not exist. */
  readonly noproc: Atom<'noproc'>;
  /** The connection to the node of the process was lost or could not be made. */
  readonly noconnection: Atom<'noconnection'>;
  /** An operation did not finish in time. */
  readonly timeout: Atom<'timeout'>;
} = Object.freeze({
  normal: nameAtom('normal'),
  shutdown: nameAtom('shutdown'),
  kill: nameAtom('kill'),
  killed: nameAtom('killed'),
  noproc: nameAtom('noproc'),
  noconnection: nameAtom('noconnection'),
  timeout: nameAtom('timeout'),
});

const STANDARD_NAMES: ReadonlySet<unknown> = new Set(['normal', 'shutdown', 'kill']);

/**
 * Converts the strings `'normal'`, `'shutdown'` and `'kill'` to atoms, and likewise the tag of
 * `tuple('shutdown', why)`. As strings they would have no special meaning, so `'kill'` would not kill a process that
 * traps exits.
 */
export function normalizeReason(given: unknown): unknown {
  if (isTuple(given) && given.length === 2 && given[0] === 'shutdown') return tuple2(Exit.shutdown, given[1]);
  return STANDARD_NAMES.has(given) ? nameAtom(given as string) : given;
}

/** The tag of the exit reason `{thread_exit, Why}`. */
export const THREAD_EXIT: Atom = nameAtom('thread_exit');

/** Whether the reason is one that processes exit with when their thread dies. */
export function mayBeThreadEnd(reason: unknown): boolean {
  return reason === Exit.killed || isTagged(reason, THREAD_EXIT, 2);
}
