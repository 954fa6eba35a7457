/** Node options from environment variables. */
import assert from 'node:assert/strict';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { devNull, tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { explainCookie, explainUnknownVariables, withEnvironment } from '../../../kv/node/settings.ts';
import { badarg } from '../../kit/errors.ts';

test('options that are not set in code come from the environment', () => {
  const environment = {
    QUORATE_NAME: 'n1@10.0.0.1',
    QUORATE_COOKIE: 'secret',
    QUORATE_CLUSTER_SIZE: '5',
    QUORATE_PEERS: 'n2@10.0.0.2, n3@10.0.0.3',
    QUORATE_BOOTSTRAP: 'join',
    QUORATE_LISTEN: '0.0.0.0:7000',
    QUORATE_DATA_DIR: '',
    QUORATE_TLS_CERT: 'a.pem',
    QUORATE_TLS_KEY: 'b.pem',
    QUORATE_TLS_CA: 'c.pem',
  };
  assert.deepEqual(withEnvironment({ cookie: 'another' }, environment), {
    name: 'n1@10.0.0.1',
    cookie: 'another',
    clusterSize: 5,
    peers: ['n2@10.0.0.2', 'n3@10.0.0.3'],
    bootstrap: 'join',
    listen: { host: '0.0.0.0', port: 7000 },
    tls: { cert: 'a.pem', key: 'b.pem', ca: 'c.pem' },
  });
  assert.deepEqual(withEnvironment({}, {}), {});
});

test('an address has a host, a port, or both', () => {
  const listen = (text: string): unknown => withEnvironment({}, { QUORATE_LISTEN: text }).listen;
  assert.deepEqual(listen('server-1'), { host: 'server-1' });
  assert.deepEqual(listen(':7000'), { port: 7000 });
  assert.deepEqual(listen('::1'), { host: '::1' });
  assert.deepEqual(listen('[::1]:7000'), { host: '::1', port: 7000 });
  for (const wrong of ['server:port', 'server:70000', '[::1', '7000'])
    assert.throws(() => listen(wrong), badarg({ variable: 'QUORATE_LISTEN' }));
});

test('a variable with the suffix _FILE names the file that contains the value', () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-settings-'));
  try {
    const file = join(directory, 'cookie');
    writeFileSync(file, 'secret\n', { mode: 0o600 });
    assert.deepEqual(withEnvironment({}, { QUORATE_COOKIE_FILE: file }), { cookie: 'secret' });
    assert.throws(
      () => withEnvironment({}, { QUORATE_COOKIE_FILE: join(directory, 'none') }),
      /^.*QUORATE_COOKIE_FILE: ENOENT/,
    );
    assert.throws(
      () => withEnvironment({}, { QUORATE_COOKIE_FILE: file, QUORATE_COOKIE: 'x' }),
      badarg({ condition: 'variable_and_file' }),
    );
    assert.throws(
      () => withEnvironment({}, { QUORATE_TLS_CA_FILE: devNull }),
      badarg({ variable: 'QUORATE_TLS_CA', why: /is empty/ }),
    );
    const given = { cookie: 'given', dataDir: null, tls: { cert: 'a', key: 'b', ca: 'c' } };
    const unread = { QUORATE_COOKIE_FILE: devNull, QUORATE_DATA_DIR_FILE: devNull, QUORATE_TLS_CA_FILE: devNull };
    assert.deepEqual(withEnvironment(given, unread), given);
    writeFileSync(file, Uint8Array.of(0xff, 0x80));
    assert.ok(
      explainCookie(withEnvironment({}, { QUORATE_COOKIE_FILE: file }).cookie).some(
        ({ code }) => code === 'cookie_not_utf8',
      ),
    );
    chmodSync(file, 0o666);
    assert.throws(
      () => withEnvironment({}, { QUORATE_COOKIE_FILE: file }),
      badarg({ variable: 'QUORATE_COOKIE', why: /chmod go-w/ }),
    );
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});

test('an unknown variable is reported with a suggestion', () => {
  const meant = { QUORATE_CLUSTERSIZE: '5', QUORATE_COOKY_FILE: 'x', QUORATE_TLS_CRT: 'y' };
  const others = { QUORATE_COOKIE_FILE: 'x', QUORATE_LOCK_TOKEN: 'y', QUORATE_PORT_4369_TCP_ADDR: 'z', HOME: '/' };
  assert.deepEqual(explainUnknownVariables({ ...others, ...meant, QUORATE_PORT: 'tcp://10.0.0.1:4369' }), [
    { code: 'unknown_variable', variable: 'QUORATE_CLUSTERSIZE', suggestion: 'QUORATE_CLUSTER_SIZE' },
    { code: 'unknown_variable', variable: 'QUORATE_COOKY_FILE', suggestion: 'QUORATE_COOKIE' },
    { code: 'unknown_variable', variable: 'QUORATE_TLS_CRT', suggestion: 'QUORATE_TLS_CERT' },
  ]);
});

test('an invalid value is rejected with the name of its variable', () => {
  assert.throws(
    () => withEnvironment({}, { QUORATE_CLUSTER_SIZE: 'three' }),
    badarg({ variable: 'QUORATE_CLUSTER_SIZE' }),
  );
  assert.throws(
    () => withEnvironment({}, { QUORATE_TLS_KEY: 'b.pem' }),
    badarg({ condition: 'incomplete_tls_variables' }),
  );
});
