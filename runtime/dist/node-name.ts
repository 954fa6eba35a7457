/**
 * Node names: `name@host`, printable ASCII, exactly one `@`, both parts there, at most 255 bytes. OTP takes Latin-1,
 * but answers `nok` to what is not ASCII, so nothing else is a name here.
 */
import { runtimeError } from '../errors.ts';

export interface NodeNameParts {
  /** What EPMD knows the node by. */
  readonly short: string;
  readonly host: string;
}

const NAME = /^([!-?A-~]+)@([!-?A-~]+)$/;

/** The two parts, or null when it is not a node name. */
export function parseNodeName(name: string): NodeNameParts | null {
  const parts = name.length <= 255 ? NAME.exec(name) : null;
  return parts === null ? null : { short: parts[1] as string, host: parts[2] as string };
}

/** @throws `badarg` when it is not a node name. */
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
