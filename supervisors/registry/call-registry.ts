/** Calls a `Registry` or a `Pg` scope, and detects a name that belongs to a different kind of server. */
import { otpError } from '../errors.ts';
import { isTagged, type Atom, type Pid, type Self } from '../../runtime/index.ts';
import { textOf, tuple2 } from '../../runtime/internal.ts';
import { ERROR, UNKNOWN_REQUEST } from '../atoms.ts';
import { callServer } from '../server/call.ts';

/** The reply of a registry or scope to an unknown request. A supervisor replies in the same form. */
export const UNKNOWN: unknown = tuple2(ERROR, tuple2(UNKNOWN_REQUEST, undefined));

/** There is no timeout, because the registry's thread may be busy for a long time. */
export async function callRegistry(self: Self, registry: string | Atom | Pid, request: unknown): Promise<unknown> {
  const answer = await callServer(self, registry, request, Infinity);
  if (!isTagged(answer, ERROR, 2) || !isTagged(answer[1], UNKNOWN_REQUEST, 2)) return answer;
  throw otpError('wrong_server_kind', { name: textOf(registry) });
}
