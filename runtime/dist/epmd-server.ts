/**
 * An EPMD in this program, for machines without Erlang. It speaks to real Erlang nodes as well as to ours.
 *
 * Names live as long as the connection that registered them, and only programs of this machine can register. Creations
 * count up from a random start, so a server that takes over from one that died does not give the same ones again.
 *
 * There is room for `NAMES_MAX` names. Nobody loses his to make room: instead a user of the machine gets no more than
 * are left for others, so that whoever fills the table keeps out nobody but himself.
 */
import { ByteFields } from './byte-fields.ts';
import { listenForRequests, type EpmdReply } from './epmd-listener.ts';
import { encodeNamesAnswer, encodePortAnswer, encodeRegisterAnswer, isEpmdName } from './epmd-messages.ts';
import type { EpmdName, EpmdRegistration, EpmdRequest } from './epmd-messages.ts';
import type { Address, Connection, Transport } from '../transport/transport.ts';
import type { Env } from '../env.ts';

const NAMES_MAX = 1_000;
/** The first so many names skip the look-up of their user, which anybody can make slow by opening sockets. */
const NAMES_UNCOUNTED = 100;

export interface EpmdServer {
  readonly port: number;
  readonly names: readonly EpmdName[];
  /** Ends the server and every registration. */
  close(): Promise<void>;
}

interface Held {
  readonly registration: EpmdRegistration;
  readonly user: number | null;
}

interface ServerState {
  readonly names: Map<string, Held>;
  /** The answer that lists them, while they stay the same. */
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

/** 0 to 3 are never given: old nodes used them. */
function nextCreation(state: ServerState): number {
  state.creation = (state.creation + 1) >>> 0;
  if (state.creation < 4) state.creation = 4;
  return state.creation;
}
