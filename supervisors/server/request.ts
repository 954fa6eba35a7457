/**
 * Asynchronous requests (`sendRequest` and `receiveResponse`), and calls to one name on many nodes. Like a call, each
 * request has its own monitor and alias.
 */
import { otpError } from '../errors.ts';
import {
  requestRefOf,
  copyTerm,
  innerOf,
  isReplyTo,
  keepTraceContext,
  FifoSet,
  nameAtom,
  tuple2,
} from '../../runtime/internal.ts';
import { Exit, isDown, type Atom, type Pid, type Ref, type Self, type Tuple } from '../../runtime/index.ts';
import { GEN_CALL, GEN_CAST } from '../atoms.ts';
import { holdLane, type GlobalName, type ViaName } from '../start/names.ts';
import { abandon, receiveAnswer } from './pending-reply.ts';
import { replyTo, resolveServer, sendRequestTo, serverTerm } from './call.ts';
import type { From, ServerRef } from './gen-server-types.ts';

const ABANDON: Atom = nameAtom('$giveUp');

declare const replyType: unique symbol;

/** Identifies a request from `GenServer.sendRequest`. Only the process that sent it can fetch the response. */
export interface RequestId<Reply = unknown> {
  /** The reference that tags the response. Null if the server's name was not registered. */
  readonly ref: Ref | null;
  /** The pid or name that the request was sent to. */
  readonly server: unknown;
  /** @internal The process that forwards the request once the name is resolved. */
  readonly relay?: Pid;
  readonly [replyType]?: Reply;
}

/**
 * The response to a request. `failed` means that the server exited or was unreachable. Its `server` is the pid of the
 * server, or the name if no pid was known when the request was sent.
 */
export type Response<Reply = unknown> =
  | { readonly kind: 'reply'; readonly reply: Reply }
  | { readonly kind: 'failed'; readonly reason: unknown; readonly server: unknown };

export function sendRequestFrom(self: Self, server: ServerRef, request: unknown): RequestId {
  const target = resolveServer(self, server);
  if (target instanceof Promise) {
    target.catch(() => undefined); // The relay exits with this error.
    const copy = copyTerm(request); // If this throws, the lane is not held yet.
    const onSent = holdLane(self, server as ViaName | GlobalName);
    const relay = self.spawn(keepTraceContext((own) => relayRequest(own, self, target, onSent)));
    return { ref: sendRequestTo(self, relay, GEN_CALL, copy), server: serverTerm(server), relay };
  }
  const ref = target === undefined ? null : sendRequestTo(self, target, GEN_CALL, request);
  return { ref, server: serverTerm(server) };
}

/**
 * Stands in for a server whose name resolves asynchronously, because a request needs a process to monitor immediately.
 * It forwards one call and its reply, or exits with the server's reason. It also exits if the caller exits or abandons
 * the request.
 */
async function relayRequest(
  own: Self,
  caller: Self,
  target: Promise<Pid | undefined>,
  onSent: () => void,
): Promise<void> {
  innerOf(own).duty = innerOf(caller).sender;
  const [, from, request] = (await own.receive()) as readonly [Atom, From, unknown];
  const ref = await target
    .then((pid) => sendRequestTo(own, pid ?? own.exit(Exit.noproc), GEN_CALL, request, false, caller.pid))
    .finally(onSent);
  const isCallerDown = isDown(own.monitor(caller.pid));
  const answer = await own.receive(
    (message) => isReplyTo(ref, message) || isCallerDown(message) || message === ABANDON,
  );
  if (!isReplyTo(ref, answer)) return;
  if (answer.length === 2) replyTo(own, from, answer[1]);
  else own.exit(answer[4]);
}

/** Abandons the request, so that its reply is never delivered. */
function giveUp(self: Self, { ref, relay, server }: RequestId): void {
  if (ref !== null && !abandon(self, ref, server)) self.demonitor(ref, { flush: true });
  if (relay !== undefined) self.send(relay, ABANDON);
}

/**
 * Returns the response if `message` is the response to this request, and undefined otherwise. A server can use it in
 * `handleInfo`.
 *
 * ```ts
 * const response = checkResponse(message, id);
 * ```
 *
 * Source: OTP 25, `gen_server:check_response/2`.
 */
export function checkResponse<Reply>(message: unknown, id: RequestId<Reply>): Response<Reply> | undefined {
  if (id.ref === null || !isReplyTo(id.ref, message)) return undefined;
  if (message.length === 2) return { kind: 'reply', reply: message[1] as Reply };
  return { kind: 'failed', reason: message[4], server: id.relay === undefined ? message[3] : id.server };
}

/** Resolves to undefined on timeout. The request stays outstanding. */
export async function waitResponseIn<Reply>(
  self: Self,
  id: RequestId<Reply>,
  timeoutMs: number,
): Promise<Response<Reply> | undefined> {
  const { ref } = id;
  if (ref === null) return { kind: 'failed', reason: Exit.noproc, server: id.server };
  const isAnswer = (message: unknown): message is Tuple => isReplyTo(ref, message);
  const answer = await receiveAnswer(self, ref, isAnswer, timeoutMs);
  return answer === null ? undefined : checkResponse(answer, id);
}

/** Like `waitResponseIn`, but abandons the request on timeout. */
export async function receiveResponseIn<Reply>(
  self: Self,
  id: RequestId<Reply>,
  timeoutMs: number,
): Promise<Response<Reply> | undefined> {
  const response = await waitResponseIn(self, id, timeoutMs);
  if (response !== undefined || id.ref === null) return response;
  giveUp(self, id);
  return waitResponseIn(self, id, 0);
}

/**
 * A set of labeled requests whose responses can be received in any order.
 *
 * ```ts
 * const requests = new RequestCollection();
 * ```
 *
 * Source: OTP 25, `gen_server:reqids_new/0`.
 */
export class RequestCollection<Label = unknown, Reply = unknown> {
  readonly #requests = new Map<RequestId<Reply>, Label>();
  readonly #byRef = new Map<string, RequestId<Reply>>();
  /** The requests whose server name was not registered. */
  readonly #unsent = new FifoSet<RequestId<Reply>>();

  /** The number of requests in the collection. */
  get size(): number {
    return this.#requests.size;
  }

  /**
   * Adds a request with a label, which `next` returns with the response.
   *
   * Source: OTP 25, `gen_server:reqids_add/3`.
   *
   * @throws `badarg` if the request is already in the collection
   */
  add(id: RequestId<Reply>, label: Label): void {
    if (this.#requests.has(id)) throw otpError('duplicate_request', {});
    this.#requests.set(id, label);
    if (id.ref === null) this.#unsent.add(id);
    else this.#byRef.set(id.ref.key, id);
  }

  /** Returns the requests in the order in which they were added. */
  ids(): RequestId<Reply>[] {
    return [...this.#requests.keys()];
  }

  /**
   * Waits up to `timeoutMs` for the next response to any request, and removes that request unless `keep` is set.
   * Resolves to undefined if the collection is empty or the timeout expires. With `giveUp`, a timeout abandons all
   * requests.
   *
   * This is a receive. A server must await it inside a callback, or it rejects with `receive_pending`. It does not see
   * the response to a request that is also awaited individually.
   *
   * Source: OTP 25, `gen_server:receive_response/3` and `gen_server:wait_response/3`.
   */
  async next(
    self: Self,
    timeoutMs: number,
    options: { readonly keep?: boolean; readonly giveUp?: boolean } = {},
  ): Promise<{ readonly response: Response<Reply>; readonly label: Label } | undefined> {
    const found = await this.#receive(self, timeoutMs);
    if (found === undefined) {
      if (options.giveUp === true) for (const id of this.#requests.keys()) giveUp(self, id);
      return undefined;
    }
    const { id, response } = found;
    const label = this.#requests.get(id) as Label;
    if (options.keep !== true) {
      this.#requests.delete(id);
      if (id.ref === null) this.#unsent.delete(id);
      else this.#byRef.delete(id.ref.key);
    }
    return { response, label };
  }

  async #receive(
    self: Self,
    timeoutMs: number,
  ): Promise<{ id: RequestId<Reply>; response: Response<Reply> } | undefined> {
    const { first } = this.#unsent;
    if (first !== undefined)
      return { id: first, response: { kind: 'failed', reason: Exit.noproc, server: first.server } };
    // Yield to the event loop. Otherwise a polling caller would block the code that adds the next request.
    if (this.size === 0)
      return new Promise((resolve) => innerOf(self).scheduler.env.yieldTurn(() => resolve(undefined)));
    const idOf = (message: unknown): RequestId<Reply> | undefined => this.#byRef.get(requestRefOf(message)?.key ?? '');
    const isAny = (message: unknown): message is Tuple => idOf(message) !== undefined;
    // Use an exclusive receive. A concurrent receive would take the responses that arrive between two waits.
    const answer = await self.receive(isAny, { timeoutMs, otherwise: null });
    const id = idOf(answer);
    return id && { id, response: checkResponse(answer, id) as Response<Reply> };
  }
}

/** The result of `GenServer.multiCall`. */
export interface MultiCallResult<Reply = unknown> {
  /** The name and reply of each node that replied. */
  readonly replies: readonly (readonly [node: string, reply: Reply])[];
  /** The nodes that have no such server, are unreachable, or did not reply in time. */
  readonly bad: readonly string[];
}

/** Calls the named server on all nodes concurrently, with a common timeout. */
export async function multiCallFrom(
  self: Self,
  nodes: readonly Atom[],
  name: Atom,
  request: unknown,
  timeoutMs: number,
): Promise<MultiCallResult> {
  const ids = nodes.map((node) => sendRequestFrom(self, tuple2(name, node), request));
  const responses = await Promise.all(ids.map((id) => receiveResponseIn(self, id, timeoutMs)));
  const replies: [string, unknown][] = [];
  const bad: string[] = [];
  for (const [index, node] of nodes.entries()) {
    const response = responses[index];
    if (response?.kind === 'reply') replies.push([node.name, response.reply]);
    else bad.push(node.name);
  }
  return { replies, bad };
}

/** Casts to the named server on each node. A missing server is not an error. */
export function abcastFrom(self: Self, nodes: readonly Atom[], name: Atom, message: unknown): void {
  for (const node of nodes) self.send(tuple2(name, node), tuple2(GEN_CAST, message));
}
