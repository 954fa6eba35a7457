/** `Registers.change` for callers whose function cannot run where the register is: a loop over compare-and-set. */
import type { Env } from '../../runtime/index.ts';
import { TIMEOUT_MS_DEFAULT } from '../bucket/operations/kv-options.ts';
import { KeyTurn } from '../calls/key-queue.ts';
import { KeyMap } from '../key-map.ts';
import { LARGE_BYTES } from '../key.ts';
import {
  KEEP,
  MISSING,
  type BackendOptions,
  type ChangeOptions,
  type RegisterChange,
  type RegisterKey,
  type Registers,
  type RegisterState,
  type Swapped,
} from './registers.ts';

export interface Swapper extends Pick<Registers, 'read'> {
  /** It may also refuse a swap whose condition holds, so that the function runs again. */
  readonly swap: Registers['swap'];
  overwrite?(key: RegisterKey, bytes: string, tagMax: number, options: BackendOptions): Promise<Swapped>;
  /** The error for a change whose time ran out between its attempts. */
  timeoutError(): Error;
}

interface Guess {
  readonly state: RegisterState;
  /** How many changes in a row have written without reading first. */
  readonly streak: number;
}

const NO_GUESS: Guess = { state: MISSING, streak: 0 };
const GUESSES_MAX = 2000;
/**
 * A node that writes a key continuously always knows its newest version, and would win every race. After this many
 * writes it reads first, which lets a write of another node in.
 */
const STREAK_MAX = 8;

export class ChangeLoop {
  readonly env: Env;
  readonly #swapper: Swapper;
  readonly #guesses = new KeyMap<Guess>();

  constructor(env: Env, swapper: Swapper) {
    this.env = env;
    this.#swapper = swapper;
  }

  /** The changes of a key take turns, because all but one of several concurrent swaps would fail. */
  async change(key: RegisterKey, change: RegisterChange, options: ChangeOptions = {}): Promise<Swapped> {
    const { timeoutMs = TIMEOUT_MS_DEFAULT, isUrgent = false, overwrite } = options;
    const deadlineMs = this.env.now() + timeoutMs;
    const limits = (): BackendOptions => {
      const leftMs = deadlineMs - this.env.now();
      if (leftMs <= 0) throw this.#swapper.timeoutError();
      return { timeoutMs: leftMs, isUrgent };
    };
    const turn = new KeyTurn(this, '', key);
    const waits = !turn.take();
    if (waits && !(await turn.wait(timeoutMs, undefined))) throw this.#swapper.timeoutError();
    try {
      const first = waits ? limits() : options;
      if (overwrite === undefined || this.#swapper.overwrite === undefined)
        return await this.#loop(key, change, null, first, limits);
      this.#guesses.delete(key);
      const tried = await this.#swapper.overwrite(key, overwrite.bytes, overwrite.tagMax, first);
      return tried.isWritten ? tried : await this.#loop(key, change, tried.current, limits(), limits);
    } finally {
      turn.pass();
    }
  }

  /** The next change of the key expects this state, which saves it a read. */
  remember(key: RegisterKey, state: RegisterState, streak = 0): void {
    if (this.#guesses.size >= GUESSES_MAX) this.#guesses.clear();
    const isSmall = key.length + (state.bytes?.length ?? 0) < LARGE_BYTES;
    // A large value is not kept, and its next change reads first.
    if (key.length < LARGE_BYTES)
      this.#guesses.set(key, isSmall ? { state, streak } : { ...NO_GUESS, streak: Infinity });
  }

  async #loop(
    key: RegisterKey,
    change: RegisterChange,
    known: RegisterState | null,
    first: BackendOptions,
    limits: () => BackendOptions,
  ): Promise<Swapped> {
    const { state, streak } = this.#guesses.get(key) ?? NO_GUESS;
    // Only a write verifies a guess. Every other result must come from a state that was read.
    const guessed = known === null && streak < STREAK_MAX ? tryChange(change, state) : KEEP;
    let swapped: Swapped =
      guessed === KEEP
        ? { isWritten: false, current: known ?? (await this.#swapper.read(key, first)) }
        : await this.#swapper.swap(key, expectedOf(state), guessed, first);
    const nextStreak = swapped.isWritten ? streak + 1 : 0;
    while (!swapped.isWritten) {
      const next = change(swapped.current);
      if (next === KEEP) break;
      swapped = await this.#swapper.swap(key, expectedOf(swapped.current), next, limits());
    }
    this.remember(key, swapped.current, nextStreak);
    return swapped;
  }
}

/** A function gives the same result for every state without bytes, so a later deletion is no conflict. */
function expectedOf({ bytes, version }: RegisterState): number {
  return bytes === null ? 0 : version;
}

function tryChange(change: RegisterChange, guess: RegisterState): ReturnType<RegisterChange> {
  try {
    return change(guess);
  } catch {
    return KEEP;
  }
}
