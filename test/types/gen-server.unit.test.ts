/** Type tests for the calls, casts and starts of a server. The compiler checks them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalNode, type Pid } from '../../runtime/index.ts';
import { GenServer, Next, Supervisor } from '../../supervisors/index.ts';
import type { Call, CallResult, CastResult, From, InitResult, RequestOf, ServerPid } from '../../supervisors/index.ts';

type StoreCall =
  | Call<{ readonly kind: 'get'; readonly key: string }, number | undefined>
  | Call<{ readonly kind: 'keys' }, readonly string[]>;
type StoreRequest = StoreCall['request'];

class Store extends GenServer<
  Map<string, number>,
  StoreCall,
  { readonly set: string },
  'tick',
  { readonly size: number }
> {
  override init(_args: { readonly size: number }): InitResult<Map<string, number>> {
    return Next.ok(new Map());
  }
  override handleCall(
    request: StoreRequest,
    _from: From,
    state: Map<string, number>,
  ): CallResult<Map<string, number>, StoreCall['reply']> {
    return request.kind === 'get' ? Next.reply(state.get(request.key), state) : Next.reply([...state.keys()], state);
  }
  override handleCast(_message: { readonly set: string }, state: Map<string, number>): CastResult<Map<string, number>> {
    return Next.noreply(state);
  }
}

type MixedCall =
  | Call<'count' | 'size', number>
  | Call<'isEmpty', boolean>
  | Call<{ readonly kind: 'label' }, string>
  | Call<{ readonly kind: 'list'; readonly length: number }, number[]>;

class Mixed extends GenServer<number, MixedCall> {
  override init() {
    return Next.ok(0);
  }
  override async handleCall(request: RequestOf<MixedCall>, _from: From, count: number) {
    if (request === 'count' || request === 'size') return this.replyTo(request, count, count + 1);
    if (request === 'isEmpty') return this.replyTo(request, count === 0, count);
    if (request.kind === 'label') return this.replyTo(request, 'mixed', count);
    return this.replyTo(request, [request.length], count, { timeoutMs: Infinity });
  }
}

class WrongReplies extends GenServer<number, MixedCall> {
  override handleCall(
    request: RequestOf<MixedCall>,
    _from: From,
    count: number,
  ): CallResult<number, MixedCall['reply']> {
    // @ts-expect-error the request has not been narrowed
    if (count === 0) return this.replyTo(request, count, count);
    // @ts-expect-error a string is the reply to another request
    if (request === 'count') return this.replyTo(request, 'mixed', count);
    // @ts-expect-error a number is the reply to only one of the two requests
    if (request === 'size' || request === 'isEmpty') return this.replyTo(request, count, count);
    // @ts-expect-error a number is the reply to another request
    if (request.kind === 'label') return this.replyTo(request, count, count);
    // @ts-expect-error the state is a number
    return this.replyTo(request, [1], 'state');
  }
}

/** With a single reply type, `Next.reply` is checked too. */
class WrongSingleReply extends GenServer<number, Call<'add', number>> {
  // @ts-expect-error the reply is a number
  override handleCall(_request: 'add', _from: From, count: number) {
    return Next.reply('one', count);
  }
}

type Equal<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
function assertType<_T extends true>(): void {
  return undefined;
}

export async function neverRun(store: ServerPid<Store>, plain: Pid): Promise<void> {
  const value = await GenServer.call(store, { kind: 'get', key: 'a' });
  assertType<Equal<typeof value, number | undefined>>();
  const keys = await Store.call('a_name', { kind: 'keys' });
  assertType<Equal<typeof keys, readonly string[]>>();
  const unknown = await GenServer.call(plain, 'anything');
  assertType<Equal<typeof unknown, unknown>>();
  const started = await Store.startLink({ size: 1 });
  assertType<Equal<typeof started, ServerPid<Store>>>();
  const request = GenServer.sendRequest(store, { kind: 'keys' });
  const response = await GenServer.receiveResponse(request);
  if (response?.kind === 'reply') assertType<Equal<typeof response.reply, readonly string[]>>();
  GenServer.cast(store, { set: 'a' });

  // @ts-expect-error no such request
  await GenServer.call(store, { kind: 'put', key: 'a' });
  // @ts-expect-error the key is missing
  await Store.call('a_name', { kind: 'get' });
  // @ts-expect-error not a cast of this server
  GenServer.cast(store, 'tick');
  // @ts-expect-error the arguments of init are missing
  await Store.startLink();
  // @ts-expect-error the argument of init has the wrong type
  await Store.startLink({ size: 'big' });
  // @ts-expect-error no such restart type
  await Supervisor.startLink({ children: [{ id: 1, start: () => plain, restart: 'always' }] });
  // @ts-expect-error a child needs a start
  await Supervisor.startLink({ children: [{ id: 1 }] });
  // @ts-expect-error no such strategy
  await Supervisor.startLink({ strategy: 'oneForNone', children: [] });
}

test('the type tests for servers and supervisors compile', () => void [WrongReplies, WrongSingleReply]);

test('replyTo sends the reply and keeps the new state', async (t) => {
  const node = await LocalNode.start({ threads: 0, logger: false });
  t.after(() => node.stop());
  const server = await Mixed.start();
  assert.equal(await GenServer.call(server, 'count'), 0);
  assert.equal(await GenServer.call(server, 'isEmpty'), false);
});
