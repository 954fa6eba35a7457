/** Parsing of the command line, and the usage text. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import { OPTIONS } from '../../../../kv/tools/cli/option-table.ts';
import { parseCommand } from '../../../../kv/tools/cli/options.ts';
import { usage } from '../../../../kv/tools/cli/usage.ts';

test('the default command is tour', () => {
  assert.deepEqual(parseCommand([]), { command: 'tour', json: false, repl: undefined });
  assert.deepEqual(parseCommand(['--no-repl', '--json']), { command: 'tour', json: true, repl: false });
});

test('the node command takes a number and its options', () => {
  const args = 'node 2 --eval 1+1 --name a@b --cookie c --cluster-size 5 --peers a@b,c@d --listen ::1 --port 4000';
  assert.deepEqual(parseCommand([...args.split(' '), '--data-dir', 'x y', '--wait', '0', '--json']), {
    command: 'node',
    number: 2,
    repl: undefined,
    code: '1+1',
    name: 'a@b',
    cookie: 'c',
    cookieFile: undefined,
    clusterSize: 5,
    peers: ['a@b', 'c@d'],
    listen: '::1',
    port: 4000,
    hasEpmd: true,
    dataDir: 'x y',
    storage: 'disk',
    waitMs: 0,
    json: true,
  });
  const next = parseCommand(['node', '_', '--storage', 'memory']);
  assert.deepEqual(next.command === 'node' && [next.number, next.storage], ['next', 'memory']);
});

test('help and --version take precedence over all other arguments', () => {
  assert.deepEqual(parseCommand(['node', '--help']), { command: 'help' });
  assert.deepEqual(parseCommand(['help']), { command: 'help' });
  assert.deepEqual(parseCommand(['--version', 'conquer']), { command: 'version' });
});

test('lock takes a name, its options, and a command with options of its own', () => {
  const asked = {
    port: undefined,
    name: undefined,
    peers: undefined,
    cookie: undefined,
    cookieFile: undefined,
    dataDir: undefined,
    isLocal: false,
    postgres: undefined,
    redis: undefined,
    namespace: undefined,
  };
  const command = { command: 'lock', ...asked, key: 'job', isShared: false, ifAvailable: false };
  assert.deepEqual(parseCommand(['lock', 'job', '--', 'ls', '--help', '--', '-l']), {
    ...command,
    run: ['ls', '--help', '--', '-l'],
    permits: undefined,
    waitMs: undefined,
    leaseMs: undefined,
    busyCode: 75,
  });
  assert.deepEqual(parseCommand('lock --permits 3 job --wait 0 --conflict-exit-code 1 --lease 9000 -- ls'.split(' ')), {
    ...command,
    run: ['ls'],
    permits: 3,
    ifAvailable: true,
    waitMs: 0,
    leaseMs: 9000,
    busyCode: 1,
  });
});

const wrong: readonly (readonly [args: string, words: RegExp])[] = [
  ['conquer', /unknown command conquer; the commands are tour, node, /],
  ['backup', /one file name/],
  ['restore a b', /one file name/],
  ['node', /needs a number/],
  ['node x', /node number must be an integer/],
  ['node 0', /from 1 to 999, or _, not "0"/],
  ['node 1 2', /one number, not 1 2/],
  ['node 1 --nonsense', /Unknown option '--nonsense'/],
  ['node 1 --eval', /--eval/],
  ['node 1 --json=yes', /--json/],
  ['node 1 --cluster-size three', /--cluster-size must be an integer from 1 to 30, not "three"/],
  ['node 1 --port 70000', /--port must be/],
  ['node 1 --name n1', /--name must be a node name like/],
  ['node 1 --peers a@b,c:d', /--peers must be addresses/],
  ['status db1', /HOST:PORT/],
  ['node 1 --repl --no-repl', /cannot be used together/],
  ['node 1 --repl --eval 1', /cannot be used together/],
  ['node 1 --cookie=', /--cookie must be a non-empty string/],
  ['node 1 --cookie c --cookie-file f', /--cookie and --cookie-file cannot be used together/],
  ['node 1 --data-dir=', /--data-dir must be a path/],
  ['reset --cookie x', /--cookie is not an option of reset/],
  ['--cluster-size 3', /--cluster-size is not an option of tour/],
  ['lock job', /lock takes a name and a command/],
  ['lock job ls', /lock takes a name and a command/],
  ['lock -- ls', /lock takes a name and a command/],
  ['lock job --shared --permits 2 -- ls', /--shared and --permits cannot be used together/],
  ['locks --force', /--force requires --release/],
  ['reset everything', /unexpected argument for reset: everything/],
];

for (const [args, pattern] of wrong) {
  test(`"${args}" is refused in one line that points to the help`, () => {
    assert.throws(
      () => parseCommand(args.split(' ')),
      (error: Error & { exit?: string }) => {
        assert.equal(error.exit, 'usage');
        assert.match(error.message, pattern);
        assert.match(error.message, /^[^\n]+\(see --help\)$/);
        return true;
      },
    );
  });
}

test('the usage names every command, option and exit code, and fits a terminal', () => {
  const text = usage();
  for (const { name } of OPTIONS) assert.ok(text.includes(`--${name} `), name);
  for (const { code, meaning } of Object.values(EXIT_CODES)) assert.ok(text.includes(`${code}  ${meaning}`), meaning);
  for (const command of [
    'node NUMBER',
    'lock NAME',
    'locks',
    'singletons',
    'schedules',
    'schedules run NAME',
    'reset',
    'status',
    'resize N',
    'replace A B',
    'force-reset',
  ])
    assert.ok(text.includes(`quorate ${command}`), command);
  assert.ok(text.split('\n').every((line) => line.length <= 120));
});
