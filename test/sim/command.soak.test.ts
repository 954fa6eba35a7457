/** Runs the simulator's CLI in a child process. */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { CLUSTER_CONTROLS } from './cluster/controls.ts';
import { CONTROLS } from './controls/index.ts';
import { SCENARIOS } from './scenarios.ts';

const MAIN = fileURLToPath(new URL('main.js', import.meta.url));

function run(...args: readonly string[]): { code: number | null; out: string; err: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, [MAIN, ...args], {
    encoding: 'utf8',
    timeout: 600_000,
  });
  return { code: status, out: stdout, err: stderr };
}

describe('the simulator CLI', () => {
  it('lists the scenarios by default, and the negative controls with --controls', () => {
    const { code, out } = run();
    assert.equal(code, 0);
    for (const { name } of SCENARIOS) assert.ok(out.includes(name), name);
    const controls = run('--controls').out;
    for (const { name } of [...CONTROLS, ...CLUSTER_CONTROLS]) assert.ok(controls.includes(name), name);
  });

  it('records and replays a run, and reports the first event that differs', () => {
    const directory = mkdtempSync(join(tmpdir(), 'quorate-sim-test-'));
    try {
      const file = join(directory, 'events');
      assert.equal(run('protocol', 'record', '3', '--file', file).code, 0);
      assert.equal(run('protocol', 'replay', '--file', file).code, 0);
      const lines = readFileSync(file, 'utf8').split('\n');
      lines[20] = 'what did not happen';
      writeFileSync(file, lines.join('\n'));
      const { code, err } = run('protocol', 'replay', '--file', file);
      assert.equal(code, 1);
      assert.match(err, /event 20 .*\n.*what did not happen/);
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  });

  it('exits with code 1 on a violation, and prints commands that replay the original and the shrunk run', () => {
    const { code, err } = run('protocol', '--off', 'no-promise-check', '--seeds', '100');
    assert.equal(code, 1);
    const replay = /replay: npm run sim -- (.*)/g;
    const commands = [...err.matchAll(replay)].map(([, command = '']) => command.split(' '));
    assert.equal(commands.length, 2);
    for (const command of commands) assert.equal(run(...command, '--no-shrink').code, 1, command.join(' '));
    assert.notDeepEqual(commands[0], commands[1]);
  });

  it('prints the result as JSON with --json', () => {
    const result = JSON.parse(run('protocol', '--seeds', '3', '--json').out) as Record<string, unknown>;
    assert.deepEqual([result['ok'], result['scenario'], result['seeds']], [true, 'protocol', 3]);
  });

  it('exits with code 2 on invalid arguments', () => {
    assert.equal(run('no/such/scenario').code, 2);
    assert.equal(run('all', '--seeds', 'x').code, 2);
    assert.equal(run('protocol', '--off', 'no-such-control').code, 2);
  });

  it('soaks until it receives SIGTERM, and then prints a summary', async () => {
    const child = spawn(process.execPath, [MAIN, 'soak', 'protocol'], { stdio: ['ignore', 'pipe', 'inherit'] });
    let out = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      if (out === '') child.kill('SIGTERM');
      out += text;
    });
    const code = await new Promise((resolve) => child.on('close', resolve));
    assert.equal(code, 0);
    assert.match(out, /ended without a violation/);
  });
});
