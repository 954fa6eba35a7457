/** Runs the examples and checks that they do what their header comments say. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { request, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { skipWithoutChromium, startBrowser } from '../kit/browser.ts';
import { hasElixir } from '../kit/elixir.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { exampleProgram } from '../kit/package.ts';
import { startProgram, type Program } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { unlessSoak } from '../kit/soak.ts';
import { Machine, type RunningCommand } from '../kv/tools/cli/machine.ts';
import { repositoryRoot } from '../../scripts/repository.ts';

const start = (machine: Machine, name: string): RunningCommand => machine.start([], exampleProgram(name));

test('job-once: five reports run at five different seconds', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const { status, stdout, stderr } = await start(machine, 'job-once').ended;
  assert.equal(status, 0, stderr);
  const reports = [...stdout.matchAll(/^report (\d) of (\S+\.000Z): example[123]@127\.0\.0\.1$/gm)];
  assert.deepEqual(reports.map(([, count]) => count).sort(), ['1', '2', '3', '4', '5'], stdout);
  assert.equal(new Set(reports.map(([, , at]) => at)).size, 5, stdout);
});

test('digits: each digit is printed five times in a row, in three turns', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const { status, stdout, stderr } = await start(machine, 'digits').ended;
  assert.equal(status, 0, stderr);
  assert.match(stdout, /^(?:(\d)\1{4}){30}\n$/);
  for (let digit = 0; digit < 10; digit++) assert.equal(stdout.split(String(digit).repeat(5)).length, 3 + 1, stdout);
});

test(
  'one-at-a-time: numbers are unique across nodes, and an aborted request blocks no other request',
  { skip: unlessSoak },
  async (context) => {
    const machine = await Machine.create(context);
    const example = start(machine, 'one-at-a-time');
    await example.until(/(?:tickets at \S+\n){3}/);
    const urls = Array.from(example.output.matchAll(/http:\S+/g), ([url]) => url);
    const impatient = new AbortController();
    const ask = async (url: string, signal?: AbortSignal): Promise<number> =>
      Number(await (await fetch(url, signal === undefined ? {} : { signal })).text());
    const numbers = Promise.all([...urls, ...urls, ...urls, ...urls].map((url) => ask(url)));
    const left = assert.rejects(Promise.all(urls.map((url) => ask(url, impatient.signal))), { name: 'AbortError' });
    impatient.abort();
    await left;
    const given = new Set(await numbers);
    assert.equal(given.size, 12);
    const last = await ask(urls[0] as string);
    assert.ok(last > Math.max(...given));
    example.child.kill('SIGTERM');
    await example.ended;
  },
);

/** Runs the example to its end and returns the lines of its output. */
async function linesOf(context: TestContext, name: string): Promise<string[]> {
  const machine = await Machine.create(context);
  const { status, stdout, stderr } = await start(machine, name).ended;
  assert.equal(status, 0, stderr);
  return stdout.trimEnd().split('\n');
}

/** The first capture group of each line. Every line must match. */
const partsOf = (lines: readonly string[], pattern: RegExp): string[] =>
  lines.map((line) => {
    assert.match(line, pattern);
    return pattern.exec(line)?.[1] as string;
  });

test(
  'lock: each sale happens once, with a higher token than the previous sale',
  { skip: unlessSoak },
  async (context) => {
    const lines = await linesOf(context, 'lock');
    assert.deepEqual(partsOf(lines, /^seat (\d) sold by example[123]@127\.0\.0\.1, token/).sort(), [...'12345']);
    const byToken = partsOf(lines, /token (\d+)$/)
      .map((token, i) => ({ token: Number(token), seat: lines[i]?.charAt(5) }))
      .sort((a, b) => a.token - b.token);
    assert.equal(byToken.map(({ seat }) => seat).join(''), '54321');
  },
);

test('leader: each node leads once, and observers see only real leaders', { skip: unlessSoak }, async (context) => {
  const lines = await linesOf(context, 'leader');
  const leading = lines.filter((line) => line.endsWith(' leads'));
  assert.deepEqual(
    leading.sort(),
    [1, 2, 3].map((number) => `example${number}@127.0.0.1 leads`),
  );
  const sent = lines.filter((line) => !leading.includes(line));
  assert.ok(sent.length >= 1);
  for (const line of sent)
    assert.match(line, /sends its orders to example([123])@127\.0\.0\.1, http:\/\/10\.0\.0\.\1$/);
});

test('cart: the items of three nodes are bought once', { skip: unlessSoak }, async (context) => {
  assert.deepEqual(await linesOf(context, 'cart'), [
    'anna buys bread, milk, tea',
    'a second checkout fails: the cart is empty',
  ]);
});

test('seat-booking: three customers get two different seats', { skip: unlessSoak }, async (context) => {
  const seats = partsOf(await linesOf(context, 'seat-booking'), /^(?:anna|bert|carl): (.*)$/);
  assert.deepEqual(seats.sort(), ['A1', 'A2', 'sold out']);
});

test(
  'chat-room: the pages of all nodes show the same messages',
  { skip: unlessSoak || skipWithoutChromium() },
  async (context) => {
    const example = start(await Machine.create(context), 'chat-room');
    const browser = await startBrowser(context);
    const chat = async (url: string, i: number): Promise<string[]> => {
      const page = await browser.newPage();
      await page.goto(url);
      await page.getByLabel('Name').fill(`guest ${i}`);
      await page.getByLabel('Message').fill('<b>hello</b>');
      await page.getByLabel('Message').press('Enter');
      await page.getByRole('listitem').nth(2).waitFor();
      return page.getByRole('listitem').allTextContents();
    };
    const [first = [], ...others] = await Promise.all((await addressesOf(example)).map(chat));
    assert.deepEqual(
      first.toSorted(),
      [0, 1, 2].map((i) => `guest ${i}: <b>hello</b>`),
    );
    assert.deepEqual(others, [first, first]);
    example.child.kill('SIGTERM');
    await example.ended;
  },
);

test('rate-limiter: of three hundred requests at three nodes a hundred pass', { skip: unlessSoak }, async (context) => {
  const passed = partsOf(await linesOf(context, 'rate-limiter'), /^example[123]@127\.0\.0\.1 let (\d+) of 100 pass$/);
  assert.equal(passed.length, 3);
  assert.equal(
    passed.reduce((sum, count) => sum + Number(count), 0),
    100,
  );
});

test(
  'sessions: a session lasts while it is used, and then expires on every node',
  { skip: unlessSoak },
  async (context) => {
    const [first, ...others] = await linesOf(context, 'sessions');
    assert.equal(first, 'example2@127.0.0.1: anna has been here for 4.5 seconds');
    assert.deepEqual(
      others.sort(),
      [1, 2, 3].map((number) => `example${number}@127.0.0.1: her session has ended, null`),
    );
  },
);

/** Resolves to the URLs of the three nodes once all are listening. */
async function addressesOf(example: RunningCommand): Promise<string[]> {
  await example.until(/(?:http:\S+[^]*){3}\n/);
  return Array.from(example.output.matchAll(/http:[^\s,]+/g), ([url]) => url);
}

/** Resolves when the server has started to handle the request. */
async function beginVisit(url: string): Promise<{ readonly answer: Promise<string> }> {
  const asked = request(url, { headers: { expect: '100-continue' } });
  const answer = once(asked, 'response').then(([response]) => text(response as IncomingMessage));
  asked.flushHeaders();
  await once(asked, 'continue');
  asked.end();
  return { answer };
}

test(
  'drain: open requests are answered, and the count continues on another node',
  { skip: unlessSoak },
  async (context) => {
    const machine = await Machine.create(context);
    const example = start(machine, 'drain');
    const [first, second] = (await addressesOf(example)) as [string, string];
    const visit = async (url: string): Promise<string> => (await fetch(url)).text();
    assert.equal(await visit(first), 'visit 1\n');
    const { answer } = await beginVisit(first);
    const [, pid] = /kill (\d+)/.exec(example.output) as RegExpExecArray;
    process.kill(Number(pid), 'SIGTERM');
    assert.equal(await answer, 'visit 2\n');
    assert.equal(await visit(second), 'visit 3\n');
    await assert.rejects(visit(first));
    example.child.kill('SIGTERM');
    await example.ended;
  },
);

/** Starts an example that uses local mode several times. */
function startInstances(context: TestContext, name: string, count: number): Program[] {
  const env = { QUORATE_DATA_DIR: temporaryDirectory() };
  return Array.from({ length: count }, () => startProgram(context, process.execPath, [exampleProgram(name)], env));
}

test(
  'fastify: three instances sell ten apples in total, and refuse further orders',
  { skip: unlessSoak },
  async (context) => {
    const instances = startInstances(context, 'fastify', 3);
    const urls = await Promise.all(instances.map(async (one) => (await one.printed(/(http:\S+)\n/))[1] as string));
    const buy = async (url: string): Promise<string> => {
      const response = await fetch(url, { method: 'POST' });
      return `${response.status} ${await response.text()}`;
    };
    const answers = await Promise.all([...urls, ...urls, ...urls, ...urls].map(buy));
    const sold = answers.filter((answer) => answer.startsWith('200')).sort();
    assert.deepEqual(
      sold,
      Array.from({ length: 10 }, (_, left) => `200 {"left":${left}}`),
    );
    assert.equal(answers.filter((answer) => /^409 .*"sold out"/.test(answer)).length, 2);
    for (const instance of instances) {
      instance.kill('SIGTERM');
      assert.equal(await instance.ended(), 0, instance.output());
    }
  },
);

test('webhooks: the demo retries, parks and erases, and the small tenant overtakes the large one', async (context) => {
  const [demo] = startInstances(context, 'webhooks', 1) as [Program];
  assert.equal(await demo.ended(), 0, demo.output());
  const requestsAt = (path: string): string[] =>
    Array.from(demo.output().matchAll(new RegExp(`^${path} got (.*)$`, 'gm')), ([, line]) => line as string);
  assert.deepEqual(requestsAt('/small/busy'), ['order-1, attempt 1: 429', 'order-1, attempt 2: 200']);
  assert.deepEqual(requestsAt('/former/gone'), ['order-1, attempt 1: 410']);
  assert.ok(requestsAt('/large/orders').length < 200);
});

test('streaming-chat: the tokens of an answer arrive as server-sent events', async (context) => {
  const [instance] = startInstances(context, 'streaming-chat', 1) as [Program];
  const [, url] = await instance.printed(/chat at (\S+)\n/);
  const { body } = await fetch(`${url}/events`);
  await fetch(`${url}/ask?text=2`, { method: 'POST' });
  let received = '';
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? [])
    if ((received += chunk).includes('"ending":"done"')) break;
  const tokens = Array.from(
    received.matchAll(/"token".*"text":(".*")/g),
    ([, json = '']) => JSON.parse(json) as string,
  );
  assert.equal(tokens.join(''), 'You wrote "2". I can only count: 1 2');
});

for (const name of ['node-cron', 'nestjs'])
  test(
    `${name}: two instances run each tick once, and one continues when the other stops`,
    { skip: unlessSoak },
    async (context) => {
      const [first, second] = startInstances(context, name, 2) as [Program, Program];
      const reports = (): string[] => (first.output() + second.output()).match(/^report at .*/gm) ?? [];
      const moreReports = (count: number, before = reports().length): Promise<void> =>
        until(() => reports().length >= before + count);
      await Promise.all([first, second].map((instance) => instance.printed(/is running/)));
      await moreReports(1);
      const [startedMs, before] = [Date.now(), reports().length];
      await moreReports(7);
      // Nest does not show the tick of a run, so the runs are counted. Two may belong to ticks before the start.
      const ticks = Math.floor(Date.now() / 1000) - Math.floor(startedMs / 1000);
      assert.ok(reports().length - before <= ticks + 2, reports().join('\n'));
      first.kill('SIGTERM');
      assert.equal(await first.ended(), 'SIGTERM', first.output());
      assert.doesNotMatch(first.output(), /shutdown_skipped|handoff_interrupted/);
      await moreReports(1);
    },
  );

test('elixir: Node.js and Elixir each call a server of the other', { skip: unlessSoak }, async (context) => {
  if (!hasElixir(context)) return;
  assert.deepEqual(await linesOf(context, 'elixir'), ['Node.js hears that an apple costs 30', 'Elixir pays 90']);
});

test('npm run example lists exactly the examples that exist', { skip: unlessSoak }, () => {
  const directory = join(repositoryRoot, 'examples');
  const entryFiles = ['main.ts', 'node.test.ts'];
  const programs = readdirSync(directory).filter((name) =>
    entryFiles.some((file) => existsSync(join(directory, name, file))),
  );
  const run = (...args: string[]): ReturnType<typeof spawnSync> =>
    spawnSync(process.execPath, [join(repositoryRoot, 'dist/scripts/example.js'), ...args], { encoding: 'utf8' });
  const listed = Array.from(String(run().stdout).matchAll(/^([\w-]+) +[A-Z].*\.$/gm), ([, name]) => name);
  assert.deepEqual(listed.sort(), programs.sort());
  const { status, stderr } = run('nothing');
  assert.deepEqual([status, /^There is no example nothing\. The examples are .*lock/.test(String(stderr))], [2, true]);
});
