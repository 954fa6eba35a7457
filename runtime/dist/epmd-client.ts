/**
 * A client for EPMD, the Erlang Port Mapper Daemon, which maps the node names of a host to ports. Each request uses its
 * own connection and times out after `EPMD_TIMEOUT_MS`. A registration keeps its connection open.
 */
import { runtimeError, type QuorateError } from '../errors.ts';
import {
  encodeEpmdRequest,
  ourRegistration,
  parseNamesAnswer,
  parsePortAnswer,
  parseRegisterAnswer,
} from './epmd-messages.ts';
import type { EpmdName, EpmdRegistration, EpmdRequest } from './epmd-messages.ts';
import { joinBytes } from './byte-fields.ts';
import type { Address, Connection, Transport } from '../transport/transport.ts';
import { setResponseTimeout, type Env } from '../env.ts';

export const EPMD_TIMEOUT_MS = 3_000;
/** The connection is closed if a reply exceeds this size. */
const ANSWER_BYTES_MAX = 4 * 1024 * 1024;

export interface EpmdClientOptions {
  readonly transport: Transport;
  readonly env: Env;
  /** The address of the EPMD. */
  readonly address: Address;
}

/** A registration, which lasts as long as its connection. */
export interface EpmdRegistered {
  readonly kind: 'registered';
  readonly creation: number;
  /** Called once if the connection to EPMD is lost. It is not called after `close`. */
  onLost: () => void;
  close(): void;
}

export type EpmdRegisterResult =
  EpmdRegistered | { readonly kind: 'taken' } | { readonly kind: 'unreachable'; readonly reason: string };

/** Registers a name. Failures are returned rather than thrown, so that the caller can decide whether to retry. */
export function askRegister(
  ask: EpmdClientOptions,
  name: string,
  port: number,
  hidden: boolean,
): Promise<EpmdRegisterResult> {
  const { promise, resolve } = defer<EpmdRegisterResult>();
  let answer: Uint8Array = new Uint8Array(0);
  let registered: EpmdRegistered | null = null;
  const unreachable = (reason: string): void => {
    timer.cancel();
    if (registered === null) resolve({ kind: 'unreachable', reason });
    else registered.onLost();
  };
  const connection: Connection = ask.transport.dial(ask.address, {
    onOpen: () => {
      const registration = ourRegistration(name, port, hidden);
      connection.write(encodeEpmdRequest({ kind: 'register', registration }));
    },
    onBytes: (bytes) => {
      if (registered !== null) return;
      answer = joinBytes(answer, bytes);
      const parsed = parseRegisterAnswer(answer);
      if (parsed.kind === 'incomplete') return;
      timer.cancel();
      if (parsed.kind === 'registered') {
        registered = holdRegistration(connection, parsed.creation);
        return resolve(registered);
      }
      connection.destroy();
      resolve(parsed.kind === 'taken' ? parsed : { kind: 'unreachable', reason: 'bad_answer' });
    },
    onDrain: () => undefined,
    onClose: unreachable,
  });
  const timer = setResponseTimeout(ask.env, EPMD_TIMEOUT_MS, () => {
    connection.destroy();
    unreachable('timeout');
  });
  return promise;
}

/** Looks up a name. Resolves to null if it is not registered. @throws `epmd_unreachable` */
export async function askPort(ask: EpmdClientOptions, name: string): Promise<EpmdRegistration | null> {
  const parsed = parsePortAnswer(await askOnce(ask, { kind: 'port', name }));
  if (parsed === undefined) throw unreachableError(ask.address, 'bad_answer');
  return parsed;
}

/** Lists all registered names. @throws `epmd_unreachable` */
export async function askNames(ask: EpmdClientOptions): Promise<readonly EpmdName[]> {
  return parseNamesAnswer(await askOnce(ask, { kind: 'names' }));
}

/** Whether the failure means that something listens on the port but does not reply properly. */
export function isUnresponsive(reason: string): boolean {
  return ['timeout', 'reset', 'closed', 'bad_answer'].includes(reason);
}

export function unreachableError({ host, port }: Address, reason: string): QuorateError {
  return runtimeError(isUnresponsive(reason) ? 'epmd_unresponsive' : 'epmd_not_running', { host, port, reason });
}

/** Sends a request and returns all bytes received until EPMD closes the connection. @throws `epmd_unreachable` */
export function askOnce(ask: EpmdClientOptions, request: EpmdRequest): Promise<Uint8Array> {
  const { promise, resolve, reject } = defer<Uint8Array>();
  const parts: Uint8Array[] = [];
  let size = 0;
  const fail = (reason: string): void => {
    timer.cancel();
    reject(unreachableError(ask.address, reason));
  };
  const connection: Connection = ask.transport.dial(ask.address, {
    onOpen: () => void connection.write(encodeEpmdRequest(request)),
    onBytes: (bytes) => {
      size += bytes.length;
      if (size <= ANSWER_BYTES_MAX) parts.push(bytes);
      else connection.destroy();
    },
    onDrain: () => undefined,
    onClose: (reason) => {
      if (reason !== 'closed') return fail(reason);
      timer.cancel();
      resolve(Buffer.concat(parts));
    },
  });
  const timer = setResponseTimeout(ask.env, EPMD_TIMEOUT_MS, () => {
    fail('timeout');
    connection.destroy();
  });
  return promise;
}

function holdRegistration(connection: Connection, creation: number): EpmdRegistered {
  const registered: EpmdRegistered = {
    kind: 'registered',
    creation,
    onLost: () => undefined,
    close: () => {
      registered.onLost = () => undefined;
      connection.destroy();
    },
  };
  return registered;
}

interface Deferred<T> {
  readonly promise: Promise<T>;
  readonly resolve: (value: T) => void;
  readonly reject: (error: Error) => void;
}

function defer<T>(): Deferred<T> {
  let settle: Omit<Deferred<T>, 'promise'> | undefined;
  const promise = new Promise<T>((resolve, reject) => (settle = { resolve, reject }));
  return { promise, ...(settle as Omit<Deferred<T>, 'promise'>) };
}
