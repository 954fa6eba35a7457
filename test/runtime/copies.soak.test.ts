/**
 * Tests two copies of the library in one application, as with two versions in node_modules. Loading the second copy
 * must emit a warning, and the errors that it causes must mention it.
 */
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { startProgram, type Program } from '../kit/programs.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));

/** Runs a script in which `first` and `second` are two copies of the library, or with `same` the same copy. */
function run(t: TestContext, body: string, options: { same?: boolean; args?: string[] } = {}): [Program, string[]] {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-copies-')));
  t.after(() => rmSync(directory, { recursive: true }));
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
  const paths = ['one', 'two'].map((name) => join(directory, name));
  for (const path of paths) {
    cpSync(join(root, 'dist/runtime'), join(path, 'dist/runtime'), { recursive: true });
    writeFileSync(join(path, 'package.json'), '{ "type": "module" }');
  }
  const load = (path: string | undefined): string =>
    `await import('${pathToFileURL(`${path}/dist/runtime/index.js`).href}')`;
  const program = join(directory, 'program.mjs');
  const second = load(options.same === true ? paths[0] : paths[1]);
  writeFileSync(program, `const first = ${load(paths[0])}, second = ${second};\n${body}\nconsole.log('done');`);
  return [startProgram(t, process.execPath, [...(options.args ?? []), program]), paths];
}

const countOf = (output: string, text: string): number => output.split(text).length - 1;

test('a second copy causes one warning that gives both paths and the remedy', async (t) => {
  const [program, [one, two]] = run(t, '');
  assert.equal(await program.ended(), 0);
  assert.equal(countOf(program.output(), '[QUORATE_COPIES] Warning'), 1, program.output());
  assert.ok(program.output().includes(`${one} and from ${two}`), program.output());
  assert.match(program.output(), /Install a single version: `npm ls quorate`/);
});

test('importing the same copy twice causes no warning', async (t) => {
  const [program] = run(t, 'await first.LocalNode.start({ threads: 0 }).then((node) => node.stop());', { same: true });
  assert.equal(await program.ended(), 0);
  assert.equal(program.output(), 'done\n');
});

test('two copies in one bundle cause a warning, but a bundle that is evaluated twice does not', async (t) => {
  const [unbundled, paths] = run(t, '');
  await unbundled.ended();
  for (const [count, file] of [
    [1, 'bundle.mjs'],
    [2, 'bundle.mjs'],
    [1, 'command'],
    [2, 'command'],
  ] as const) {
    const contents = paths
      .slice(0, count)
      .map((path) => `import '${path}/dist/runtime/copies.js';`)
      .join('');
    const outfile = `${paths[0]}/${file}`;
    await build({ stdin: { contents, resolveDir: root }, outfile, bundle: true, platform: 'node', format: 'esm' });
    const program = startProgram(t, process.execPath, ['--import', `${outfile}?before`, outfile]);
    assert.equal(await program.ended(), 0, program.output());
    assert.equal(program.output().includes('[QUORATE_COPIES]'), count === 2, program.output());
  }
});

test('errors caused by a second copy mention that copy', async (t) => {
  const body = `
    const node = await first.LocalNode.start({ threads: 0 });
    const tried = (fn) => { try { fn(); } catch (error) { console.log(error.code + ': ' + error.message); } };
    await node.run((self) => {
      tried(() => second.self());
      tried(() => second.spawn(() => 1));
      const other = new second.Pid(second.atom('x@y'), 1, 1, 1);
      tried(() => self.send(other, 1));
      tried(() => self.monitor(other));
      tried(() => self.link(other));
      tried(() => self.send(self.pid, { other }));
    });
    await node.stop();`;
  const [program, [one, two]] = run(t, body);
  assert.equal(await program.ended(), 0, program.output());
  const errors = program
    .output()
    .split('\n')
    .filter((line) => /^(no_|badarg|not_sendable)/.test(line));
  assert.equal(errors.length, 6, program.output());
  for (const line of errors.slice(0, 5)) assert.ok(line.includes(`loaded 2 times, from ${one} and from ${two}`), line);
  assert.match(errors[5] ?? '', /a Pid from another copy of quorate at message\.other/);
});

test('two copies work side by side with one node each, and the warning can be disabled', async (t) => {
  const body = `
    const nodes = [await first.LocalNode.start({ threads: 1 }), await second.LocalNode.start({ threads: 1 })];
    for (const node of nodes) console.log(await node.run(async (self) => { self.send(self.pid, 'mine'); return self.receive(); }));
    for (const node of nodes) await node.stop();`;
  const [program] = run(t, body, { args: ['--disable-warning=QUORATE_COPIES'] });
  assert.equal(await program.ended(), 0, program.output());
  assert.equal(program.output(), 'mine\nmine\ndone\n');
});

test('the no_node error of the store mentions the other copy', async (t) => {
  const body = `const { PaxosKV } = await import('${new URL('../../kv/index.js', import.meta.url).href}');
    await PaxosKV.get('key').then(console.log, console.log);`;
  const [program] = run(t, body);
  await program.printed(/error: 'no_node'[^}]*quorate-copies-/);
});

test('the error for a callback result that is not understood mentions the other copy', async (t) => {
  const from = (part: string): string => `await import('${new URL(`../../${part}/index.js`, import.meta.url).href}')`;
  const body = `const { startQuorate } = ${from('kv')}, { GenServer } = ${from('supervisors')};
    const quorate = await startQuorate({ name: 'n1@127.0.0.1', cookie: 's',
      clusterSize: 1, dataDir: null, bootstrap: 'new', threads: 0, resolve: () => null });
    class Odd extends GenServer { init() { return { of: 'another copy' }; } }
    const say = (error) => console.log(error.message);
    await quorate.node.run(() => Odd.start()).catch(say);
    await quorate.stop();`;
  const [program] = run(t, body);
  await program.printed(/it must return .*may be another copy/);
});
