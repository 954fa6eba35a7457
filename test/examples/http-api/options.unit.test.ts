/** Checks the command line of examples/http-api. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseCommand, UsageError, type ServeOptions } from '../../../examples/http-api/options.ts';

function parse(...args: string[]): ServeOptions {
  const command = parseCommand(['--cookie', 'C', ...args]);
  assert.equal(command.kind, 'serve');
  return (command as Extract<typeof command, { kind: 'serve' }>).options;
}

test('the peers are left to the library unless they are given', () => {
  assert.equal(parse('--name', 'n1@h').peers, undefined);
  assert.deepEqual(parse('--name', 'a@h', '--peers', 'a@h, b@h,c@h').peers, ['a@h', 'b@h', 'c@h']);
});

test('the default data directory depends on the name and the cookie, and does not reveal the cookie', () => {
  const { dataDir } = parse('--name', 'a@h');
  assert.equal(parse('--name', 'a@h').dataDir, dataDir);
  assert.notEqual(parse('--name', 'b@h').dataDir, dataDir);
  const other = parseCommand(['--name', 'a@h', '--cookie', 'topsecret']);
  assert.ok(
    other.kind === 'serve' && other.options.dataDir !== dataDir && !other.options.dataDir.includes('topsecret'),
  );
  assert.equal(parse('--name', 'a@h', '--data-dir', '/somewhere').dataDir, '/somewhere');
});

for (const [what, args] of [
  ['no name', ['--cookie', 'C']],
  ['no cookie', ['--name', 'n1@127.0.0.1']],
  ['a name without a host', ['--name', 'n1', '--cookie', 'C']],
  ['a peer without a host', ['--name', 'n1@h', '--cookie', 'C', '--peers', 'n2']],
  ['an invalid port', ['--name', 'n1@127.0.0.1', '--cookie', 'C', '--port', '80x']],
  ['a cluster size of 0', ['--name', 'n1@127.0.0.1', '--cookie', 'C', '--cluster-size', '0']],
  ['an unknown option', ['--name', 'n1@127.0.0.1', '--cookie', 'C', '--colour', 'red']],
] as const) {
  test(`the command line is rejected if it has ${what}`, () => assert.throws(() => parseCommand(args), UsageError));
}
