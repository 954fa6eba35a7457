/** Tests how the batches of a log file are read, and how a torn write is distinguished from corruption. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { frameOf, readBatches, type End } from '../../../kv/storage/batches.ts';

const NAME = '1.wal-1';

async function read(bytes: Uint8Array, name = NAME): Promise<[End, Uint8Array[]]> {
  const file = {
    size: bytes.length,
    read: (position: number, length: number) => Promise.resolve(bytes.subarray(position, position + length)),
    close: () => Promise.resolve(),
  };
  const contents: Uint8Array[] = [];
  return [await readBatches(name, file, (content) => void contents.push(content)), contents];
}

const twoBatchesOf = (content: Uint8Array): Buffer => Buffer.concat([0, 1].map((i) => frameOf(NAME, i, content)));

test('a flipped bit is a torn write in the last batch, and damage in an earlier one', async () => {
  const content = Buffer.from('content');
  const { length } = twoBatchesOf(content);
  for (let at = 0; at < length; at++) {
    const bytes = twoBatchesOf(content);
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
    assert.deepEqual(await read(bytes), at < length / 2 ? ['damaged', []] : ['torn', [content]]);
  }
});

test('the batches of another file are not accepted', async () => {
  assert.deepEqual(await read(twoBatchesOf(Buffer.from('content')), '1.wal-2'), ['torn', []]);
});

test('a value that looks like a batch is read back unchanged, and does not turn a torn write into damage', async () => {
  const value = Buffer.concat([frameOf(NAME, 7, Buffer.alloc(0)), Buffer.alloc(1000, 1)]);
  const log = twoBatchesOf(value);
  assert.deepEqual(await read(log), ['whole', [value, value]]);
  assert.deepEqual(await read(log.subarray(0, -1)), ['torn', [value]]);
  assert.deepEqual(await read(log.subarray(0, 500)), ['torn', []]);
});
