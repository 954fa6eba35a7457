/** Composable validators for the structure of messages from other processes. They do not check what a message means. */
import { isPid, isTuple } from '../../runtime/index.ts';
import { isName } from '../key.ts';

export type Shape = (value: unknown) => boolean;

export const isString: Shape = (value) => typeof value === 'string';
export const isBoolean: Shape = (value) => typeof value === 'boolean';
export const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0;
export const isDuration: Shape = (value) => typeof value === 'number' && value >= 0;
export { isName, isPid };

export function object(fields: Readonly<Record<string, Shape>>): Shape {
  const checks = Object.entries(fields).map(([name, is]) => ({ name, is }));
  return (value) => isObject(value) && checks.every(({ name, is }) => is(value[name]));
}

/** Like `object`, but refuses other fields. Use it for terms that are stored or forwarded unchanged. */
export function exactly(fields: Readonly<Record<string, Shape>>): Shape {
  const hasAll = object(fields);
  return (value) => hasAll(value) && Object.keys(value as object).every((name) => Object.hasOwn(fields, name));
}

/** A discriminated union. `kinds` maps each value of the `kind` field to the other fields. */
export function union(
  kinds: Readonly<Record<string, Readonly<Record<string, Shape>>>>,
  shapeOf: typeof object = object,
): Shape {
  const shapes = new Map<unknown, Shape>();
  for (const [kind, fields] of Object.entries(kinds)) shapes.set(kind, shapeOf({ ...fields, kind: isString }));
  return (value) => isObject(value) && shapes.get(value['kind'])?.(value) === true;
}

export function listOf(is: Shape, lengthMax: number = Infinity): Shape {
  return (value) => !isTuple(value) && Array.isArray(value) && value.length <= lengthMax && value.every(is);
}

export function orNull(is: Shape): Shape {
  return (value) => value === null || is(value);
}

export function optional(is: Shape): Shape {
  return (value) => value === undefined || is(value);
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}
