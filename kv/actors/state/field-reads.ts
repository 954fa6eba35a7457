/** Observes which of the fields that a state lacks are read by `onActivate`. */
import { setField } from '../../../runtime/internal.ts';
import type { FieldPath } from '../storage/head.ts';
import { fieldAt, hasFields, type Fields } from './fields.ts';

const TRACE_MAX = 1000;

export class FieldReads {
  /** The missing fields that were asked for by name. The latest is first. */
  named: FieldPath[] = [];
  /** The missing fields of the objects whose fields were listed, as by a spread or by `JSON.stringify`. */
  readonly listed: Set<FieldPath> = new Set();
  /** The fields that were assigned, among those that the constructor was given. */
  readonly written: Set<FieldPath> = new Set();
  /** The names of the first fields that were read, in order. */
  readonly trace: (string | symbol)[] = [];
  /** The field that was read last, if it is a missing one. */
  last: FieldPath | undefined;
  readonly #missing: readonly FieldPath[];
  /** The paths of the objects that lack a field. The root is first. */
  readonly #owners: readonly FieldPath[];
  readonly #targets = new Map<unknown, Fields>();
  readonly #onRead: (path: FieldPath) => void;

  /** `onRead` is called before a missing field is read by name. It may throw. */
  constructor(missing: readonly FieldPath[], onRead: (path: FieldPath) => void) {
    this.#onRead = onRead;
    const owners = new Map(
      [[], ...missing.map((path) => path.slice(0, -1))].map((path) => [JSON.stringify(path), path]),
    );
    this.#missing = missing;
    this.#owners = [...owners.values()];
  }

  /** Returns the state with a proxy in place of each object that lacks a field. */
  start(state: unknown): unknown {
    return this.#replaceOwners(state, (target, owner) => {
      const lacking = this.#missing.filter((path) => JSON.stringify(path.slice(0, -1)) === JSON.stringify(owner));
      const onRead = (name: string | symbol): void => {
        const path = Object.hasOwn(target, name) ? undefined : lacking.find((one) => one.at(-1) === name);
        this.last = path;
        if (this.trace.length < TRACE_MAX) this.trace.push(name);
        if (path === undefined) return;
        this.#onRead(path);
        this.named = [path, ...this.named.filter((other) => other !== path)];
      };
      const proxy = new Proxy(target, {
        get: (_, name): unknown => (onRead(name), Reflect.get(target, name)),
        has: (_, name) => (onRead(name), Reflect.has(target, name)),
        getOwnPropertyDescriptor: (_, name) => (onRead(name), Reflect.getOwnPropertyDescriptor(target, name)),
        set: (_, name, value) => {
          for (const path of lacking) if (path.at(-1) === name) this.written.add(path);
          return Reflect.set(target, name, value);
        },
        ownKeys: () => (lacking.forEach((path) => this.listed.add(path)), Reflect.ownKeys(target)),
      });
      this.#targets.set(proxy, target);
      return proxy;
    });
  }

  /** Returns the state without the proxies. */
  stop(state: unknown): unknown {
    return this.#replaceOwners(state, (owner) => this.#targets.get(owner) ?? owner);
  }

  #replaceOwners(state: unknown, replace: (owner: Fields, path: FieldPath) => Fields): unknown {
    if (!hasFields(state)) return state;
    const targetOf = (object: unknown): Fields => this.#targets.get(object) ?? (object as Fields);
    for (const path of this.#owners.slice(1)) {
      const parent = path.slice(0, -1).reduce((outer: unknown, name) => fieldAt(targetOf(outer), [name]), state);
      const owner = fieldAt(targetOf(parent), path.slice(-1));
      if (hasFields(owner)) setField(targetOf(parent), path.at(-1) as string, replace(owner, path));
    }
    return replace(state, []);
  }
}
