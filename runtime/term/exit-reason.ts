/**
 * Exit reasons: why a process ended. They are terms, compared and never thrown. The well-known ones
 * are Erlang's; their effect on linked processes is in `process/exit-rules.ts`.
 */
import { nameAtom, type Atom } from './atom.ts';
import { isTagged, isTuple, tuple2 } from './tuple.ts';

export const Exit: {
  readonly normal: Atom<'normal'>;
  readonly shutdown: Atom<'shutdown'>;
  readonly kill: Atom<'kill'>;
  readonly killed: Atom<'killed'>;
  readonly noproc: Atom<'noproc'>;
  readonly noconnection: Atom<'noconnection'>;
  readonly timeout: Atom<'timeout'>;
} = Object.freeze({
  /** The process did what it was for. Does not end linked processes. */
  normal: nameAtom('normal'),
  /** A supervisor asked it to stop. */
  shutdown: nameAtom('shutdown'),
  /** The reason of an exit signal that cannot be trapped. */
  kill: nameAtom('kill'),
  /** What others see of a process that got `kill`. */
  killed: nameAtom('killed'),
  /** There was no such process. */
  noproc: nameAtom('noproc'),
  /** The connection to its node was lost, or never made. */
  noconnection: nameAtom('noconnection'),
  timeout: nameAtom('timeout'),
});

const TYPED: ReadonlySet<unknown> = new Set(['normal', 'shutdown', 'kill']);

/**
 * A reason as a person gives it: `'kill'` is `Exit.kill`. As strings these words would be bytes, which mean nothing to
 * anybody: a process that traps exits would not be killed by them. So too in `tuple('shutdown', why)`.
 */
export function givenReason(given: unknown): unknown {
  if (isTuple(given) && given.length === 2 && given[0] === 'shutdown') return tuple2(Exit.shutdown, given[1]);
  return TYPED.has(given) ? nameAtom(given as string) : given;
}

/** Of `{thread_exit, Why}`. */
export const THREAD_EXIT: Atom = nameAtom('thread_exit');

/** Is it one of those that the processes of a lost thread end with? */
export function mayBeThreadEnd(reason: unknown): boolean {
  return reason === Exit.killed || isTagged(reason, THREAD_EXIT, 2);
}
