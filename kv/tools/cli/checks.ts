/** Validators for option values. Each returns a description of the problem, or undefined for a valid value. */
import { peerName } from '../../membership/peer-names.ts';
import { readPeers } from '../../node/modes/peers.ts';
import { peersOf } from '../../node/settings.ts';

const NODE_NAME = /^[\w.-]+@(?:[\w.-]+|[\da-f]*:[\da-f]*:[\da-f:.]*)$/i;

/** The address of the dashboard. */
export interface Serve {
  readonly host?: string;
  readonly port: number;
}

/** Parses `PORT` or `HOST:PORT`, with an IPv6 address in brackets. Returns null for anything else. */
export function readServe(value: string): Serve | null {
  const [, bracketed, plain, port] = /^(?:(?:\[([\da-f:]+)\]|([\w.-]+)):)?(\d{1,5})$/i.exec(value) ?? [];
  if (port === undefined || Number(port) > 65_535) return null;
  const host = bracketed ?? plain;
  return { port: Number(port), ...(host === undefined ? {} : { host }) };
}

/** Returns a validator for integers in an inclusive range. */
export function whole(least: number, most: number): (value: string) => string | undefined {
  return (value) => {
    const fits = /^\d{1,9}$/.test(value) && Number(value) >= least && Number(value) <= most;
    return fits ? undefined : `must be an integer from ${least} to ${most}`;
  };
}

export const filled = (value: string): string | undefined => (value === '' ? 'must be a path' : undefined);

export const nodeName = (value: string): string | undefined =>
  NODE_NAME.test(value) ? undefined : 'must be a node name like n1@127.0.0.1';

export const nodeOrAddress = (value: string): string | undefined =>
  peerName(value) === null ? 'must be a node name like n1@127.0.0.1, or HOST:PORT' : undefined;

export function peerList(value: string): string | undefined {
  try {
    return void readPeers({ peers: peersOf(value) });
  } catch {
    return 'must be addresses or node names separated by commas, dns:NAME[:PORT] or srv:NAME';
  }
}

export const nodeNames = (value: string): string | undefined => value.split(',').map(nodeName).find(Boolean);
