/** The atoms that the OTP protocols use. */
import type { Atom } from '../runtime/index.ts';
import { nameAtom } from '../runtime/internal.ts';

export { GEN_CALL, GEN_CAST } from '../runtime/internal.ts';

function constantAtom<const N extends string>(name: N): Atom<N> {
  return nameAtom(name);
}

export const ALIAS: Atom = constantAtom('alias');
export const SYSTEM: Atom = constantAtom('system');
export const DOWN: Atom = constantAtom('DOWN');
export const EXIT: Atom = constantAtom('EXIT');
export const OK: Atom = constantAtom('ok');
export const ERROR: Atom = constantAtom('error');
export const NOTSUP: Atom = constantAtom('notsup');
export const IGNORE: Atom = constantAtom('ignore');
export const TIMEOUT: Atom = constantAtom('timeout');
export const NODEDOWN: Atom = constantAtom('nodedown');
export const BAD_RETURN_VALUE: Atom = constantAtom('bad_return_value');
export const CHILD: Atom = constantAtom('child');
export const FAILED_TO_START_CHILD: Atom = constantAtom('failed_to_start_child');
export const START_SPEC: Atom = constantAtom('start_spec');
export const BAD_START_SPEC: Atom = constantAtom('bad_start_spec');
export const SUPERVISOR_DATA: Atom = constantAtom('supervisor_data');
export const BAD_RETURN: Atom = constantAtom('bad_return');
export const TOO_MANY_RESTARTS: Atom = constantAtom('reached_max_restart_intensity');
export const INFINITY: Atom = constantAtom('infinity');
export const UNKNOWN_REQUEST: Atom = nameAtom('unknown_request');
