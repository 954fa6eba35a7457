/** The output of `help` in the REPL: the most useful functions, followed by all global names. */
import { Listing } from './inspect.ts';

const FIRST: readonly (readonly [code: string, what: string])[] = [
  ['put("apple", 1)', 'writes a write-once key and returns the value that won'],
  ['get("apple"), keys()', 'reads a key; lists all keys'],
  ['kv.set("n", 1)', 'writes a mutable key; kv also has get, update, compareAndSet, delete, list, watch'],
  ['quorate.status', 'shows the members, the quorum and current problems'],
  ['ps(), tree(), info(pid)', 'inspects the processes of this node'],
  ['spawn(async (self) => ...)', 'starts a process; self() returns the process of this shell'],
  ['.help, .exit', 'REPL commands; Ctrl-C interrupts running code'],
];

/** `bindings` are the global names of the REPL. */
export function createHelp(bindings: Readonly<Record<string, unknown>>): Listing {
  const width = Math.max(...FIRST.map(([code]) => code.length)) + 2;
  const names = Object.keys(bindings).sort((a, b) => a.localeCompare(b));
  return new Listing([...FIRST.map(([code, what]) => code.padEnd(width) + what), '', ...wrap(names)]);
}

function wrap(names: readonly string[]): string[] {
  const lines = ['Globals:'];
  for (const name of names) {
    const last = lines.at(-1) as string;
    if (last.length + name.length > 100) lines.push(`  ${name}`);
    else lines[lines.length - 1] = `${last} ${name}`;
  }
  return lines;
}
