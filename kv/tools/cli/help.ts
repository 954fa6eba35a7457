/** The output of `help` in the REPL: the most useful functions, followed by all global names. */
import { Listing } from './inspect.ts';

const FIRST: readonly (readonly [code: string, what: string])[] = [
  ['put("apple", 1)', 'a key that the cluster agrees on; the first value stays'],
  ['get("apple"), keys()', 'what is there'],
  ['kv.set("n", 1)', 'a value that changes; also get, update, compareAndSet, delete, list, watch'],
  ['quorate.status', 'the members, the quorum, and what is waited for'],
  ['ps(), tree(), info(pid)', 'the processes of this node'],
  ['spawn(async (self) => ...)', 'starts a process; self() is the one of this shell'],
  ['.help, .exit', "the shell's own commands; Ctrl-C stops what runs"],
];

/** `bindings` are the global names of the REPL. */
export function createHelp(bindings: Readonly<Record<string, unknown>>): Listing {
  const width = Math.max(...FIRST.map(([code]) => code.length)) + 2;
  const names = Object.keys(bindings).sort((a, b) => a.localeCompare(b));
  return new Listing([...FIRST.map(([code, what]) => code.padEnd(width) + what), '', ...wrap(names)]);
}

function wrap(names: readonly string[]): string[] {
  const lines = ['Also bound:'];
  for (const name of names) {
    const last = lines.at(-1) as string;
    if (last.length + name.length > 100) lines.push(`  ${name}`);
    else lines[lines.length - 1] = `${last} ${name}`;
  }
  return lines;
}
