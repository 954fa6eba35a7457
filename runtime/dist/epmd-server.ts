/**
 * An embedded EPMD, for machines without Erlang. It serves both Erlang nodes and quorate nodes.
 *
 * Only local clients can register, and a name lasts as long as the connection that registered it. Creations count up
 * from a random number, so a replacement server does not repeat those of its predecessor.
 *
 * The table holds `NAMES_MAX` names and never evicts one. An OS user is refused once it holds as many names as there
 * are free slots, so a user that floods the table locks out only itself.
 */
import { ByteFields } from './byte-fields.ts';
import { listenForRequests, type EpmdReply } from './epmd-listener.ts';
import { encodeNamesAnswer, encodePortAnswer, encodeRegisterAnswer, isEpmdName } from './epmd-messages.ts';
import type { EpmdName, EpmdRegistration, EpmdRequest } from './epmd-messages.ts';
import type { Address, Connection, Transport } from '../transport/transport.ts';
import type { Env } from '../env.ts';

const NAMES_MAX = 1_000;
/**
 * Below this many names, the client's OS user is not looked up. Any local user can slow that lookup by opening sockets.
 */
const NAMES_UNCOUNTED = 100;

export interface EpmdServer {
  readonly port: number;
  readonly names: readonly EpmdName[];
  /** Stops the server and drops all registrations. */
  close(): Promise<void>;
}

interface Held {
  readonly registration: EpmdRegistration;
  readonly user: number | null;
}

interface ServerState {
  readonly names: Map<string, Held>;
  /** The cached reply to a `names` request. Null after the names have changed. */
  list: Uint8Array | null;
  creation: number;
  port: number;
}

/** @throws `port_in_use` and the other codes of `Transport.listen` */
export async function startEpmdServer(transport: Transport, env: Env, address: Address): Promise<EpmdServer> {
  const creation = new ByteFields(env.randomBytes(4)).u32();
  const state: ServerState = { names: new Map(), list: null, creation, port: address.port };
  const listener = await listenForRequests(transport, env, address, (request, connection) =>
    answer(state, request, connection),
  );
  state.port = listener.port;
  return {
    port: listener.port,
    get names() {
      return listNames(state);
    },
    close: () => listener.close(),
  };
}

function answer(state: ServerState, request: EpmdRequest, connection: Connection): EpmdReply | Promise<EpmdReply> {
  switch (request.kind) {
    case 'register':
      return register(state, request.registration, connection);
    case 'port':
      return { bytes: encodePortAnswer(state.names.get(request.name)?.registration ?? null) };
    case 'names':
      return { bytes: (state.list ??= encodeNamesAnswer(state.port, listNames(state))) };
  }
}

async function register(
  state: ServerState,
  registration: EpmdRegistration,
  connection: Connection,
): Promise<EpmdReply> {
  const { names } = state;
  const { name, versionHighest } = registration;
  const refused = { bytes: encodeRegisterAnswer(versionHighest, null) };
  if (connection.isLocal !== true || !isEpmdName(name)) return refused;
  const user = names.size < NAMES_UNCOUNTED ? null : ((await connection.user?.()) ?? null);
  const own = [...names.values()].filter((held) => held.user === user).length;
  if (names.has(name) || own >= NAMES_MAX - names.size) return refused;
  names.set(name, { registration, user });
  state.list = null;
  return {
    bytes: encodeRegisterAnswer(versionHighest, nextCreation(state)),
    onEnd() {
      names.delete(name);
      state.list = null;
    },
  };
}

function listNames({ names }: ServerState): EpmdName[] {
  return [...names.values()].map(({ registration: { name, port } }) => ({ name, port }));
}

/** Creations 0 to 3 are skipped because old Erlang nodes used them. */
function nextCreation(state: ServerState): number {
  state.creation = (state.creation + 1) >>> 0;
  if (state.creation < 4) state.creation = 4;
  return state.creation;
}
