/** OpenTelemetry spans for calls, casts and messages between processes. */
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
import { collectSpans, inSpan, linesOf, summarizeSpan, type SpanSummary } from '../../../kit/spans.ts';
import { until } from '../../../kit/wait.ts';

const cookie = 'traced';
const exporter = collectSpans();
const spans = (): SpanSummary[] => exporter.getFinishedSpans().map(summarizeSpan);
after(traceCalls(api));
beforeEach(() => exporter.reset());

let node: LocalNode;
let epmdPort: number;
before(async () => {
  epmdPort = await freePort();
  node = await LocalNode.start({ name: 'ta@127.0.0.1', cookie, threads: 0, logger: false, epmd: { port: epmdPort } });
});
after(() => node.stop());

/** Returns the ID of the active trace, or null. */
const traceNow = (): string | null => api.trace.getActiveSpan()?.spanContext().traceId ?? null;

type Traces = readonly (string | null)[];

/** Records the active trace of every cast and message that it receives. */
class Witness extends GenServer<Traces, Call<unknown, Traces>> {
  override init(): InitResult<Traces> {
    return Next.ok([]);
  }

  /** Replies with the active trace at the start of the call and after an `await`. */
  override async handleCall(request: unknown, _from: From, recorded: Traces): Promise<CallResult<Traces, Traces>> {
    if (request === 'recorded') return Next.reply(recorded, recorded);
    if (request === 'crash') throw new Error('on purpose');
    const first = traceNow();
    await new Promise((resolve) => setImmediate(resolve));
    return Next.reply([first, traceNow()], recorded, { timeoutMs: 0 });
  }

  override handleCast(_message: unknown, recorded: Traces): CastResult<Traces> {
    return Next.noreply([...recorded, traceNow()]);
  }

  override handleInfo(_message: unknown, recorded: Traces): CastResult<Traces> {
    return Next.noreply([...recorded, traceNow()]);
  }
}

test('calls, casts, sends and their server callbacks belong to the trace of the sender', async () => {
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

test('asynchronous requests and calls through a name registry belong to the trace of the sender', async () => {
  const witness = await Witness.start();
  const slow: NameRegistry = {
    whereis: () => Promise.resolve(witness),
    register: () => false,
    unregister: () => undefined,
  };
  const name = { via: slow, name: 'witness' };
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

test('a call or send to an invalid destination fails in the same way inside and outside a trace', async () => {
  const invalid = null as unknown as string;
  for (const operation of [() => GenServer.call(invalid, 1), async () => send(invalid, 1)]) {
    const outside = await operation().catch((error: unknown) => error);
    assert.ok(outside instanceof Error);
    await inSpan('request', () => assert.rejects(operation(), { name: outside.name, message: outside.message }));
  }
});

test('a server is in the trace of its current message, and in no trace for timeouts and untraced messages', async () => {
  const witness = await Witness.start();
  const ask = async (): Promise<Traces> => [traceNow(), ...(await Witness.call(witness, 1))];
  const answers = await Promise.all([inSpan('one', ask), ask(), inSpan('two', ask), ask()]);
  assert.equal(new Set(answers.map(([trace]) => trace)).size, 3);
  for (const [trace, first, later] of answers) assert.deepEqual([first, later], [trace, trace]);
  const [trace] = await inSpan('three', ask);
  assert.ok(trace);
  // The server has recorded only its own timeouts, which follow each reply.
  const recorded = await Witness.call(witness, 'recorded');
  assert.deepEqual(new Set(recorded), new Set([null]));
  await GenServer.stop(witness);
  assert.equal(spans().length, 9);
});

test('a plain process continues the trace of the message that it received', async () => {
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

test('one trace spans two OS processes and the threads of one of them', async (t) => {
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
  const all = (): SpanSummary[] => {
    const printed = Array.from(
      program.output().matchAll(/^span (.*)$/gm),
      ([, text]) => JSON.parse(text ?? '') as SpanSummary,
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
  assert.deepEqual(await GenServer.call(ledger, 'recorded'), [trace]);
});

/**
 * Erlang code that calls the test node with a trace token, and then prints each message that it receives with its
 * token.
 */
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

test('an Erlang node receives traced messages without a token, and its seq_trace tokens start no trace', async (t) => {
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
  // `[]` means that the message had no token.
  for (const message of ['1', '2', "{'$gen_cast',3}", '4', '5']) {
    await until(() => erlang.output().includes(`\n${message} []\n`), `${message} without a token`);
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
