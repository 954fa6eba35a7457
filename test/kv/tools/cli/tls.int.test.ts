/** The CLI with a cluster that requires TLS certificates. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startQuorate } from '../../../../kv/index.ts';
import { makeCertificates, skipWithoutOpenssl } from '../../../kit/certificates.ts';
import { COMMAND } from '../../../kit/package.ts';
import { freePort } from '../../../kit/ports.ts';
import { startProgram } from '../../../kit/programs.ts';

const ALONE = { name: 'n1@127.0.0.1', cookie: 'secret', clusterSize: 1, dataDir: null, bootstrap: 'new' } as const;

test('status reaches a node over TLS with the QUORATE_TLS variables', { skip: skipWithoutOpenssl() }, async (t) => {
  const { directory, nodePaths: tls } = makeCertificates(t);
  const port = await freePort();
  const quorate = await startQuorate({ ...ALONE, tls, logger: false, threads: 0, epmd: { port } });
  t.after(() => quorate.stop());
  await quorate.ready();
  const status = startProgram(t, process.execPath, [COMMAND, 'status', '--name', ALONE.name, '--data-dir', directory], {
    ERL_EPMD_PORT: String(port),
    QUORATE_COOKIE: ALONE.cookie,
    QUORATE_TLS_CERT: String(tls.cert),
    QUORATE_TLS_KEY: String(tls.key),
    QUORATE_TLS_CA: String(tls.ca),
  });
  assert.equal(await status.ended(), 0, status.output());
});
