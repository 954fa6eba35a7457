/** Calls an actor and a singleton once, prints how the calls ended, and keeps running. */
import { Actor, actors, Paxtor, startQuorate, type StoreError } from '../../../kv/index.ts';
import { GenServer, Next, type Call, type CallResult, type InitResult } from '../../../supervisors/index.ts';

export interface CallReport {
  readonly error: object | null;
  readonly tookMs: number;
}

class Counter extends Actor {
  state = 0;

  add(): number {
    return ++this.state;
  }
}

class Singleton extends GenServer<null, Call<'ping', string>> {
  override init(): InitResult<null> {
    return Next.ok(null);
  }

  override handleCall(): CallResult<null, string> {
    return Next.reply('pong', null);
  }
}

async function report(call: () => Promise<unknown>): Promise<CallReport> {
  const startedMs = performance.now();
  const error = await call().then(
    () => null,
    ({ code, details, outcome }: StoreError) => ({ code, condition: details['condition'], outcome }),
  );
  return { error, tookMs: performance.now() - startedMs };
}

const counters = actors('counter', Counter);
await (await startQuorate()).ready();
const reports = [
  await report(() => counters.get('key').add()),
  await report(() => Singleton.call(Paxtor.name('singleton', Singleton), 'ping')),
];
console.log('calls', JSON.stringify(reports));
