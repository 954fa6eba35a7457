/** The atoms that the OTP protocols use. */
import type { Atom } from '../runtime/index.ts';
import { nameAtom } from '../runtime/internal.ts';

export { GEN_CALL, GEN_CAST } from '../runtime/internal.ts';

function word<const N extends string>(name: N): Atom<N> {
  return nameAtom(name);
}

export const ALIAS: Atom = word('alias');
export const SYSTEM: Atom = word('system');
export const DOWN: Atom = word('DOWN');
export const EXIT: Atom = word('EXIT');
export const OK: Atom = word('ok');
export const ERROR: Atom = word('error');
export const NOTSUP: Atom = word('notsup');
export const IGNORE: Atom = word('ignore');
export const TIMEOUT: Atom = word('timeout');
export const NODEDOWN: Atom = word('nodedown');
export const BAD_RETURN_VALUE: Atom = word('bad_return_value');
export const CHILD: Atom = word('child');
export const FAILED_TO_START_CHILD: Atom = word('failed_to_start_child');
export const START_SPEC: Atom = word('start_spec');
export const BAD_START_SPEC: Atom = word('bad_start_spec');
export const SUPERVISOR_DATA: Atom = word('supervisor_data');
export const BAD_RETURN: Atom = word('bad_return');
export const TOO_MANY_RESTARTS: Atom = word('reached_max_restart_intensity');
export const INFINITY: Atom = word('infinity');
export const UNKNOWN_REQUEST: Atom = nameAtom('unknown_request');
