/**
 * How what a supervisor is to start gets to it: as a `NodeLocal`, which only this node's processes can send. A function
 * or class goes to a supervisor of the same thread as it is; to one on another thread a class goes as its module.
 */
import { BadArgumentError } from '../../runtime/errors.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import { copyTerm } from '../../runtime/term/copy.ts';
import { isForeign, markCopy, markForeign, marksOf, type Marks } from '../../runtime/term/foreign.ts';
import { NodeLocal } from '../../runtime/term/node-local.ts';
import { isTagged, tuple2, tuple3 } from '../../runtime/term/tuple.ts';
import { callServer, placeOfTarget, resolveServer, type Place } from '../server/call.ts';
import { placeOf, type ChildSpec, type ClassStart, type Start } from '../start/child-spec.ts';
import type { ServerRef } from '../server/gen-server-types.ts';
import { packName } from '../start/names.ts';
import { moduleOf } from '../start/start-class.ts';

/** Around what is of this node and has parts from another: a copy does not tell. */
const FOREIGN_ARGS: Atom = nameAtom('$foreign_args');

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
    throw new BadArgumentError(
      'a function cannot be sent to a supervisor on another thread or node: give a class with static module, or { module, exported, args }',
    );
  }
  const sent = isCode(start) ? { ...spec, start: packClass(start) } : spec;
  return isForeign(start) ? sent : packData(place, sent);
}

/** A specification without code, or the arguments of a child. Parts of it may be from another node, and stay so. */
export function packData(place: Place, data: unknown): unknown {
  if (place === 'away') return data;
  const [own, marks] = [new NodeLocal(copyTerm(data)), marksOf(data)];
  return marks === false ? own : tuple3(FOREIGN_ARGS, own, marks);
}

/** What was packed. Anything else may come from anywhere: it is data, which cannot name a module to load. */
export function unpack(sent: unknown): unknown {
  if (sent instanceof NodeLocal) return sent.value;
  if (isTagged(sent, FOREIGN_ARGS, 3) && sent[1] instanceof NodeLocal) {
    markCopy(sent[1].value, sent[2] as Marks);
    return sent[1].value;
  }
  markForeign(sent);
  return sent;
}

function packClass(start: ClassStart): Start {
  const { name, ...place } = placeOf(start);
  const named = name === undefined ? {} : { name: packName(name) as never };
  return { ...moduleOf(start.server), ...place, ...named, args: [start.args] }; // last, for `marksOf`
}

/** Whether it is a function or a class, and no name of one. */
function isCode(start: unknown): start is ClassStart | ((...args: never[]) => unknown) {
  return typeof start === 'function' || (typeof start === 'object' && start !== null && 'server' in start);
}
