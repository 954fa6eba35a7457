/** Node options from environment variables and from code, as people save and type them. */
import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { devNull } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { assertSpelling, type QuorateOptions } from '../../../kv/node/quorate-options.ts';
import { readSetting, readSettings } from '../../../kv/node/settings.ts';
import { defaultDataDir } from '../../../kv/storage/default-directory.ts';
import { temporaryDirectory } from '../../kit/directories.ts';
import { badarg } from '../../kit/errors.ts';

type Environment = Readonly<Record<string, string>>;

const read = (environment: Environment, code: object = {}): QuorateOptions => readSettings(code, environment).options;
const refused = (environment: Environment, code: object, details: Record<string, unknown>): void =>
  assert.throws(() => read(environment, code), badarg(details));

const POSTGRES = 'postgres://app:secret@db/app';
const CLEAN = {
  QUORATE_NAME: 'n1@10.0.0.1',
  QUORATE_CLUSTER_SIZE: '5',
  QUORATE_PEERS: 'n2@10.0.0.2,n3@10.0.0.3',
  QUORATE_BOOTSTRAP: 'join',
  QUORATE_LISTEN: '0.0.0.0:7000',
  QUORATE_DATA_DIR: '/srv/my app',
  QUORATE_STORAGE: 'disk',
  QUORATE_LOCAL: 'false',
  QUORATE_NAMESPACE: 'shop',
  QUORATE_POSTGRES: POSTGRES,
  QUORATE_REDIS: 'redis://a,redis://b,redis://c',
  QUORATE_TLS_CERT: 'a.pem',
  QUORATE_TLS_KEY: 'b.pem',
  QUORATE_TLS_CA: 'c.pem',
};
const OPTIONS = {
  name: 'n1@10.0.0.1',
  clusterSize: 5,
  peers: ['n2@10.0.0.2', 'n3@10.0.0.3'],
  bootstrap: 'join',
  listen: { host: '0.0.0.0', port: 7000 },
  dataDir: '/srv/my app',
  storage: 'disk',
  local: false,
  namespace: 'shop',
  postgres: POSTGRES,
  redis: ['redis://a', 'redis://b', 'redis://c'],
  tls: { cert: 'a.pem', key: 'b.pem', ca: 'c.pem' },
};

test('options that are not set in code come from the environment', () => {
  assert.deepEqual(read({ ...CLEAN, QUORATE_COOKIE: 'secret' }, { cookie: 'own' }), { ...OPTIONS, cookie: 'own' });
  assert.deepEqual(read({ QUORATE_BOOTSTRAP: '', QUORATE_NAME: '""' }), {});
});

test('quotes, spaces, a CR, a byte order mark and a trailing comma change no value', () => {
  for (const form of ['$', '"$"', "'$'", '“$”', ' $\t', '$\r', '"$"\r', '\uFEFF$', '$\u200B', '$,', '"$",', '$\n']) {
    const saved = Object.entries(CLEAN).map(([name, value]) => [name, form.replace('$', value)] as const);
    assert.deepEqual(read(Object.fromEntries(saved)), OPTIONS, form);
    assert.equal(readSetting('dataDir', Object.fromEntries(saved)), OPTIONS.dataDir);
  }
  const words = {
    QUORATE_LOCAL: 'TRUE',
    QUORATE_STORAGE: 'Memory',
    QUORATE_BOOTSTRAP: 'NEW',
    QUORATE_PEERS: 'DNS:app',
  };
  assert.deepEqual(read(words), { local: true, storage: 'memory', bootstrap: 'new', peers: 'dns:app' });
  for (const list of ['a, b', 'a b', 'a;b', 'a\r\nb', '"a","b"', '["a", "b"]', '"a,b,"'])
    assert.deepEqual(read({ QUORATE_PEERS: list }).peers, ['a', 'b'], list);
});

test('a name is found as an env file leaves it, but not in a comment', () => {
  for (const form of ['\uFEFF$', '$ ', '\uFEFFexport $', '\uFEFF# The database\n$'])
    assert.deepEqual(read({ [form.replace('$', 'QUORATE_POSTGRES')]: POSTGRES }), { postgres: POSTGRES });
  assert.deepEqual(read({ quorate_local: '1', '\uFEFF# QUORATE_POSTGRES': POSTGRES }), { local: true });
  assert.deepEqual(read({ QUORATE_LOCAL: '1', '\uFEFFQUORATE_LOCAL': '0' }), { local: true });
});

test('a refusal names the variable and the entry, shows invisible characters and hides passwords', () => {
  const cases = [
    ['QUORATE_CLUSTER_SIZE', 'three', /"three"/],
    ['QUORATE_LOCAL', 'maybe', /"maybe"/],
    ['QUORATE_STORAGE', 'ssd', /"ssd"/],
    ['QUORATE_PEERS', 'a,b:port,c', /with "b:port"$/],
    ['QUORATE_PEERS', 'a,d\u200Bb', /"d\\u\{200b\}b"/],
    ['QUORATE_PEERS', POSTGRES, /"postgres:\/\/\*\*\*@db\/app"/],
    ['QUORATE_DATA_DIR', POSTGRES, /"postgres:\/\/\*\*\*@db\/app"/],
    ['QUORATE_DATA_DIR', '"/srv/app', /srv/],
    ['QUORATE_DATA_DIR', '/srv/app # the volume', /volume/],
    ['QUORATE_DATA_DIR', '/srv/app QUORATE_COOKIE=secret', /COOKIE=\*\*\*"$/],
    ['QUORATE_DATA_DIR', '$HOME/data', /HOME/],
    ['QUORATE_COOKIE', '$(COOKIE)', /^a reference/],
  ] as const;
  for (const [variable, value, received] of cases) refused({ [variable]: value }, {}, { variable, received });
  refused({ QUORATE_TLS_KEY: 'b.pem' }, {}, { condition: 'incomplete_tls_variables' });
});

test('an address has a host, a port, or both', () => {
  const listen = (text: string): unknown => read({ QUORATE_LISTEN: text }).listen;
  assert.deepEqual(listen('server-1'), { host: 'server-1' });
  assert.deepEqual(listen(':7000'), { port: 7000 });
  assert.deepEqual(listen('::1'), { host: '::1' });
  assert.deepEqual(listen('[::1]:7000'), { host: '::1', port: 7000 });
  for (const wrong of ['server:port', 'server:70000', '[::1', '7000'])
    assert.throws(() => listen(wrong), badarg({ variable: 'QUORATE_LISTEN' }));
});

test('an empty mode is refused unless another mode is selected', () => {
  for (const argument of ['postgres', 'redis', 'peers'])
    for (const value of [undefined, null, '', ' ', [], ['']]) {
      refused({}, { [argument]: value, dataDir: '/data' }, { condition: 'empty_mode', argument });
      assert.deepEqual(read({ QUORATE_LOCAL: 'true' }, { [argument]: value }), { local: true });
      assert.deepEqual(read({ QUORATE_POSTGRES: POSTGRES }, { [argument]: value }), { postgres: POSTGRES });
    }
  for (const argument of ['QUORATE_POSTGRES', 'QUORATE_REDIS_FILE', 'QUORATE_PEERS'])
    for (const value of ['', '""', '\r']) {
      refused({ [argument]: value }, {}, { condition: 'empty_mode', argument });
      assert.deepEqual(read({ [argument]: value }, { local: true }), { local: true });
    }
});

test('an empty directory, namespace, cookie or certificate is refused in the modes that use it', () => {
  const empty = (argument: string): Record<string, unknown> => ({ condition: 'empty_setting', argument });
  refused({}, { dataDir: undefined }, empty('dataDir'));
  refused({ QUORATE_DATA_DIR: '' }, { peers: ['a'], cookie: 'c' }, empty('QUORATE_DATA_DIR'));
  refused({ QUORATE_NAMESPACE: '' }, { postgres: POSTGRES }, empty('QUORATE_NAMESPACE'));
  refused({}, { postgres: POSTGRES, cookie: undefined }, empty('cookie'));
  refused({ QUORATE_TLS_KEY: '' }, { postgres: POSTGRES }, empty('QUORATE_TLS_KEY'));
  assert.deepEqual(read({ QUORATE_DATA_DIR: '/data' }, { dataDir: undefined }), { dataDir: '/data' });
  assert.deepEqual(read({ QUORATE_DATA_DIR: '' }, { postgres: POSTGRES, tls: undefined }), { postgres: POSTGRES });
  assert.deepEqual(read({ QUORATE_NAMESPACE: '' }, { cookie: undefined }), {});
});

test('a misspelled variable is refused where the default would select another store', () => {
  const cases = [
    ['QUORATE_POSTGRESS', 'x', 'QUORATE_POSTGRES'],
    ['QUORATE_POSTGRES_URL', 'x', 'QUORATE_POSTGRES'],
    ['QOURATE_POSTGRES', 'x', 'QUORATE_POSTGRES'],
    ['QUORATE_DATABASE_URL', '', 'QUORATE_POSTGRES'],
    ['QUORATE_URL', 'redis://a', 'QUORATE_REDIS'],
    ['QUORATE_MODE', 'postgres', 'QUORATE_POSTGRES'],
    ['QUORATE_PEER', 'a', 'QUORATE_PEERS'],
    ['QUORATE_DATADIR', '/data', 'QUORATE_DATA_DIR'],
  ] as const;
  for (const [variable, value, expected] of cases) {
    for (const code of [{}, { local: true }])
      refused({ [variable]: value }, code, { condition: 'misspelled_variable', variable, expected });
    assert.equal(readSettings({ postgres: POSTGRES }, { [variable]: value }).warnings.length, 1);
  }
  refused({ QUORATE_NAME_SPACE: 'staging' }, { postgres: POSTGRES }, { expected: 'QUORATE_NAMESPACE' });
});

test('any other unknown variable is reported with a suggestion', () => {
  const meant = { QUORATE_CLUSTERSIZE: '5', QUORATE_COOKY_FILE: 'x', QUORATE_TLS_CRT: 'y' };
  const others = { QUORATE_LOCK_TOKEN: 'y', QUORATE_PORT_4369_TCP_ADDR: 'z', HOME: '/', QUEUE_URL: 'redis://a' };
  assert.deepEqual(readSettings({}, { ...others, ...meant, QUORATE_PORT: 'tcp://10.0.0.1:4369' }).warnings, [
    { code: 'unknown_variable', variable: 'QUORATE_CLUSTERSIZE', suggestion: 'QUORATE_CLUSTER_SIZE' },
    { code: 'unknown_variable', variable: 'QUORATE_COOKY_FILE', suggestion: 'QUORATE_COOKIE' },
    { code: 'unknown_variable', variable: 'QUORATE_TLS_CRT', suggestion: 'QUORATE_TLS_CERT' },
  ]);
});

test('a cookie is the same from a variable, a file and code, and a changed one is reported', () => {
  const file = join(temporaryDirectory(), 'cookie');
  for (const saved of ['"a,b,"', "'a,b,'\r\n", '\uFEFF"a,b,"\n']) {
    writeFileSync(file, saved, { mode: 0o600 });
    const expected = { options: { cookie: 'a,b,' }, warnings: [{ code: 'cookie_has_whitespace' }] };
    assert.deepEqual(readSettings({ cookie: saved }, {}), expected);
    assert.deepEqual(readSettings({}, { QUORATE_COOKIE: saved }), expected);
    assert.deepEqual(readSettings({}, { QUORATE_COOKIE_FILE: `"${file}"\r` }), expected);
  }
  assert.deepEqual(readSettings({}, { QUORATE_COOKIE: 'a\uFFFD' }).warnings, [{ code: 'cookie_not_utf8' }]);
});

test('a file of a setting is refused unless it is UTF-8', () => {
  const file = join(temporaryDirectory(), 'setting');
  for (const bytes of [Buffer.from('Köln', 'latin1'), Buffer.from('\uFEFFKöln', 'utf16le')]) {
    writeFileSync(file, bytes, { mode: 0o600 });
    for (const variable of ['QUORATE_COOKIE_FILE', 'QUORATE_DATA_DIR_FILE'])
      assert.throws(() => readSettings({}, { [variable]: file }), { code: 'badarg', message: /UTF-8/ });
  }
  writeFileSync(file, '\uFEFFKöln\r\n');
  assert.deepEqual(readSettings({}, { QUORATE_COOKIE_FILE: file }).options, { cookie: 'Köln' });
});

test('a variable with the suffix _FILE names the file that contains the value', () => {
  const file = join(temporaryDirectory(), 'cookie');
  const environment = { QUORATE_COOKIE_FILE: file };
  refused(environment, {}, { variable: 'QUORATE_COOKIE', why: /^ENOENT/ });
  writeFileSync(file, 'secret\n');
  // This is the mode of a file on a Kubernetes volume with fsGroup.
  chmodSync(file, 0o660);
  assert.deepEqual(readSettings({}, environment), { options: { cookie: 'secret' }, warnings: [] });
  refused({ ...environment, QUORATE_COOKIE: 'x' }, {}, { condition: 'variable_and_file' });
  refused({ QUORATE_TLS_CA_FILE: devNull }, {}, { variable: 'QUORATE_TLS_CA', why: /is empty/ });
  const given = { cookie: 'given', dataDir: null, tls: { cert: 'a', key: 'b', ca: 'c' } };
  const unread = { QUORATE_COOKIE_FILE: devNull, QUORATE_DATA_DIR_FILE: devNull, QUORATE_TLS_CA_FILE: devNull };
  assert.deepEqual(read(unread, given), given);
  chmodSync(file, 0o666);
  refused(environment, {}, { variable: 'QUORATE_COOKIE', why: /chmod go-w/ });
});

test('data at a path that was taken literally is not left behind', () => {
  const path = join(temporaryDirectory(), 'data');
  assert.equal(defaultDataDir('n', { XDG_STATE_HOME: `${path}\r` }), join(path, 'quorate', 'n'));
  mkdirSync(join(`${path}\r`, 'quorate'), { recursive: true });
  refused({ QUORATE_DATA_DIR: `${path}\r` }, {}, { condition: 'data_dir_moved', found: /data\\r"$/ });
  assert.equal(defaultDataDir('n', { XDG_STATE_HOME: `${path}\r` }), join(`${path}\r`, 'quorate', 'n'));
});

test('options in code may be text or URL objects, and a misspelled one is refused with its spelling', () => {
  const typed = { peers: 'a:1, b:1', leaseMs: '900', health: { port: '80' }, listen: ':7', locks: 'false' };
  const meant = { peers: ['a:1', 'b:1'], leaseMs: 900, health: { port: 80 }, listen: { port: 7 }, locks: false };
  assert.deepEqual(read({}, typed), meant);
  assert.deepEqual(read({}, { peers: 'a, b,'.split(',') }), { peers: ['a', 'b'] });
  assert.deepEqual(read({}, { dataDir: pathToFileURL('/srv/my app') }), { dataDir: '/srv/my app' });
  assert.deepEqual(read({}, { postgres: new URL(POSTGRES) }), { postgres: POSTGRES });
  refused({}, { leaseMs: '5s' }, { argument: 'leaseMs', received: '"5s"' });
  for (const [argument, expected] of Object.entries({ datadir: 'dataDir', postgresUrl: 'postgres', lease: 'leaseMs' }))
    for (const value of ['1', undefined])
      assert.throws(() => assertSpelling({ [argument]: value }), badarg({ argument, expected }));
});
