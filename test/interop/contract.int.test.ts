/** A real Erlang node runs the interoperability contract against the responder. The checks are in contract.erl. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasErlang, WHOLE_FILE } from '../kit/programs.ts';
import { driveContract, startResponder } from './responder-kit.ts';
import { SYSTEM_THREADS } from '../kit/soak.ts';

/** The groups of the contract, and the minimum number of checks in each. */
const GROUPS: Readonly<Record<string, number>> = {
  basic: 9,
  echo: 85,
  monitor: 24,
  link: 22,
  order: 4,
  big: 4,
  gen_server: 8,
  spawn: 5,
  rpc: 5,
};

const shared = await startResponder(WHOLE_FILE);

for (const threads of SYSTEM_THREADS) {
  test(`the contract passes when an Erlang node runs it (threads: ${threads})`, async (t) => {
    if (!hasErlang(t)) return;
    const { epmdPort } = await startResponder(t, { more: ['--threads', String(threads)] });
    const output = await driveContract(t, epmdPort, Object.keys(GROUPS));
    assert.deepEqual(output.match(/^FAILED.*/gm), null);
    for (const [group, least] of Object.entries(GROUPS)) {
      const found = new RegExp(`^group ${group}: (\\d+) checks$`, 'm').exec(output);
      assert.ok(Number(found?.[1]) >= least, `${group}: ${found?.[0]}\n${output}`);
    }
    assert.ok((output.match(/^ok /gm) ?? []).length >= 160, output);
  });
}

test('the contract passes when two Erlang nodes run it concurrently', async (t) => {
  if (!hasErlang(t)) return;
  const outputs = await Promise.all(
    [
      ['order', 'gen_server'],
      ['monitor', 'link'],
    ].map((groups) => driveContract(t, shared.epmdPort, groups)),
  );
  for (const output of outputs) assert.doesNotMatch(output, /^FAILED/m);
});

test('control: a check with a wrong expectation fails', async (t) => {
  if (!hasErlang(t)) return;
  assert.match(
    await driveContract(t, shared.epmdPort, ['control']),
    /^FAILED a wrong expectation is noticed: \{\{badmatch,1\}/m,
  );
});
