/** A Node.js node and an Elixir node form a cluster. Each runs a GenServer that the other calls. */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { atom, LocalNode, tuple, type AtomOf, type TupleOf } from 'quorate/runtime';
import { GenServer, Next, type Call, type CallResult, type From } from 'quorate/supervisors';

const ELIXIR = `
  defmodule Prices do
    use GenServer
    def init(prices), do: {:ok, prices}
    def handle_call({:price, fruit}, _from, prices), do: {:reply, prices[fruit], prices}
  end

  {:ok, _} = GenServer.start_link(Prices, %{"apple" => 30}, name: :prices)
  shop = :"shop@127.0.0.1"
  true = Node.connect(shop)
  IO.puts("Elixir pays #{GenServer.call({:till, shop}, {:buy, "apple", 3})}")
`;

type Buy = TupleOf<[AtomOf<'buy'>, fruit: string, count: number]>;

class Till extends GenServer<void, Call<Buy, number>> {
  override async handleCall([, fruit, count]: Buy, _from: From<number>): Promise<CallResult<void, number>> {
    const prices = tuple(atom('prices'), atom('prices@127.0.0.1'));
    const price = (await GenServer.call(prices, tuple(atom('price'), fruit))) as number;
    console.log(`Node.js hears that an ${fruit} costs ${price}`);
    return Next.reply(count * price, undefined);
  }
}

const cookie = randomUUID();
const node = await LocalNode.start({ name: 'shop@127.0.0.1', cookie, threads: 0 });
await Till.start(undefined, { name: 'till' });
const args = ['--name', 'prices@127.0.0.1', '--cookie', cookie, '--erl', '-start_epmd false', '-e', ELIXIR];
await once(spawn('elixir', args, { stdio: 'inherit' }), 'close');
await node.stop();
