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

test('what a node remembers is kept by its name and its cookie, without showing the cookie', () => {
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
  ['a name without host', ['--name', 'n1', '--cookie', 'C']],
  ['a peer without host', ['--name', 'n1@h', '--cookie', 'C', '--peers', 'n2']],
  ['a port that is none', ['--name', 'n1@127.0.0.1', '--cookie', 'C', '--port', '80x']],
  ['a cluster of none', ['--name', 'n1@127.0.0.1', '--cookie', 'C', '--cluster-size', '0']],
  ['an unknown option', ['--name', 'n1@127.0.0.1', '--cookie', 'C', '--colour', 'red']],
] as const) {
  test(`wrong arguments are refused: ${what}`, () => assert.throws(() => parseCommand(args), UsageError));
}
