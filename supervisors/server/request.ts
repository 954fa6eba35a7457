/**
 * Calls whose reply is fetched later: `sendRequest` now, `receiveResponse` when it suits, several outstanding at once;
 * and calls of one name on many nodes. Each request has its own monitor and alias, as a call has.
 */
import { otpError } from '../errors.ts';
import {
  answeredBy,
  copyTerm,
  innerOf,
  isAnswerTo,
  keepFollowed,
  Line,
  nameAtom,
  tuple2,
} from '../../runtime/internal.ts';
import { Exit, isDown, type Atom, type Pid, type Ref, type Self, type Tuple } from '../../runtime/index.ts';
import { GEN_CALL, GEN_CAST } from '../atoms.ts';
import { holdLane, type GlobalName, type ViaName } from '../start/names.ts';
import { abandon, receiveAnswer } from './answer.ts';
import { replyTo, resolveServer, sendRequestTo, serverTerm } from './call.ts';
import type { From, ServerRef } from './gen-server-types.ts';

const GIVE_UP: Atom = nameAtom('$giveUp');

declare const replyType: unique symbol;

/** A request that is under way. Only the process that sent it can fetch its response. */
export interface RequestId<Reply = unknown> {
  /** Null when there was nobody to send it to. */
  readonly ref: Ref | null;
  /** The server as it was named. */
  readonly server: unknown;
  /** @internal a process of ours that stands for the server */
  readonly relay?: Pid;
  readonly [replyType]?: Reply;
}

/** `failed`: the server ended or could not be reached; `server` is its pid, or its name if nobody had it. */
export type Response<Reply = unknown> =
  | { readonly kind: 'reply'; readonly reply: Reply }
  | { readonly kind: 'failed'; readonly reason: unknown; readonly server: unknown };

export function sendRequestFrom(self: Self, server: ServerRef, request: unknown): RequestId {
  const target = resolveServer(self, server);
  if (target instanceof Promise) {
    target.catch(() => undefined); // the relay ends with that
    const copy = copyTerm(request); // throws before anything is held
    const onSent = holdLane(self, server as ViaName | GlobalName);
    const relay = self.spawn(keepFollowed((own) => relayRequest(own, self, target, onSent)));
    return { ref: sendRequestTo(self, relay, GEN_CALL, copy), server: serverTerm(server), relay };
  }
  const ref = target === undefined ? null : sendRequestTo(self, target, GEN_CALL, request);
  return { ref, server: serverTerm(server) };
}

/**
 * Stands for a server whose registry does not answer at once, since a request has its monitor from the beginning:
 * passes one call on, and its answer back, or ends with the server's reason; or when nobody waits for that any more.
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
  const isLeft = isDown(own.monitor(caller.pid));
  const answer = await own.receive((message) => isAnswerTo(ref, message) || isLeft(message) || message === GIVE_UP);
  if (!isAnswerTo(ref, answer)) return;
  if (answer.length === 2) replyTo(own, from, answer[1]);
  else own.exit(answer[4]);
}

/** Its reply never shows. */
function giveUp(self: Self, { ref, relay, server }: RequestId): void {
  if (ref !== null && !abandon(self, ref, server)) self.demonitor(ref, { flush: true });
  if (relay !== undefined) self.send(relay, GIVE_UP);
}

/**
 * The response that `message` is to that request, or undefined.
 *
 * ```ts
 * const response = checkResponse(message, id);
 * ```
 */
export function checkResponse<Reply>(message: unknown, id: RequestId<Reply>): Response<Reply> | undefined {
  if (id.ref === null || !isAnswerTo(id.ref, message)) return undefined;
  if (message.length === 2) return { kind: 'reply', reply: message[1] as Reply };
  return { kind: 'failed', reason: message[4], server: id.relay === undefined ? message[3] : id.server };
}

/** Waits for the response; undefined when the time is up, and the request goes on. */
export async function waitResponseIn<Reply>(
  self: Self,
  id: RequestId<Reply>,
  timeoutMs: number,
): Promise<Response<Reply> | undefined> {
  const { ref } = id;
  if (ref === null) return { kind: 'failed', reason: Exit.noproc, server: id.server };
  const isAnswer = (message: unknown): message is Tuple => isAnswerTo(ref, message);
  const answer = await receiveAnswer(self, ref, isAnswer, timeoutMs);
  return answer === null ? undefined : checkResponse(answer, id);
}

/** As `waitResponseIn`, but when the time is up the request is given up: its reply never shows. */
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
 * Requests under labels of the program's own, answered in any order.
 *
 * ```ts
 * const requests = new RequestCollection();
 * ```
 */
export class RequestCollection<Label = unknown, Reply = unknown> {
  readonly #requests = new Map<RequestId<Reply>, Label>();
  readonly #byRef = new Map<string, RequestId<Reply>>();
  /** Those for which there was no server. */
  readonly #unsent = new Line<RequestId<Reply>>();

  get size(): number {
    return this.#requests.size;
  }

  add(id: RequestId<Reply>, label: Label): void {
    if (this.#requests.has(id)) throw otpError('duplicate_request', {});
    this.#requests.set(id, label);
    if (id.ref === null) this.#unsent.add(id);
    else this.#byRef.set(id.ref.key, id);
  }

  ids(): RequestId<Reply>[] {
    return [...this.#requests.keys()];
  }

  /**
   * The next response to any of the requests, which leaves the collection unless `keep`; undefined when the time is up
   * (`giveUp`: then all are given up), and at once when it is empty. It is a receive: a server awaits it in the
   * callback, or gets `receive_pending`; and it hears nothing of a request that is also waited for by itself.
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
    // not in this turn: who polls it would hold up the thread, and with that whoever is to add the next request
    if (this.size === 0)
      return new Promise((resolve) => innerOf(self).scheduler.env.yieldTurn(() => resolve(undefined)));
    const idOf = (message: unknown): RequestId<Reply> | undefined => this.#byRef.get(answeredBy(message)?.key ?? '');
    const isAny = (message: unknown): message is Tuple => idOf(message) !== undefined;
    // not beside another receive, which would take what comes between two of these
    const answer = await self.receive(isAny, { timeoutMs, otherwise: null });
    const id = idOf(answer);
    return id && { id, response: checkResponse(answer, id) as Response<Reply> };
  }
}

export interface MultiCallResult<Reply = unknown> {
  readonly replies: readonly (readonly [node: string, reply: Reply])[];
  /** Nodes without that server, that are lost, or that did not answer in time. */
  readonly bad: readonly string[];
}

/** Calls the server of that name on each node. All are asked at once and share the time. */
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

/** Casts to the server of that name on each node. Never fails for want of one. */
export function abcastFrom(self: Self, nodes: readonly Atom[], name: Atom, message: unknown): void {
  for (const node of nodes) self.send(tuple2(name, node), tuple2(GEN_CAST, message));
}
