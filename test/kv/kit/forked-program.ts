/** A `node:cluster` worker that reports the port of its dashboard, or the error code if it fails to start. */
import cluster from 'node:cluster';
import { startQuorate } from '../../../kv/index.ts';

const [epmd, health] = [
  { port: Number(process.env['EPMD']) },
  { port: Number(process.env['HEALTH']), host: '127.0.0.1' },
];
const name = `w${cluster.worker?.id}@127.0.0.1`;
const report = await startQuorate({
  name,
  cookie: 'secret',
  clusterSize: 1,
  dataDir: null,
  bootstrap: 'new',
  logger: false,
  epmd,
  health,
}).then(
  async (quorate) => new URL((await quorate.observe()).url).port,
  (error: unknown) => (error as { code: string }).code,
);
process.send?.(report);
