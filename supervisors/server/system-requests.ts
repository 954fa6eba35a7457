/** What a server answers to `{system, From, Request}`, in the terms of OTP's `sys`: an Erlang node can ask too. */
import { innerOf } from '../../runtime/process/inner.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import { equalTerms } from '../../runtime/term/equal.ts';
import { explainReason } from '../../runtime/term/explain.ts';
import { NodeLocal } from '../../runtime/term/node-local.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { isTagged, tuple, tuple2 } from '../../runtime/term/tuple.ts';
import { ERROR, NOTSUP, OK } from '../atoms.ts';
import { replyTo } from './call.ts';
import type { From } from './gen-server-types.ts';

const TERMINATE: Atom = nameAtom('terminate');
const GET_STATE: Atom = nameAtom('get_state');
const GET_STATUS: Atom = nameAtom('get_status');
const SUSPEND: Atom = nameAtom('suspend');
const RESUME: Atom = nameAtom('resume');
const DEBUG: Atom = nameAtom('debug');
const TRACE: Atom = nameAtom('trace');
const NO_DEBUG: Atom = nameAtom('no_debug');
const STATUS: Atom = nameAtom('status');
const MODULE: Atom = nameAtom('module');
const RUNNING: Atom = nameAtom('running');
const SUSPENDED: Atom = nameAtom('suspended');
const DATA: Atom = nameAtom('data');
const HEADER: Atom = nameAtom('header');
const UNKNOWN_SYSTEM_MSG: Atom = nameAtom('unknown_system_msg');
/**
 * `{'$replace_state', [Old, New]}`: takes New if the state is still Old. OTP sends a function instead, which cannot
 * come here. The pair is a `NodeLocal`: a server trusts its own state with what it loads, starts or opens.
 */
export const REPLACE_STATE: Atom = nameAtom('$replace_state');
/** `{error, {'$not_sendable', Why}}` in the place of a state that holds a socket, say. */
export const NOT_SENDABLE: Atom = nameAtom('$not_sendable');
export const CHANGED: Atom = nameAtom('changed');

/** What the requests are about. */
export interface SystemTarget {
  readonly self: Self;
  readonly name: string;
  readonly parent: Pid;
  state: unknown;
  isSuspended: boolean;
  isTraced: boolean;
}

/** Gives the reason with which the server is to terminate, if it is. No server ends by being looked at. */
export function answerSystem(server: SystemTarget, from: From, request: unknown): { reason: unknown } | null {
  const end = isTagged(request, TERMINATE, 2) ? { reason: request[1] } : null;
  try {
    replyTo(server.self, from, end === null ? answerOf(server, request) : OK);
  } catch (error) {
    // also a getter that throws
    replyTo(server.self, from, tuple2(ERROR, tuple2(NOT_SENDABLE, explainReason(error).text)));
  }
  return end;
}

function answerOf(server: SystemTarget, request: unknown): unknown {
  if (request === GET_STATE) return server.state;
  if (request === GET_STATUS) return statusTerm(server);
  if (isTagged(request, REPLACE_STATE, 2)) return replaceState(server, request[1]);
  if (request === SUSPEND || request === RESUME) {
    server.isSuspended = request === SUSPEND;
    return OK;
  }
  const traced = isTagged(request, DEBUG, 2) ? readTrace(request[1]) : undefined;
  if (traced === undefined) return tuple2(ERROR, tuple2(UNKNOWN_SYSTEM_MSG, request));
  server.isTraced = traced;
  return OK;
}

function replaceState(server: SystemTarget, sent: unknown): unknown {
  if (!(sent instanceof NodeLocal)) return tuple2(ERROR, NOTSUP);
  const [before, after] = sent.value as readonly unknown[];
  if (!equalTerms(server.state, before)) return tuple2(ERROR, CHANGED);
  server.state = after;
  return tuple2(OK, after);
}

function readTrace(asked: unknown): boolean | undefined {
  if (asked === NO_DEBUG) return false;
  return isTagged(asked, TRACE, 2) && typeof asked[1] === 'boolean' ? asked[1] : undefined;
}

/** `{status, Pid, {module, Class}, [Dictionary, running | suspended, Parent, Debug, Misc]}`. */
function statusTerm({ self, name, parent, state, isSuspended, isTraced }: SystemTarget): unknown {
  const running = isSuspended ? SUSPENDED : RUNNING;
  const details = [
    tuple2('Status', running),
    tuple2('Parent', parent),
    tuple2('Name', innerOf(self).registeredName ?? self.pid),
  ];
  const misc = [tuple2(HEADER, `Status for ${name}`), tuple2(DATA, details), tuple2(DATA, [tuple2('State', state)])];
  const debug = isTraced ? [tuple2(TRACE, true)] : [];
  return tuple(STATUS, self.pid, tuple2(MODULE, nameAtom(name)), [[], running, parent, debug, misc]);
}
