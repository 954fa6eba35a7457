/** Tests certificates that expire, are renewed or are invalid. */
import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { appendFileSync, readFileSync } from 'node:fs';
import { describe, test, type TestContext } from 'node:test';
import { realEnv } from '../../../runtime/env.ts';
import { LocalNode, type TlsOptions } from '../../../runtime/index.ts';
import { readPems, watchPems } from '../../../runtime/transport/certificates.ts';
import { crossSigned, makeCertificate, makeCertificates, skipWithoutOpenssl } from '../../kit/certificates.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { badarg, errorWith } from '../../kit/errors.ts';
import { LogRecorder } from '../../kit/log.ts';

const LOOPBACK_SAN = 'IP:127.0.0.1';

/** Writes a node certificate signed by `issuer`, and appends an expired intermediate CA to its chain. */
function makeChained(directory: string, issuer: 'expired' | 'authority'): void {
  makeCertificate(directory, 'expired', 'authority', LOOPBACK_SAN, { days: 0, more: 'basicConstraints=CA:TRUE' });
  makeCertificate(directory, 'node', issuer, LOOPBACK_SAN);
  appendFileSync(`${directory}/node.pem`, readFileSync(`${directory}/expired.pem`));
}

async function startTwo(
  t: TestContext,
  first: TlsOptions,
  second: TlsOptions,
): Promise<[LocalNode, LocalNode, LogRecorder]> {
  const log = new LogRecorder();
  const common = { cookie: 'secret', epmd: { port: await freePort() }, threads: 1 };
  const start = async (name: string, tls: TlsOptions): Promise<LocalNode> => {
    const node = await LocalNode.start({ ...common, name, tls, logger: log.logger });
    t.after(() => node.stop());
    return node;
  };
  return [await start('a@127.0.0.1', first), await start('b@127.0.0.1', second), log];
}

describe('certificates', { skip: skipWithoutOpenssl() }, () => {
  test('an expired certificate is logged, a valid renewal applies without a restart, and an invalid one is ignored', async (t) => {
    const { directory, node, nodePaths } = makeCertificates(t);
    makeCertificate(directory, 'node', 'authority', LOOPBACK_SAN, { days: 0 });
    const [a, b, log] = await startTwo(t, nodePaths, node);
    await until(() => log.has('tls_expired', { ca: null, file: nodePaths.cert }), log.describe);
    makeCertificate(directory, 'node', 'authority', LOOPBACK_SAN);
    await until(() => b.connect(a.name), log.describe);
    makeCertificate(directory, 'node', 'authority', LOOPBACK_SAN, { days: 0 });
    await b.disconnect(a.name);
    await until(() => log.has('tls_unreadable'), log.describe);
    assert.equal(await a.connect(b.name), true);
    a.killThread(a.systemThread);
    await until(() => b.nodes().length === 0);
    await until(() => b.connect(a.name), log.describe);
  });

  test('a renewal is logged and ignored if its key usage is narrower or its CA is expired or missing', async (t) => {
    const { directory, node, nodePaths } = makeCertificates(t);
    const [a, b, log] = await startTwo(t, nodePaths, node);
    makeCertificate(directory, 'node', 'authority', LOOPBACK_SAN, { usage: 'serverAuth' });
    await until(() => log.has('tls_unreadable', { detail: /as a client certificate/ }), log.describe);
    makeChained(directory, 'expired');
    await until(() => log.has('tls_unreadable', { detail: /CN=expired is valid only/ }), log.describe);
    makeCertificate(directory, 'node', 'stranger-authority', LOOPBACK_SAN);
    await until(() => log.has('tls_unreadable', { detail: /lacks a CA certificate/ }), log.describe);
    assert.equal(await a.connect(b.name), true);
  });

  test('a renewal that includes its own root is ignored until that root is trusted', async (t) => {
    const { directory, node, nodePaths } = makeCertificates(t);
    const root = readFileSync(`${directory}/stranger-authority.pem`, 'utf8');
    const [a, b, log] = await startTwo(t, nodePaths, { ...node, ca: root });
    makeCertificate(directory, 'node', 'stranger-authority', LOOPBACK_SAN);
    appendFileSync(nodePaths.cert, root);
    await until(() => log.has('tls_unreadable', { detail: /root certificate is not in tls.ca/ }), log.describe);
    assert.equal(await b.connect(a.name), false);
    appendFileSync(nodePaths.ca, root);
    await until(() => b.connect(a.name), log.describe);
  });

  test('a renewal is ignored if its CA has a narrower key usage, but a cross-signed CA is accepted', async (t) => {
    const { directory, node, nodePaths } = makeCertificates(t);
    const [a, b, log] = await startTwo(t, nodePaths, node);
    makeCertificate(directory, 'between', 'authority', LOOPBACK_SAN, {
      usage: 'serverAuth',
      more: 'basicConstraints=CA:TRUE',
    });
    makeCertificate(directory, 'node', 'between', LOOPBACK_SAN);
    appendFileSync(nodePaths.cert, readFileSync(`${directory}/between.pem`));
    await until(() => log.has('tls_unreadable', { detail: /as a client certificate/ }), log.describe);
    appendFileSync(nodePaths.ca, crossSigned(directory, 'authority', 'stranger-authority'));
    // The new certificate has a different host, so tls_wrong_host shows that it is in use.
    makeCertificate(directory, 'node', 'authority', 'DNS:elsewhere.example');
    await until(async () => {
      await b.disconnect(a.name);
      return !(await b.connect(a.name)) && log.has('tls_wrong_host');
    }, log.describe);
  });

  test('a certificate that only peers trust replaces an expired one, and is not replaced by an expired one', async (t) => {
    const { directory, node, nodePaths } = makeCertificates(t);
    makeCertificate(directory, 'node', 'authority', LOOPBACK_SAN, { days: 0 });
    const [a, b, log] = await startTwo(t, nodePaths, { ...node, ca: `${directory}/stranger-authority.pem` });
    makeCertificate(directory, 'node', 'stranger-authority', LOOPBACK_SAN);
    await until(() => b.connect(a.name), log.describe);
    makeCertificate(directory, 'node', 'stranger-authority', LOOPBACK_SAN, { days: 0 });
    await until(() => log.has('tls_unreadable', { detail: /It is valid only from/ }), log.describe);
  });

  test('the expiry of a CA is reported in advance', async (t) => {
    const { directory, nodePaths } = makeCertificates(t);
    makeCertificate(directory, 'between', 'authority', LOOPBACK_SAN, { days: 1, more: 'basicConstraints=CA:TRUE' });
    makeCertificate(directory, 'node', 'between', LOOPBACK_SAN);
    appendFileSync(nodePaths.cert, readFileSync(`${directory}/between.pem`));
    const pems = await readPems(nodePaths);
    const reportedAfter = (hours: number): string => {
      const reported: string[] = [];
      const clock = t.mock.method(realEnv, 'systemTime', () => Date.now() + hours * 3_600_000);
      watchPems(
        pems,
        () => undefined,
        (event) => reported.push(event.code, 'ca' in event ? String(event.ca) : ''),
      ).cancel();
      clock.mock.restore();
      return reported.join(': ');
    };
    assert.equal(reportedAfter(21), '');
    assert.equal(reportedAfter(22), 'tls_expires: CN=between');
  });

  test('an expired CA is logged, and is harmless if no certificate depends on it', async (t) => {
    const { directory, node, nodePaths } = makeCertificates(t);
    makeChained(directory, 'expired');
    const [a, b, log] = await startTwo(t, nodePaths, node);
    await until(() => log.has('tls_expired', { ca: 'CN=expired' }), log.describe);
    makeChained(directory, 'authority');
    await until(() => b.connect(a.name), log.describe);
  });

  test('extra PEM content that OpenSSL accepts is tolerated at startup and on renewal', async (t) => {
    const { directory, node, nodePaths } = makeCertificates(t);
    makeCertificate(directory, 'node', 'stranger-authority', LOOPBACK_SAN);
    appendFileSync(nodePaths.cert, readFileSync(`${directory}/node.csr`));
    const marked = `\uFEFF${node.ca.replaceAll(' CERTIFICATE', ' TRUSTED CERTIFICATE')}`;
    const ca = marked + readFileSync(`${directory}/stranger-authority.pem`, 'utf8');
    const [a, b, log] = await startTwo(t, { ...nodePaths, ca }, node);
    makeCertificate(directory, 'node', 'authority', LOOPBACK_SAN);
    await until(() => b.connect(a.name), log.describe);
  });

  test('mistakes in the TLS options are reported and never disable a check', async (t) => {
    const { node } = makeCertificates(t);
    const mistakes: [object, (error: unknown) => true][] = [
      [{ verifyHost: '' }, badarg({ argument: 'verifyHost' })],
      [{ passphrase: 987654 }, badarg({ argument: 'tls.passphrase', received: 'a number' })],
      [{ ca: undefined }, badarg({ requires: 'tls.ca' })],
      [{ ca: `\n\n  ${node.ca}${node.ca}` }, errorWith('bad_certificate', { option: 'tls.ca', why: /line 3/ })],
      [{ ca: [node.ca] }, badarg({ argument: 'tls.ca', received: 'an array' })],
      [{ key: node.key.replaceAll('\n', '\\n') }, errorWith('bad_certificate', { condition: 'pem_escaped_newlines' })],
    ];
    for (const [mistake, refusal] of mistakes)
      await assert.rejects(startTwo(t, { ...node, ...mistake }, node), refusal);
  });

  test('a dialer reports a certificate that is not valid for servers', async (t) => {
    const { directory, node, nodePaths } = makeCertificates(t);
    makeCertificate(directory, 'node', 'authority', LOOPBACK_SAN, { usage: 'clientAuth' });
    const [a, b, log] = await startTwo(t, nodePaths, node);
    assert.equal(await b.connect(a.name), false);
    await until(() => log.has('tls_bad_certificate', { verifyError: 'INVALID_PURPOSE' }), log.describe);
  });

  test('an intermediate CA without its root is reported', async (t) => {
    const { directory, nodePaths } = makeCertificates(t);
    makeCertificate(directory, 'between', 'authority', LOOPBACK_SAN, { more: 'basicConstraints=CA:TRUE' });
    makeCertificate(directory, 'node', 'between', LOOPBACK_SAN);
    const tls = { ...nodePaths, ca: `${directory}/between.pem` };
    const [a, b, log] = await startTwo(t, tls, tls);
    assert.equal(await b.connect(a.name), false);
    await until(() => log.has('tls_bad_certificate', { verifyError: 'UNABLE_TO_GET_ISSUER_CERT' }), log.describe);
  });

  test('a node fails to start with a key of the wrong type, or a CA that is truncated or has lost its newlines', async (t) => {
    const { node } = makeCertificates(t);
    const key = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' });
    for (const invalid of [{ key }, { ca: node.ca.replaceAll('\n', ' ') }, { ca: node.ca + node.ca.slice(0, 200) }])
      await assert.rejects(startTwo(t, { ...node, ...invalid }, node), { code: 'bad_certificate' });
  });
});
