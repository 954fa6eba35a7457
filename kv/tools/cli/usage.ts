/** The help text, generated from the tables of options and exit codes. */
import { EXIT_CODES } from './exit-codes.ts';
import { ACTIONS, COMMANDS as ALL_COMMANDS, OPTIONS } from './option-table.ts';

const COMMANDS: readonly (readonly [form: string, help: string])[] = [
  ['quorate', 'runs the tour: a demo of a three-node cluster on this machine'],
  ['quorate node NUMBER', 'starts node n<NUMBER>@127.0.0.1; _ takes the next free number'],
  ['quorate node --peers LIST', 'starts the node of LIST that belongs to this machine'],
  ['quorate lock NAME -- COMMAND', 'runs COMMAND while holding the cluster-wide lock NAME'],
  ['quorate locks', 'lists the locks with their holders, fencing tokens and waiters'],
  ['quorate singletons', 'lists the singletons (Paxtor.name) and their nodes'],
  ['quorate schedules', 'lists the schedules with their next and recent runs'],
  ['quorate schedules run NAME', 'runs a schedule now; pause NAME and resume NAME work the same way'],
  ...Object.entries(ACTIONS).flatMap(([command, actions]) =>
    Object.entries(actions).map(
      ([action, { form, help }]) => [`quorate ${command} ${action} ${form}`.trimEnd(), help] as const,
    ),
  ),
  ['quorate doctor', 'checks the settings, servers, disk and clocks of a deployment'],
  ['quorate observe', 'serves the dashboard'],
  ['quorate status [HOST:PORT]', 'shows the members or instances, the buckets and the problems'],
  ['quorate resize N', 'changes the number of voters'],
  ['quorate replace A B', 'gives the vote of node A to the non-voting node B'],
  ['quorate backup FILE', 'saves the store, as it is at one moment, to FILE'],
  ['quorate restore FILE', 'writes FILE to an empty store in any mode'],
  ['quorate force-reset', 'unsafe: continues with the data of --members, and may lose keys'],
  ['quorate reset', 'deletes the data of stopped nodes; their keys need --data-dir'],
];

const LOCK: readonly string[] = [
  'lock exits with the exit code of COMMAND: 128 + n after signal n, 127 if it is not found, 126 if it cannot be run.',
  'COMMAND gets the fencing token in QUORATE_LOCK_TOKEN. It inherits the standard streams, but has no controlling',
  'terminal. When it exits, the rest of its process group is stopped and the lock is released. If the lease is not',
  'renewed for 70% of --lease, the group gets SIGTERM, and then SIGKILL before another node can get the lock. The',
  'group is also killed if quorate is killed; that needs sh, and misses daemons (setsid) and other users (sudo).',
  'While quorate is paused (SIGSTOP), COMMAND keeps running. Use the token to protect its writes.',
  '',
];

function table(rows: readonly (readonly [string, string])[]): string[] {
  const width = Math.max(...rows.map(([left]) => left.length));
  return rows.map(([left, right]) => `  ${left.padEnd(width)}  ${right}`);
}

/** Lists the commands that take an option, or those that do not if that list is shorter. */
function commandsText(commands: readonly string[]): string {
  const others = ALL_COMMANDS.filter((command) => !commands.includes(command));
  return commands.length <= others.length + 1 ? commands.join(', ') : `not ${others.join(', ')}`;
}

export function usage(): string {
  const options = OPTIONS.map(({ name, value, help, commands }) => {
    const belongs = commands.includes('tour') && commands.includes('node') ? '' : ` [${commandsText(commands)}]`;
    return [`--${name}${value === undefined ? '' : ` ${value}`}`, help + belongs] as const;
  });
  return [
    'Usage: quorate [command] [options]',
    '',
    'Commands:',
    ...table(COMMANDS),
    '',
    'Options:',
    ...table(options),
    '',
    'A KEY, VALUE or ARGUMENT that looks like JSON is read as JSON, and any other is a string. A value that JSON lacks',
    `is written as in '{"$date":"2027-01-05T00:00:00Z"}'. With --json, a listing has one line for each item.`,
    '',
    'node also runs piped code line by line, prints each result, and stops at the end of the input:',
    `  printf 'await put("apple", 1)\\n' | quorate node 2`,
    'Signals are handled only while the code awaits something.',
    '',
    ...LOCK,
    'Exit codes:',
    ...table(Object.values(EXIT_CODES).map(({ code, meaning }) => [String(code).padStart(3), meaning] as const)),
    '',
  ].join('\n');
}
