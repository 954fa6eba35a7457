/** Snapshots of simulated directories. */
import { FaultyDisk } from '../../kv/tools/testing/faulty-disk.ts';
import { Random } from '../../kv/tools/testing/random.ts';

/** Copies the synced files of this moment to a new disk. */
export async function snapshotOf(disk: FaultyDisk): Promise<FaultyDisk> {
  const files = disk.names().map((name) => [name, disk.syncedBytes(name)] as const);
  const copy = new FaultyDisk(new Random(1));
  const directory = copy.open(() => Promise.resolve());
  for (const [name, bytes] of files) {
    if (bytes === undefined) continue;
    const file = await directory.create(name);
    await file.write(bytes);
    await file.sync();
    await file.close();
  }
  await directory.sync();
  return copy;
}
