/**
 * A stored state as one version of the class sees it: migrated, and with the fields that the class has added. Opening
 * changes nothing in the store.
 */
import { currentEnv, isThenable } from '../../../runtime/internal.ts';
import type { StoreError } from '../../errors.ts';
import { decodeValue } from '../../key.ts';
import { labelOf } from '../address.ts';
import { actorError } from '../error-messages.ts';
import { stateVersionOf, type FieldPath, type StateLayout, type Head } from '../storage/head.ts';
import { encodeState } from './encode-state.ts';
import {
  addedFields,
  copyField,
  deletedFields,
  fieldAt,
  findField,
  isEmpty,
  ownerOf,
  replacedFields,
} from './fields.ts';
import type { ClassProfile, InitialState } from './profile.ts';
import { hasTime, type Computed } from './repeatable.ts';

export type StoredState = Pick<Head, 'state' | 'layout'>;

export class OpenedState {
  readonly #profile: ClassProfile;
  readonly #key: string;
  readonly #initial: InitialState;
  #layout: StateLayout | undefined;
  /** The values that are in no record. They are checked only if the first call stores nothing anyway. */
  readonly #unstored: Computed[] = [];
  #isChecked = false;

  /** @throws `invalid_value` if the initial state cannot be stored */
  constructor(profile: ClassProfile, key: string, initial: unknown) {
    this.#profile = profile;
    this.#key = key;
    this.#initial = profile.initialState(encodeState(this.#label, initial));
  }

  /** It is shared, and must never reach the application. */
  get initial(): unknown {
    return this.#initial.value;
  }

  /**
   * Returns a private copy of the state in the class's version, without the added fields.
   *
   * @throws `state_too_new`, and whatever a migration throws
   */
  read(stored: StoredState): unknown {
    const { state, layout } = stored;
    const { stateVersion } = this.#profile.definition;
    const version = stateVersionOf(stored);
    if (version > stateVersion) throw stateTooNew(this.#label, version, stateVersion);
    if (state === null) {
      this.#unstored.push({
        origin: 'initial state',
        encoded: this.#initial.encoded,
        again: () => this.#constructState(),
      });
      return decodeValue(this.#initial.encoded);
    }
    this.#layout = layout && version < stateVersion ? { ...layout, replaced: [] } : layout;
    if (version === stateVersion) return decodeValue(state);
    const migrated = encodeState(this.#label, this.#migrate(state, version));
    this.#unstored.push({ origin: 'migration', encoded: migrated, again: () => this.#migrate(state, version) });
    return decodeValue(migrated);
  }

  /** The fields that the class has added since the state was stored. */
  addedFields(state: unknown): FieldPath[] {
    const added = addedFields(this.#initial.value, state, this.#layout?.deleted ?? []);
    if (added.every((path) => path.length === 1)) return added;
    // A nested object may be a dictionary. It must not gain an entry with a random name in every activation. Format 1
    // has not recorded deletions, so only an entry without content may come back.
    const again = this.#constructState();
    const isField = (path: FieldPath): boolean =>
      ownerOf(again, path) !== null && (this.#layout !== undefined || isEmpty(fieldAt(again, path)));
    return added.filter((path) => path.length === 1 || isField(path));
  }

  /** Gives added fields their initial values, and returns whether there were any. @throws `state_too_new` */
  complete(state: unknown, added: readonly FieldPath[] = this.addedFields(state)): boolean {
    if (added.length === 0) return false;
    const gone = added.find(([name = '']) => this.#layout?.replaced.includes(name));
    if (gone !== undefined)
      throw actorError('actor_field_migrated', 'not-applied', { actor: this.#label, field: gone.join('.') });
    const initial = decodeValue(this.#initial.encoded);
    for (const path of added) copyField(initial, state, path);
    const valuesIn = (from: unknown): unknown[] => added.map((path) => fieldAt(from, path));
    const encoded = encodeState(this.#label, valuesIn(this.#initial.value));
    this.#unstored.push({ origin: 'added fields', encoded, again: () => valuesIn(this.#constructState()) });
    return true;
  }

  /** Whether `onActivate` has turned `before` into a state that the previous version of the class cannot read. */
  notesMigration(before: unknown, after: unknown): boolean {
    const initial = this.#initial.value;
    const replaced = replacedFields(before, after).filter(
      (name) => fieldAt(after, [name]) !== undefined || fieldAt(initial, [name]) === undefined,
    );
    if (replaced.length === 0) return false;
    const { version = 1, deleted = [], replaced: earlier = [] } = this.#layout ?? {};
    this.#layout = { version, deleted, replaced: [...new Set([...earlier, ...replaced])] };
    return true;
  }

  /**
   * Whether the state has a random value or a time that is not stored. A quick check runs only once. A thorough check
   * also finds a coin flip, but may run the constructor many times.
   */
  mustBeStored(isThorough: boolean): boolean {
    if (this.#isChecked && !isThorough) return false;
    this.#isChecked = true;
    return this.#unstored.some(
      (computed) =>
        // A migration may well convert the times that the state has.
        (computed.origin !== 'migration' && hasTime(decodeValue(computed.encoded), currentEnv().systemTime())) ||
        !this.#profile.repeatability.isRepeatable(computed, isThorough),
    );
  }

  /** Returns the layout to store with the state. */
  layoutFor(state: unknown): StateLayout {
    const { deleted = [], replaced = [] } = this.#layout ?? {};
    const version = this.#profile.definition.stateVersion;
    this.#unstored.length = 0;
    return (this.#layout = { version, deleted: deletedFields(this.#initial.value, state, deleted), replaced });
  }

  get #label(): string {
    return labelOf(this.#profile.definition.type, this.#key);
  }

  #constructState(): unknown {
    return this.#profile.constructIdle(this.#key)['state'];
  }

  #migrate(encoded: string, from: number): unknown {
    const { stateVersion, migrations } = this.#profile.definition;
    let state = decodeValue(encoded);
    const hadNaN = findField(state, Number.isNaN) !== null;
    for (let version = from + 1; version <= stateVersion; version++) {
      const migrated: unknown = migrations[version]?.(state as never);
      if (migrated === undefined || isThenable(migrated))
        throw actorError('actor_migration_result', 'not-applied', { actor: this.#label, version });
      // A field that was added to the former version is missing in actors that have not changed since.
      const broken = hadNaN ? null : findField(migrated, Number.isNaN);
      if (broken !== null)
        throw actorError('actor_migration_nan', 'not-applied', {
          actor: this.#label,
          version,
          field: broken.join('.'),
        });
      state = migrated;
    }
    return state;
  }
}

export function stateTooNew(actor: string, version: number, known: number): StoreError {
  return actorError('actor_state_too_new', 'not-applied', { actor, version, limit: known });
}
