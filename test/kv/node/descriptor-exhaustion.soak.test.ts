/**
 * A node survives running out of file descriptors. Many operations need a descriptor although they seem not to, such as
 * listing network interfaces, reading the memory usage and a dynamic `import()`.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePort } from '../../kit/ports.ts';
import { runWithFewDescriptors } from '../../kit/programs.ts';

const prelude = async (): Promise<string> => `
  import { closeSync, openSync } from 'node:fs';
  import { startQuorate } from '${new URL('../../../kv/index.js', import.meta.url).href}';
  const start = () => startQuorate({
    name: 'a@127.0.0.1', cookie: 'secret', epmd: { port: ${await freePort()} },
    clusterSize: 1, dataDir: null, bootstrap: 'new', logger: false,
  });
  async function withoutDescriptors(work, free = 0) {
    const descriptors = [];
    try { for (;;) descriptors.push(openSync('/dev/null')); } catch {}
    descriptors.splice(0, free).forEach((fd) => closeSync(fd));
    try { console.log(await work()); } catch (error) { console.log(error.code); }
    descriptors.forEach((fd) => closeSync(fd));
  }
`;

test('polling for new network addresses does not throw without file descriptors', async (t) => {
  const program = `${await prelude()}
    import { epmdProxyHosts } from '${new URL('../../../runtime/node/reachability.js', import.meta.url).href}';
    await withoutDescriptors(() => epmdProxyHosts('a@host', '0.0.0.0')[0]);
  `;
  assert.equal(await runWithFewDescriptors(t, program), 'host\n');
});

test('metrics and dashboard data are available without file descriptors', async (t) => {
  const program = `${await prelude()}
    import { Agent, get } from 'node:http';
    import { text } from 'node:stream/consumers';
    const quorate = await start();
    await quorate.ready();
    const { url } = await quorate.observe();
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const read = (path) => new Promise((resolve) => get(new URL(path, url), { agent }, resolve)).then(text);
    await read('');
    await withoutDescriptors(async () => /heap/.test(await quorate.metricsText()));
    await withoutDescriptors(async () => /heapUsedBytes/.test(await read('data/cluster')));
    await quorate.stop();
  `;
  assert.equal(await runWithFewDescriptors(t, program), 'true\ntrue\n');
});

test('a node and a dashboard that failed to start can start once file descriptors are available', async (t) => {
  const program = `${await prelude()}
    await withoutDescriptors(start);
    const quorate = await start();
    await withoutDescriptors(() => quorate.observe());
    await quorate.observe();
    await quorate.stop();
  `;
  assert.equal(await runWithFewDescriptors(t, program), 'system_limit\nsystem_limit\n');
});

test('a module that failed to load is loaded on any thread once file descriptors are available', async (t) => {
  const program = `${await prelude()}
    const quorate = await start();
    await quorate.ready();
    const module = '${new URL('../../fixtures/placed.js', import.meta.url).href}';
    for (const thread of [0, 1]) {
      const spawn = () => quorate.node.run((self) => self.spawn(module, 'waitFor', [], { thread }));
      await withoutDescriptors(spawn);
      await spawn();
    }
    await quorate.stop();
  `;
  assert.equal(await runWithFewDescriptors(t, program), 'module_failed\nmodule_failed\n');
});

test('a start in a deleted working directory fails with a specific error, and succeeds after chdir', async (t) => {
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
  assert.match(await runWithFewDescriptors(t, program), /working_directory_deleted\nvoter\n$/);
});

test('a start with too few file descriptors reports system_limit, not a thread or module failure', async (t) => {
  const program = `${await prelude()}
    await (await start()).stop();
    for (let free = 4; free < 14; free++) await withoutDescriptors(async () => (await start()).stop(), free);
  `;
  const codes = await runWithFewDescriptors(t, program);
  assert.match(codes, /system_limit/);
  assert.doesNotMatch(codes, /thread_ended|module_failed|listen_failed/);
});
