/** Compares the signals between threads and between nodes with the answers recorded from OTP 25. */
import { test } from 'node:test';
import { assertConforms, filesFor, loadSignalsKit } from './kit.ts';

const kit = loadSignalsKit();

/** Each scenario starts threads or OS processes, so this takes a sample. The soak test runs all. */
function sampleOf(all: typeof kit.files): typeof kit.files {
  return all.filter((_, index) => index % 20 === 0);
}

test('signals match OTP 25 with every process on its own thread', () =>
  assertConforms(kit, 'threads', sampleOf(filesFor(kit, 'threads'))));

test('signals match OTP 25 between nodes that are killed, disconnected and partitioned', () =>
  assertConforms(kit, 'nodes', sampleOf(filesFor(kit, 'nodes'))));
