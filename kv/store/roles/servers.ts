/**
 * Serves acceptors over TCP, so that Paxos can run between OS processes. The requests of `roles.ts` are sent as
 * length-prefixed terms. A server that does not answer counts as down.
 */
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { decodeTerm, encodeTerm, FrameParser } from '../../../runtime/internal.ts';
import { VALUE_BYTES_MAX } from '../../key.ts';
import type { Accepted, Ballot, Nack, Promised } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import { accept, phase2Result, phase1Result, prepare, groupSizeOf, startAcceptors } from './roles.ts';
import type { Acceptor, Chosen } from './roles.ts';

const FRAMING = { lengthBytes: 4, frameBytesMax: 2 * VALUE_BYTES_MAX } as const;
const REPLY_TIMEOUT_MS = 2000;

/** An acceptor that listens on a TCP port. */
export interface ServedAcceptor {
  readonly host: string;
  readonly port: number;
  /** The acceptor that the server exposes. Pass it to `PaxosRoles.statusOf` to inspect its state. */
  readonly acceptor: Acceptor;
  /** Stops the server and closes its connections. Resolves when the port is free. */
  close(): Promise<void>;
}

/** The address of an acceptor that `serveAcceptors` has started. */
export interface AcceptorAddress {
  /** The TCP port of the acceptor. */
  readonly port: number;
  /** Default: `127.0.0.1`. */
  readonly host?: string;
}

interface RoleRequest {
  readonly what: 'prepare' | 'accept';
  readonly key: unknown;
  readonly ballot: Ballot;
  readonly value: unknown;
}

interface RoleReply {
  readonly groupSize: number;
  readonly reply: Promised | Accepted | Nack;
}

/**
 * Creates a group of `count` acceptors and serves each on its own loopback port. `ports` defaults to free ports.
 *
 * ```ts
 * const servers = await PaxosRoles.serveAcceptors(3);
 * await PaxosRoles.runPaxosOn(servers, 'key', PaxosRoles.ballotOf(1, 1), 'x'); // { value: 'x', ballot }
 * ```
 *
 * Use this only for learning and tests. There is no authentication, so any user of the machine can vote and store
 * unlimited data.
 *
 * If a port cannot be opened, all servers are closed and the call rejects with Node's error, such as `EADDRINUSE`.
 */
export async function serveAcceptors(count: number, ports: readonly number[] = []): Promise<ServedAcceptor[]> {
  const acceptors = startAcceptors(count);
  const serving = await Promise.allSettled(acceptors.map((acceptor, i) => serve(acceptor, ports[i] ?? 0)));
  const served = serving.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  const failed = serving.find((one) => one.status === 'rejected');
  if (failed === undefined) return served;
  await Promise.all(served.map((one) => one.close()));
  throw failed.reason;
}

function serve(acceptor: Acceptor, port: number): Promise<ServedAcceptor> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket)).on('error', () => undefined);
    const answer = (frame: Uint8Array): void => {
      if (socket.writableLength > FRAMING.frameBytesMax) throw new RangeError('the client is not reading its replies');
      const { what, key, ballot, value } = decodeTerm(frame) as RoleRequest;
      const reply = what === 'prepare' ? prepare(acceptor, key, ballot) : accept(acceptor, key, ballot, value);
      socket.write(framed({ groupSize: groupSizeOf([acceptor]), reply }));
    };
    readFrames(socket, answer);
  });
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => {
      const close = (): Promise<void> =>
        new Promise((done) => {
          server.close(() => done());
          for (const socket of sockets) socket.destroy();
        });
      resolve({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, acceptor, close });
    });
  });
}

/**
 * Like `runPaxos`, for acceptors that are served over TCP. Resolves to the chosen value and its ballot, or to null if
 * fewer than a quorum answer. An acceptor that is silent for 2 s counts as down.
 *
 * ```ts
 * const chosen = await PaxosRoles.runPaxosOn(await PaxosRoles.serveAcceptors(3), 'x', ballot, 'apple');
 * ```
 */
export async function runPaxosOn(
  servers: readonly AcceptorAddress[],
  key: unknown,
  ballot: Ballot,
  value: unknown,
): Promise<Chosen | null> {
  for (let own = ballot; ;) {
    const promised = await requestAll<Promised>(servers, { what: 'prepare', key, ballot: own, value: null });
    if (promised === null) return null;
    const first = phase1Result(promised.replies, promised.groupSize);
    const chosen = first.ok && first.found !== null ? first.found.value : value;
    if (first.ok && chosen === null) return { value: null, ballot: own };
    const accepted = first.ok
      ? await requestAll<Accepted>(servers, { what: 'accept', key, ballot: own, value: chosen })
      : null;
    if (first.ok && accepted === null) return null;
    const second = accepted === null ? first : phase2Result(accepted.replies, accepted.groupSize);
    if (second.ok) return { value: chosen, ballot: own };
    own = { ...own, round: second.highest.round + 1 };
  }
}

/** Sends a request to all servers. Resolves to their replies, or to null if fewer than a quorum answer. */
async function requestAll<T extends Promised | Accepted>(
  servers: readonly AcceptorAddress[],
  request: RoleRequest,
): Promise<{ readonly groupSize: number; readonly replies: readonly (T | Nack)[] } | null> {
  const answers = (await Promise.all(servers.map((server) => requestOne(server, request)))).filter(
    (one) => one !== null,
  );
  const groupSize = answers[0]?.groupSize ?? Infinity;
  return answers.length < quorumSize(groupSize)
    ? null
    : { groupSize, replies: answers.map(({ reply }) => reply as T | Nack) };
}

/** Resolves to null if the server does not answer. */
function requestOne({ host = '127.0.0.1', port }: AcceptorAddress, request: RoleRequest): Promise<RoleReply | null> {
  return new Promise((resolve) => {
    const socket = connect(port, host);
    const end = (answer: RoleReply | null): void => {
      socket.destroy();
      resolve(answer);
    };
    socket.setTimeout(REPLY_TIMEOUT_MS, () => end(null));
    socket.on('error', () => end(null)).on('close', () => end(null));
    readFrames(socket, (frame) => end(decodeTerm(frame) as RoleReply));
    socket.write(framed(request));
  });
}

/** Passes each frame to `take`. A malformed frame, or an error in `take`, closes the connection. */
function readFrames(socket: Socket, take: (frame: Uint8Array) => void): void {
  const parser = new FrameParser(FRAMING);
  socket.on('data', (chunk) => {
    try {
      parser.push(chunk);
      for (let frame = parser.next(); frame !== null; frame = parser.next()) take(frame);
    } catch {
      socket.destroy();
    }
  });
}

function framed(term: RoleRequest | RoleReply): Uint8Array {
  const bytes = encodeTerm(term);
  const head = Buffer.alloc(4);
  head.writeUInt32BE(bytes.length);
  return Buffer.concat([head, bytes]);
}
