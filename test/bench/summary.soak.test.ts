/** Runs the default benchmark with tiny workloads. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const main = fileURLToPath(new URL('../../bench/main.js', import.meta.url));

test('the default run needs only Node.js, leads with Paxos rounds and has a rate in every row', async () => {
  // With an empty PATH the benchmark cannot find Erlang, Redis or etcd.
  const env = { ...process.env, PATH: '' };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [main, '--smoke'], { env });
  const [table = ''] = stdout.split('\n\n');
  const [header = [], ...rows] = table.split('\n').map((line) => line.split(/ {2,}/));
  assert.match(rows[0]?.[0] ?? '', /Paxos/);
  assert.match(rows[0]?.[1] ?? '', /default options/);
  assert.equal(rows.length, 11);
  for (const row of rows) {
    const rate = Number(row[header.indexOf('ops/s')]?.replaceAll(',', ''));
    assert.ok(rate > 0, row.join(' | '));
  }
  assert.match(stderr, /kv\/put/);
});
