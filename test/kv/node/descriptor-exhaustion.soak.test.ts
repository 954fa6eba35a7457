/** Many things take a file handle without looking so: the machine's addresses, the memory in use, a late `import()`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePort } from '../../kit/ports.ts';
import { runWithFewHandles } from '../../kit/programs.ts';

const prelude = async (): Promise<string> => `
  import { closeSync, openSync } from 'node:fs';
  import { startQuorate } from '${new URL('../../../kv/index.js', import.meta.url).href}';
  const start = () => startQuorate({
    name: 'a@127.0.0.1', cookie: 'secret', epmd: { port: ${await freePort()} },
    clusterSize: 1, dataDir: null, bootstrap: 'new', logger: false,
  });
  async function withoutHandles(work, free = 0) {
    const handles = [];
    try { for (;;) handles.push(openSync('/dev/null')); } catch {}
    handles.splice(0, free).forEach((handle) => closeSync(handle));
    try { console.log(await work()); } catch (error) { console.log(error.code); }
    handles.forEach((handle) => closeSync(handle));
  }
`;

test('the look for new addresses, which a timer repeats, does not throw', async (t) => {
  const program = `${await prelude()}
    import { doorHosts } from '${new URL('../../../runtime/node/reachability.js', import.meta.url).href}';
    await withoutHandles(() => doorHosts('a@host', '0.0.0.0')[0]);
  `;
  assert.equal(await runWithFewHandles(t, program), 'host\n');
});

test('metrics and the figures of the observer are given', async (t) => {
  const program = `${await prelude()}
    import { Agent, get } from 'node:http';
    import { text } from 'node:stream/consumers';
    const quorate = await start();
    await quorate.ready();
    const { url } = await quorate.observe();
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const read = (path) => new Promise((resolve) => get(new URL(path, url), { agent }, resolve)).then(text);
    await read('');
    await withoutHandles(async () => /heap/.test(await quorate.metricsText()));
    await withoutHandles(async () => /heapUsedBytes/.test(await read('data/cluster')));
    await quorate.stop();
  `;
  assert.equal(await runWithFewHandles(t, program), 'true\ntrue\n');
});

test('a start and an observer that were refused work when handles are free again', async (t) => {
  const program = `${await prelude()}
    await withoutHandles(start);
    const quorate = await start();
    await withoutHandles(() => quorate.observe());
    await quorate.observe();
    await quorate.stop();
  `;
  assert.equal(await runWithFewHandles(t, program), 'system_limit\nsystem_limit\n');
});

test('a module that found no handle is loaded when there are some again, on any thread', async (t) => {
  const program = `${await prelude()}
    const quorate = await start();
    await quorate.ready();
    const module = '${new URL('../../fixtures/placed.js', import.meta.url).href}';
    for (const thread of [0, 1]) {
      const spawn = () => quorate.node.run((self) => self.spawn(module, 'waitFor', [], { thread }));
      await withoutHandles(spawn);
      await spawn();
    }
    await quorate.stop();
  `;
  assert.equal(await runWithFewHandles(t, program), 'module_failed\nmodule_failed\n');
});

test('a deleted working directory is named, with the way out', async (t) => {
  const program = `${await prelude()}
    import { mkdtempSync, rmdirSync } from 'node:fs';
    import { tmpdir } from 'node:os';
    process.chdir(mkdtempSync(tmpdir() + '/quorate-release-'));
    rmdirSync(process.cwd());
    console.log(await start().catch((error) => error.details.condition));
    process.chdir(tmpdir());
    const quorate = await start();
    console.log((await quorate.ready()).role);
    await quorate.stop();
  `;
  assert.match(await runWithFewHandles(t, program), /working_directory_deleted\nvoter\n$/);
});

test('a start with too few handles blames no thread and no module', async (t) => {
  const program = `${await prelude()}
    await (await start()).stop();
    for (let free = 4; free < 14; free++) await withoutHandles(async () => (await start()).stop(), free);
  `;
  const codes = await runWithFewHandles(t, program);
  assert.match(codes, /system_limit/);
  assert.doesNotMatch(codes, /thread_ended|module_failed|listen_failed/);
});
