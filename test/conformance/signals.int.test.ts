/** Compares the signals between threads and between nodes with the answers recorded from OTP 25. */
import { test } from 'node:test';
import { assertConforms, filesFor, groupOf, loadSignalsKit } from './kit.ts';

const kit = loadSignalsKit();

/** Each scenario starts threads or OS processes, so this takes a sample of each group. The soak test runs all. */
function sampleOf(all: typeof kit.files): typeof kit.files {
  return all.filter((file, index) => index % 12 === 0 || groupOf(file) !== groupOf(all[index - 1] ?? file));
}

test('signals match OTP 25 with every process on its own thread', () =>
  assertConforms(kit, 'threads', sampleOf(filesFor(kit, 'threads'))));

test('signals match OTP 25 between nodes that are killed, disconnected and partitioned', () =>
  assertConforms(kit, 'nodes', sampleOf(filesFor(kit, 'nodes'))));
