/**
 * What one thread of a node asks another. Questions and answers travel with the signals, in order: an answer about a
 * process counts everything that the asking thread had sent to it before, as on the BEAM. Whoever is asked may die:
 * then the answer is undefined.
 */
import { nameAtom, type Atom } from '../term/atom.ts';
import type { Unreachable } from '../process/outside.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import { isTuple, tuple } from '../term/tuple.ts';

/** The questions there are: who answers has a function for each. */
export interface Answers {
  info(pid: Pid): unknown;
  cancelTimer(timer: Ref): void;
  connect(node: Atom): Promise<boolean>;
  disconnect(node: Atom): boolean;
  setCookie(node: Atom, cookie: string | null): void;
  connecting(): readonly Atom[];
  reserveNames(names: readonly Atom[]): Unreachable;
  /** The number of a new thread, or a plain error. */
  isolate(memoryLimitMb: number | undefined): Promise<unknown>;
  enforceKill(pid: Pid, withinMs?: number, stuckMs?: number): void;
  explain(ref: Ref, error: unknown): void;
  /** `id` is the asking thread's name for this piece of work. */
  offload(id: Ref, work: unknown): Promise<unknown>;
  abort(id: Ref): void;
}

type Name = keyof Answers;

/** A question by its name, and what it is about. */
export function ask<N extends Name>(name: N, ...about: Parameters<Answers[N]>): readonly unknown[] {
  return tuple(nameAtom(name), ...about);
}

/** Undefined for a question that there is not. */
export async function answerTo(question: unknown, answers: Answers): Promise<unknown> {
  if (!isTuple(question)) return undefined;
  const [what, ...about] = question;
  const name = (what as Atom).name as Name;
  return Object.hasOwn(answers, name) ? (answers[name] as (...about: unknown[]) => unknown)(...about) : undefined;
}

interface Open {
  readonly thread: number;
  resolve(answer: unknown): void;
}

/** The questions that are not answered yet. */
export class OpenQuestions {
  readonly #open = new Map<number, Open>();
  #count = 0;

  /** @param send sends the question under this number; false when there is no such thread */
  ask(thread: number, send: (id: number) => boolean): Promise<unknown> {
    this.#count = (this.#count + 1) >>> 0;
    const id = this.#count;
    return new Promise((resolve) => {
      if (send(id)) this.#open.set(id, { thread, resolve });
      else resolve(undefined);
    });
  }

  answer(id: number, answer: unknown): void {
    const open = this.#open.get(id);
    this.#open.delete(id);
    open?.resolve(answer);
  }

  onThreadLost(thread: number): void {
    for (const [id, open] of this.#open) if (open.thread === thread) this.answer(id, undefined);
  }
}
