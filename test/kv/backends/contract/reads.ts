/** The contract of `read`, and of the bytes and versions that it returns. */
import assert from 'node:assert/strict';
import { MISSING, type Registers, type RegisterState } from '../../../../kv/backends/registers.ts';
import { VALUE_BYTES_MAX } from '../../../../kv/key.ts';
import { increment, KEY, range, read, write, type Check, type Store } from './store.ts';

async function readsLatestWrite({ clients }: Store): Promise<void> {
  for (const client of clients) assert.deepEqual(await read(client, KEY), MISSING);
  for (const i of range(6)) {
    const written = await write(clients[i % 3] as Registers, KEY, `value ${i}`);
    for (const client of clients) assert.deepEqual(await read(client, KEY), written);
  }
}

async function readsNeverGoBack({ clients }: Store): Promise<void> {
  let latest = 0;
  const observe = async (operation: () => Promise<RegisterState>): Promise<void> => {
    const before = latest;
    const value = Number((await operation()).bytes);
    assert.ok(value >= before, `${value} was read after ${before} had been seen`);
    latest = Math.max(latest, value);
  };
  const readMany = async (client: Registers): Promise<void> => {
    for (let i = 0; i < 60; i++) await observe(() => client.read(KEY));
  };
  const writeMany = async (): Promise<void> => {
    for (let i = 0; i < 30; i++) await observe(async () => (await clients[1].change(KEY, increment)).current);
  };
  await Promise.all([writeMany(), ...clients.map(readMany)]);
}

async function storesOpaqueBytes({ clients: [client, other] }: Store): Promise<void> {
  const everyByte = String.fromCharCode(...range(256));
  // The short values are not terms, are not UTF-8, or are markers in the formats of the backends.
  const values = ['\0', '\xff', '\x83', '\xc3\x28', '-', '?', ',', "'\\", '\r\n', 'null', everyByte];
  for (const bytes of [...values, everyByte.repeat(VALUE_BYTES_MAX / 256)]) {
    const { version } = await write(client, KEY, bytes);
    const found = await other.read(KEY);
    assert.ok(found.bytes === bytes && found.version === version, `${JSON.stringify(bytes.slice(0, 9))} was changed`);
  }
}

async function increasesVersions({ clients, sleep }: Store): Promise<void> {
  let previous = 0;
  for (const i of range(18)) {
    const { version } = await write(clients[i % 2] as Registers, KEY, i % 3 === 2 ? null : 'the same value');
    assert.ok(Number.isSafeInteger(version) && version > previous, `version ${version} followed ${previous}`);
    previous = version;
    // A backend may purge what it remembers of a deleted key.
    if (i === 14) await sleep(3000);
  }
}

export const READ_CHECKS: Readonly<Record<string, Check>> = {
  'every client reads the latest completed write': readsLatestWrite,
  'concurrent reads never go back in time': readsNeverGoBack,
  'values are opaque bytes': storesOpaqueBytes,
  'versions are safe integers that increase, also across deletion': increasesVersions,
};
