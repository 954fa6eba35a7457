/**
 * How what a supervisor is to start gets to it: as a `NodeLocal`, which only this node's processes can send. A function
 * or class goes to a supervisor of the same thread as it is; to one on another thread a class goes as its module.
 */
import { otpError } from '../errors.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import { copyTerm } from '../../runtime/term/copy.ts';
import { NodeLocal } from '../../runtime/term/node-local.ts';
import { tuple2 } from '../../runtime/term/tuple.ts';
import { callServer, placeOfTarget, resolveServer, type Place } from '../server/call.ts';
import { placeOf, type ChildSpec, type ClassStart, type Start } from '../start/child-spec.ts';
import type { ServerRef } from '../server/gen-server-types.ts';
import { packName } from '../start/names.ts';
import { moduleOf } from '../start/start-class.ts';

export const START_CHILD: Atom = nameAtom('start_child');

/** Where it is known whom to ask this leaves at once: what the process sends next must not overtake it. */
export async function askToStart(self: Self, to: ServerRef, pack: (place: Place) => unknown): Promise<unknown> {
  const found = resolveServer(self, to);
  const place = placeOfTarget(self, found instanceof Promise ? await found : found);
  return callServer(self, to, tuple2(START_CHILD, pack(place)), Infinity);
}

/** @throws `badarg` for a function that would have to leave its thread */
export function packSpec(place: Place, spec: ChildSpec): unknown {
  const { start } = spec;
  if (place === 'thread' && isCode(start)) {
    const rest: object = { ...spec, start: undefined };
    return new NodeLocal({ ...(copyTerm(rest) as object), start });
  }
  if (typeof start === 'function') {
    throw otpError('function_not_sendable', {
      receiver: 'a supervisor',
      expected: 'a class with static module, or { module, exported, args }',
    });
  }
  return packData(place, isCode(start) ? { ...spec, start: packClass(start) } : spec);
}

/** A specification without code, or the arguments of a child. */
export function packData(place: Place, data: unknown): unknown {
  return place === 'away' ? data : new NodeLocal(copyTerm(data));
}

function packClass(start: ClassStart): Start {
  const { name, ...place } = placeOf(start);
  const named = name === undefined ? {} : { name: packName(name) as never };
  return { ...moduleOf(start.server), ...place, ...named, args: [start.args] };
}

/** Whether it is a function or a class, and no name of one. */
function isCode(start: unknown): start is ClassStart | ((...args: never[]) => unknown) {
  return typeof start === 'function' || (typeof start === 'object' && start !== null && 'server' in start);
}
