/**
 * Node names that contain the node's port: `quorate-4370@10.0.0.1`, or `quorate-4370-a1b2@10.0.0.1` with an id. Such a
 * node listens on that port, and other nodes find it without EPMD.
 */
import { createHash } from 'node:crypto';
import { readFileSync, readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { UNKNOWN_NODE, type NodeDirectory } from './node-directory.ts';
import type { Address } from '../transport/transport.ts';

const PORT_NAME = /^quorate-([1-9]\d{0,4})(?:-\w+)?@(.+)$/;

/** An id may begin with the `machineTag` of a node that listens only on loopback. */
const MACHINE_IN_NAME = /^quorate-\d+-([\da-f]{8})_\w+@/;

let ownTag: string | undefined;

/**
 * Returns the node name that encodes an address. `id` distinguishes nodes that use the same address one after the
 * other.
 */
export function nameOfAddress({ host, port }: Address, id?: string): string {
  return `quorate-${port}${id === undefined ? '' : `-${id}`}@${host}`;
}

/**
 * Whether the name has an id. Such a node lives only as long as one OS process, and reads its cookie from shared
 * storage.
 */
export function isTransientName(name: string): boolean {
  return /^quorate-\d+-\w+@/.test(name);
}

/** Returns the address in a node name, or null if the name contains no port. */
export function addressInName(name: string): Address | null {
  const [, port, host] = PORT_NAME.exec(name) ?? [];
  return host === undefined || Number(port) > 65_535 ? null : { host, port: Number(port) };
}

/**
 * Identifies this loopback interface. OS processes with different tags cannot reach each other over loopback. Clones of
 * a machine may have the same tag.
 */
export function machineTag(): string {
  return (ownTag ??= createHash('sha256').update(describeLoopback()).digest('hex').slice(0, 8));
}

function describeLoopback(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8') + readlinkSync('/proc/self/ns/net');
  } catch {
    return hostname();
  }
}

/** Whether the node listens only on the loopback interface of another machine, so that this node cannot dial it. */
export function isOnOtherMachine(name: string): boolean {
  const tag = MACHINE_IN_NAME.exec(name)?.[1];
  return tag !== undefined && tag !== machineTag();
}

/** Answers for names that contain a port, and leaves all other names to `directory`. */
export function withPortNames(directory: NodeDirectory): NodeDirectory {
  return {
    ...directory,
    register: async (name, port, hidden) =>
      addressInName(name) === null ? directory.register(name, port, hidden) : { creation: 0, close: () => undefined },
    lookup: async (node) =>
      isOnOtherMachine(node.name) ? UNKNOWN_NODE : (addressInName(node.name) ?? directory.lookup(node)),
  };
}

/** Whether the name was generated for a node on loopback. Such a name has a random part, so no other node has it. */
export function hasMachineTag(name: string): boolean {
  return MACHINE_IN_NAME.test(name);
}
