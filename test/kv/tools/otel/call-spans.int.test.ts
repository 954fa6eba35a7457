/** What is asked of processes, in the traces of OpenTelemetry. */
import * as api from '@opentelemetry/api';
import assert from 'node:assert/strict';
import { after, before, beforeEach, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { continueTrace, traceCalls } from '../../../../kv/tools/otel/index.ts';
import { LocalNode, send, tuple, type Pid, type Self } from '../../../../runtime/index.ts';
import { nameAtom } from '../../../../runtime/term/atom.ts';
import { GenServer, Next } from '../../../../supervisors/index.ts';
import type { Call, CallResult, CastResult, From, InitResult, NameRegistry } from '../../../../supervisors/index.ts';
import { freePort } from '../../../kit/ports.ts';
import { hasErlang, startErlang, startProgram } from '../../../kit/programs.ts';
import { collectSpans, inSpan, linesOf, seen, type Seen } from '../../../kit/spans.ts';
import { until } from '../../../kit/wait.ts';

const cookie = 'traced';
const exporter = collectSpans();
const spans = (): Seen[] => exporter.getFinishedSpans().map(seen);
after(traceCalls(api));
beforeEach(() => exporter.reset());

let node: LocalNode;
let epmdPort: number;
before(async () => {
  epmdPort = await freePort();
  node = await LocalNode.start({ name: 'ta@127.0.0.1', cookie, threads: 0, logger: false, epmd: { port: epmdPort } });
});
after(() => node.stop());

/** The trace in which the present code runs. */
const traceNow = (): string | null => api.trace.getActiveSpan()?.spanContext().traceId ?? null;

type Traces = readonly (string | null)[];

/** Keeps in which traces it was told something. */
class Witness extends GenServer<Traces, Call<unknown, Traces>> {
  override init(): InitResult<Traces> {
    return Next.ok([]);
  }

  /** Answers in which trace it was asked, and in which it still is a moment later. */
  override async handleCall(request: unknown, _from: From, told: Traces): Promise<CallResult<Traces, Traces>> {
    if (request === 'told') return Next.reply(told, told);
    if (request === 'crash') throw new Error('on purpose');
    const first = traceNow();
    await new Promise((resolve) => setImmediate(resolve));
    return Next.reply([first, traceNow()], told, { timeoutMs: 0 });
  }

  override handleCast(_message: unknown, told: Traces): CastResult<Traces> {
    return Next.noreply([...told, traceNow()]);
  }

  override handleInfo(_message: unknown, told: Traces): CastResult<Traces> {
    return Next.noreply([...told, traceNow()]);
  }
}

test('a call, a cast and a send are in the trace in which they are made, and so is what a server does for them', async () => {
  await Witness.start(undefined, { name: 'witness' });
  await inSpan('request', async () => {
    GenServer.cast('witness', 1);
    send('witness', 2);
    await node.run((self) => self.send('witness', 3));
    await GenServer.call('witness', 4);
    await assert.rejects(GenServer.call('witness', 'crash'), { code: 'exit' });
  });
  assert.deepEqual(linesOf(spans()), [
    'CLIENT call witness (exit) < INTERNAL request',
    'CLIENT call witness < INTERNAL request',
    'CONSUMER Witness.handleCast < PRODUCER cast witness < INTERNAL request',
    'CONSUMER Witness.handleInfo < PRODUCER send witness < INTERNAL request',
    'CONSUMER Witness.handleInfo < PRODUCER send witness < INTERNAL request',
    'INTERNAL request',
    'PRODUCER cast witness < INTERNAL request',
    'PRODUCER send witness < INTERNAL request',
    'PRODUCER send witness < INTERNAL request',
    'SERVER Witness.handleCall (Error) < CLIENT call witness (exit) < INTERNAL request',
    'SERVER Witness.handleCall < CLIENT call witness < INTERNAL request',
  ]);
});

test('requests whose answer is fetched later, and names that a registry has to look up, are in the trace too', async () => {
  const witness = await Witness.start();
  const slow: NameRegistry = {
    whereis: () => Promise.resolve(witness),
    register: () => false,
    unregister: () => undefined,
  };
  const name = { via: slow, name: 'somebody' };
  await inSpan('request', () =>
    node.run(async () => {
      for (const server of [witness, name]) {
        const response = await GenServer.receiveResponse(Witness.sendRequest(server, 1));
        assert.deepEqual(response?.kind === 'reply' && response.reply, [traceNow(), traceNow()]);
      }
      GenServer.cast(name, 2);
      await GenServer.call(name, 3);
    }),
  );
  assert.deepEqual(linesOf(spans()), [
    'CLIENT call < INTERNAL request',
    'CONSUMER Witness.handleCast < PRODUCER cast < INTERNAL request',
    'INTERNAL request',
    'PRODUCER cast < INTERNAL request',
    'SERVER Witness.handleCall < CLIENT call < INTERNAL request',
    'SERVER Witness.handleCall < INTERNAL request',
    'SERVER Witness.handleCall < INTERNAL request',
  ]);
  await GenServer.stop(witness);
});

test('what is asked of nobody fails in a trace as it does outside', async () => {
  const nobody = null as unknown as string;
  for (const way of [() => GenServer.call(nobody, 1), async () => send(nobody, 1)]) {
    const outside = await way().catch((error: unknown) => error);
    assert.ok(outside instanceof Error);
    await inSpan('request', () => assert.rejects(way(), { name: outside.name, message: outside.message }));
  }
});

test('a server is in the trace of one message at a time, and in none for its own timeouts and what nobody traces', async () => {
  const witness = await Witness.start();
  const ask = async (): Promise<Traces> => [traceNow(), ...(await Witness.call(witness, 1))];
  const answers = await Promise.all([inSpan('one', ask), ask(), inSpan('two', ask), ask()]);
  assert.equal(new Set(answers.map(([trace]) => trace)).size, 3);
  for (const [trace, first, later] of answers) assert.deepEqual([first, later], [trace, trace]);
  const [trace] = await inSpan('three', ask);
  assert.ok(trace);
  // what it told itself, since nothing came after the answer
  const told = await Witness.call(witness, 'told');
  assert.deepEqual(new Set(told), new Set([null]));
  await GenServer.stop(witness);
  assert.equal(spans().length, 9);
});

test('a process that is no server goes on in the trace of what it received', async () => {
  const work = async (self: Self): Promise<Traces> => {
    await self.receive();
    return continueTrace(self, 'work', async () => [traceNow()]);
  };
  const done = node.run(work, { name: 'worker' });
  await until(() => node.whereis('worker') !== undefined);
  const trace = await inSpan('request', async () => {
    send('worker', 'go');
    return traceNow();
  });
  assert.deepEqual(await done, [trace]);
  assert.ok(linesOf(spans()).includes('CONSUMER work < PRODUCER send worker < INTERNAL request'));
});

test('one trace goes through two programs and the threads of one of them', async (t) => {
  const fileOf = (name: string): string => fileURLToPath(new URL(`../../kit/${name}-program.js`, import.meta.url));
  const args = ['--import', fileOf('tracing'), fileOf('traced'), 'tb@127.0.0.1', cookie, String(epmdPort)];
  const program = startProgram(t, process.execPath, args);
  await program.printed(/^ready$/m);
  const ledger = await Witness.start(undefined, { name: 'ledger' });
  const front = tuple(nameAtom('front'), nameAtom('tb@127.0.0.1'));
  const trace = await inSpan('request', async () => {
    assert.equal(await GenServer.call(front, 'order'), 'booked');
    return traceNow();
  });
  const all = (): Seen[] => {
    const printed = Array.from(
      program.output().matchAll(/^span (.*)$/gm),
      ([, text]) => JSON.parse(text ?? '') as Seen,
    );
    return [...spans(), ...printed];
  };
  await until(
    () => all().length >= 7,
    () => linesOf(all()).join('\n'),
  );
  const asked = 'SERVER Front.handleCall < CLIENT call front < INTERNAL request';
  const booked = `SERVER Back.handleCall < CLIENT call < ${asked}`;
  assert.deepEqual(linesOf(all()), [
    `CLIENT call < ${asked}`,
    'CLIENT call front < INTERNAL request',
    `CONSUMER Witness.handleCast < PRODUCER cast ledger < ${booked}`,
    'INTERNAL request',
    `PRODUCER cast ledger < ${booked}`,
    booked,
    asked,
  ]);
  assert.deepEqual(new Set(all().map((span) => span.trace)), new Set([trace]));
  assert.deepEqual(await GenServer.call(ledger, 'told'), [trace]);
});

/** Says of each message whether a trace token came with it, and asks us with one. */
const SINK = `
  register(sink, self()),
  seq_trace:set_token(label, 17), seq_trace:set_token(send, true),
  Answer = gen_server:call({witness, 'ta@127.0.0.1'}, trace),
  seq_trace:set_token([]),
  io:format("in ~w~n", [Answer]),
  Loop = fun Loop() ->
    receive
      {'$gen_call', {From, Tag}, What} -> io:format("~w ~w~n", [What, seq_trace:get_token()]), From ! {Tag, self()};
      What -> io:format("~w ~w~n", [What, seq_trace:get_token()])
    end,
    Loop()
  end,
  Loop().`;

test('a node of Erlang gets what is sent in a trace as any other message, and its own tokens are no trace', async (t) => {
  if (!hasErlang(t)) return;
  const witness = await Witness.start(undefined, { name: 'witness' });
  const erlang = startErlang(t, { name: 'te@127.0.0.1', cookie, epmdPort, run: SINK });
  await erlang.printed(/^in \[nil,nil\]$/m);
  const sink = tuple(nameAtom('sink'), nameAtom('te@127.0.0.1'));
  await inSpan('request', async () => {
    const pid = (await GenServer.call(sink, 1)) as Pid;
    await GenServer.call(pid, 2);
    GenServer.cast(sink, 3);
    send(pid, 4);
    await GenServer.call(pid, 5);
  });
  // each without a token, `[]`
  for (const came of ['1', '2', "{'$gen_cast',3}", '4', '5']) {
    await until(() => erlang.output().includes(`\n${came} []\n`), `${came} without a token`);
  }
  await GenServer.stop(witness);
  assert.deepEqual(linesOf(spans()), [
    'CLIENT call < INTERNAL request',
    'CLIENT call < INTERNAL request',
    'CLIENT call sink < INTERNAL request',
    'INTERNAL request',
    'PRODUCER cast sink < INTERNAL request',
    'PRODUCER send < INTERNAL request',
  ]);
});
