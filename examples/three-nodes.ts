/** Runs an example on a local cluster of three nodes in one terminal. Each node is an OS process. */
import { fork, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startQuorate, type Quorate } from 'quorate';

/** The work of one node. `number` is 1, 2 or 3. */
type Work = (quorate: Quorate, number: number) => Promise<void>;

/**
 * Runs `work` on all three nodes concurrently, and resolves when all have finished. `main` is the URL of the example,
 * which is forked once per node. If one node is killed, the other two continue.
 */
export async function onThreeNodes(main: string, work: Work): Promise<void> {
  const [, , number, cookie, dataDir] = process.argv;
  if (number !== undefined && cookie !== undefined && dataDir !== undefined)
    return runNode(Number(number), cookie, dataDir, work);
  // A temporary directory, so that every run starts with an empty store.
  const directory = await mkdtemp(join(tmpdir(), 'quorate-example-'));
  const secret = randomUUID();
  const nodes = ['1', '2', '3'].map((one) => fork(fileURLToPath(main), [one, secret, join(directory, one)]));
  const ended = Promise.all(nodes.map((node) => once(node, 'exit')));
  const done = nodes.map((node) => Promise.race([once(node, 'message'), untilGone(node, nodes)]));
  try {
    await Promise.all(done);
  } finally {
    // The nodes stop only now, because a node that is still working needs a quorum.
    for (const node of nodes) if (node.connected) node.disconnect();
    await ended;
    await rm(directory, { recursive: true });
  }
}

async function runNode(number: number, cookie: string, dataDir: string, work: Work): Promise<void> {
  const isOver = once(process, 'disconnect');
  const quorate = await startQuorate({
    name: `example${number}@127.0.0.1`,
    // Without `peers`, the members are example1, example2 and example3 on this machine.
    clusterSize: 3,
    cookie,
    dataDir,
    logger: false,
    // The nodes start faster without worker threads.
    threads: 0,
    // A busy machine may pause a node for seconds, which must not cost it its locks.
    leaseMs: 10_000,
  });
  await quorate.ready();
  await Promise.race([work(quorate, number).then(() => process.send?.('done')), isOver]);
  await isOver;
  await quorate.stop();
  process.exit();
}

/** Resolves when the node has exited. Rejects if it has failed, or if the nodes that are left have no quorum. */
async function untilGone(node: ChildProcess, all: readonly ChildProcess[]): Promise<void> {
  const [code, signal] = (await once(node, 'exit')) as [number | null, string | null];
  if (code === 0) return;
  if (signal === null) throw new Error(`A node of the example exited early with code ${code}.`);
  if (all.filter(({ signalCode }) => signalCode !== null).length > 1)
    throw new Error('Two of the three nodes were killed, so the third has no quorum.');
  console.error(`The node with the pid ${node.pid} was ended by ${signal}. The other two nodes continue.`);
}
