/** What values of options have to be: each check says what is wrong with one. */
import { peerName } from '../../membership/peer-names.ts';
import { readPeers } from '../../node/modes/peers.ts';
import { peersOf } from '../../node/settings.ts';

const NODE_NAME = /^[\w.-]+@(?:[\w.-]+|[\da-f]*:[\da-f]*:[\da-f:.]*)$/i;

/** Where a page is served. */
export interface Serve {
  readonly host?: string;
  readonly port: number;
}

/** Null: it is neither. Addresses of IPv6 are in brackets. */
export function readServe(value: string): Serve | null {
  const [, bracketed, plain, port] = /^(?:(?:\[([\da-f:]+)\]|([\w.-]+)):)?(\d{1,5})$/i.exec(value) ?? [];
  if (port === undefined || Number(port) > 65_535) return null;
  const host = bracketed ?? plain;
  return { port: Number(port), ...(host === undefined ? {} : { host }) };
}

/** A check for whole numbers within bounds. */
export function whole(least: number, most: number): (value: string) => string | undefined {
  return (value) => {
    const fits = /^\d{1,9}$/.test(value) && Number(value) >= least && Number(value) <= most;
    return fits ? undefined : `must be a whole number from ${least} to ${most}`;
  };
}

export const filled = (value: string): string | undefined => (value === '' ? 'needs a path' : undefined);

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
