/** Checks the size limit of the Paxos core, and the line counter. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countCodeLines, measureDirectory } from '../../scripts/size.ts';

/** The limit covers the whole protocol: rounds, reads, lifetimes, garbage collection, epochs and state transfer. */
const CORE_LINES_MAX = 1500;

test('the Paxos core can be read in one sitting', () => {
  const { codeLines } = measureDirectory('kv/paxos');
  assert.ok(codeLines > 500 && codeLines <= CORE_LINES_MAX, `kv/paxos has ${codeLines} lines of code`);
});

test('comments and blank lines do not count as code', () => {
  assert.equal(
    countCodeLines('/** A file. */\n\n// why\nconst a = 1; // here\n  /*\n   * more\n   */\nconst b = 2;\n'),
    2,
  );
});
