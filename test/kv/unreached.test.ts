/** A node that reaches nobody says what its dials have found: the others may well run. */
import { test } from 'node:test';
import { startQuorate } from '../../kv/index.ts';
import { tcpTransport } from '../../runtime/transport/tcp.ts';
import type { Transport } from '../../runtime/transport/transport.ts';
import { freePort } from '../kit/ports.ts';
import { until } from '../kit/wait.ts';

const COMMON = { name: 'n1@127.0.0.1', cookie: 'secret', stateDir: null, bootstrap: 'new', threads: 0 } as const;

for (const [reason, hasEpmd, words] of [
  ['host_unknown', true, 'no address is found for the host'],
  ['timeout', true, "the host does not answer at EPMD's port"],
  ['timeout', false, "no answer at the node's own port"],
] as const) {
  test(words, async (t) => {
    const nobody = { host: '127.0.0.1', port: await freePort() };
    const transport: Transport = {
      listen: (address, onConnection) => tcpTransport.listen(address, onConnection),
      dial: (address, events) =>
        address.host === 'far'
          ? tcpTransport.dial(nobody, { ...events, onClose: () => events.onClose(reason) })
          : tcpTransport.dial(address, events),
    };
    const way = hasEpmd ? { epmd: { port: await freePort() } } : { resolve: () => ({ host: 'far', port: 1 }) };
    const log: string[] = [];
    const logger = (_level: string, text: string): void => void log.push(text);
    const quorate = await startQuorate({ ...COMMON, ...way, founders: [COMMON.name, 'n2@far'], transport, logger });
    t.after(() => quorate.stop());
    await until(
      () => log.join().includes(`start n2@far (n2@far: ${words}`),
      () => log.join('\n'),
    );
  });
}

test('one that has dialled itself says so', async (t) => {
  const log: string[] = [];
  const logger = (_level: string, text: string): void => void log.push(text);
  const quorate = await startQuorate({ ...COMMON, epmd: false, listen: { port: await freePort() }, logger });
  t.after(() => quorate.stop());
  await until(
    () => log.join().includes('has dialled itself'),
    () => log.join('\n'),
  );
});
