/**
 * Parses node names. A name has the form `name@host`, with exactly one `@` and at most 255 printable ASCII characters.
 * OTP allows Latin-1 in names, but answers `nok` to a handshake with a name that is not ASCII.
 */
import { runtimeError } from '../errors.ts';

export interface NodeNameParts {
  /** The part before `@`, under which the node is registered with EPMD. */
  readonly short: string;
  readonly host: string;
}

const NAME = /^([!-?A-~]+)@([!-?A-~]+)$/;

/** Returns null if the name is invalid. */
export function parseNodeName(name: string): NodeNameParts | null {
  const parts = name.length <= 255 ? NAME.exec(name) : null;
  return parts === null ? null : { short: parts[1] as string, host: parts[2] as string };
}

/** @throws `badarg` if the name is invalid. */
export function assertNodeName(name: string): NodeNameParts {
  const parts = parseNodeName(name);
  if (parts?.host.startsWith('[') === true) throw runtimeError('node_name_with_brackets', { name });
  if (/^[^:]*:\d*$/.test(parts?.host ?? '')) throw runtimeError('node_name_with_port', { name });
  if (parts !== null) return parts;
  throw runtimeError('invalid_node_name', { name });
}

export function hostOf(name: string): string {
  return name.slice(name.indexOf('@') + 1);
}
