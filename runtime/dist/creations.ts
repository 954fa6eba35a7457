/** The number by which the lives of a node's name are told apart. */
import type { Env } from '../env.ts';
import type { QuorateError } from '../errors.ts';
import { connectionError } from '../transport/transport.ts';
import { ByteFields } from './byte-fields.ts';
import type { Established } from './established.ts';

const OUSTED_MAX = 1000;

/** 0 to 3 mean something to old nodes. */
export function randomCreation(env: Env): number {
  return Math.max(4, new ByteFields(env.randomBytes(4)).u32());
}

/** A node that is started anew takes the connection of its former life. If that takes it back, both are alive. */
export class Twins {
  readonly #ousted: Set<string> = new Set();

  /** `standing` is the connection that this name has so far. */
  onProved(coming: Established, standing: Established | null): QuorateError | null {
    if (standing === null || standing.info.creation === coming.info.creation) return null;
    const node = coming.info.node.name;
    if (this.#ousted.size >= OUSTED_MAX) this.#ousted.clear();
    this.#ousted.add(`${node} ${standing.info.creation}`);
    if (!this.#ousted.has(`${node} ${coming.info.creation}`)) return null;
    const remoteOf = ({ socket }: Established): string => socket.connection?.remote ?? '?';
    return connectionError({ code: 'name_twice', otherRemote: remoteOf(standing) }, remoteOf(coming), node);
  }
}
