/**
 * The field `state` of an actor's object. It reports the changes that a callback makes after its method has returned.
 *
 * Between calls, a late change is undone, because no call would wait for its write. During a call it is kept, because
 * the callback may be one that this call awaits: a pooled connection keeps the context of the call that opened it.
 */
import { decodeValue } from '../../key.ts';
import { tryEncode, type Snapshot } from './snapshot.ts';

export interface StateKeeper {
  /** Set if the running code belongs to a read-only method. */
  readonly snapshot: Snapshot | null;
  /** Who asks for the state: the running call, other code while a call is running, or other code between calls. */
  accessTo(state: LiveState): 'call' | 'during-call' | 'between-calls';
  /** Calls the function after the code that is running now. */
  defer(check: () => void): void;
  onLateChange(isKept: boolean): void;
}

export class LiveState {
  value: unknown;
  /** The state after the last transaction. */
  encoded = '';
  readonly #keeper: StateKeeper;
  #isCheckDue = false;

  /** Replaces the object's field `state` with an accessor. */
  constructor(keeper: StateKeeper, object: object) {
    this.#keeper = keeper;
    Object.defineProperty(object, 'state', {
      enumerable: true,
      get: () => this.#holder().value,
      set: (value: unknown) => {
        this.#holder().value = value;
      },
    });
  }

  /** Returns to the state after the last transaction. */
  rollBack(): void {
    this.value = decodeValue(this.encoded);
    // A decoded value does not always encode to the same bytes, and a difference would look like a change.
    this.encoded = tryEncode(this.value) ?? this.encoded;
  }

  /** Must be called between calls. It also finds changes through references that a method has passed on. */
  undoLateChanges(): void {
    if (tryEncode(this.value) === this.encoded) return;
    this.rollBack();
    this.#keeper.onLateChange(false);
  }

  #holder(): { value: unknown } {
    return this.#keeper.snapshot ?? (this.#onAccess(), this);
  }

  #onAccess(): void {
    const keeper = this.#keeper;
    const access = keeper.accessTo(this);
    if (access === 'call' || this.#isCheckDue) return;
    const before = access === 'during-call' ? tryEncode(this.value) : undefined;
    this.#isCheckDue = true;
    keeper.defer(() => {
      this.#isCheckDue = false;
      if (before !== undefined && tryEncode(this.value) !== before) keeper.onLateChange(true);
      else if (keeper.accessTo(this) === 'between-calls') this.undoLateChanges();
    });
  }
}
