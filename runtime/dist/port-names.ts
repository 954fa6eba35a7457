/**
 * Node names that contain the node's port: `quorate-4370@10.0.0.1`, or `quorate-4370-a1b2@10.0.0.1` with an id. Such a
 * node listens on that port, and other nodes find it without EPMD.
 */
import type { NodeDirectory } from './node-directory.ts';
import type { Address } from '../transport/transport.ts';

const PORT_NAME = /^quorate-([1-9]\d{0,4})(?:-\w+)?@(.+)$/;

/** `id` tells apart nodes that use the same address one after the other. */
export function nameOfAddress({ host, port }: Address, id?: string): string {
  return `quorate-${port}${id === undefined ? '' : `-${id}`}@${host}`;
}

/** Returns null for any other name. */
export function addressInName(name: string): Address | null {
  const [, port, host] = PORT_NAME.exec(name) ?? [];
  return host === undefined || Number(port) > 65_535 ? null : { host, port: Number(port) };
}

/** Answers for names that contain a port, and leaves all other names to `directory`. */
export function withPortNames(directory: NodeDirectory): NodeDirectory {
  return {
    ...directory,
    register: async (name, port, hidden) =>
      addressInName(name) === null ? directory.register(name, port, hidden) : { creation: 0, close: () => undefined },
    lookup: async (node) => addressInName(node.name) ?? directory.lookup(node),
  };
}
