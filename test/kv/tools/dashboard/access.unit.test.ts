/** The dashboard's access control for reads and for actions. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkAccess, type AccessRules, type AccessRequest } from '../../../../kv/tools/dashboard/access.ts';

const TOKEN = 'a-secret-of-some-length';
const RULES: AccessRules = { token: TOKEN, hosts: ['ops.example.com'], mayAct: false };
const ACTING: AccessRules = { ...RULES, mayAct: true };

/** Returns the allowed path, or the HTTP status of the refusal. */
function outcome(asked: Partial<AccessRequest>, rules: AccessRules = RULES): string | number | null {
  const access = checkAccess({ method: 'GET', headers: { host: '127.0.0.1:9000' }, ...asked }, rules);
  return access.ok ? access.path : access.status;
}

test('every request for data needs the token in its URL', () => {
  assert.equal(outcome({ url: `/${TOKEN}/` }), '');
  assert.equal(outcome({ url: `/${TOKEN}/data/cluster?from=n1` }), 'data/cluster');
  assert.deepEqual(
    ['/', '/page.js', `/${TOKEN}`].map((url) => outcome({ url })),
    ['', 'page.js', null],
  );
  for (const url of [
    '/data/cluster',
    '/page.js/../data/cluster',
    `/${TOKEN}x/`,
    `/${TOKEN.slice(1)}/`,
    `//${TOKEN}/`,
    `/data/cluster?${TOKEN}`,
  ])
    assert.equal(outcome({ url }), 403, url);
  assert.equal(outcome({ url: '/data/cluster' }, { ...RULES, token: null }), 'data/cluster');
});

test('an unknown host name is refused even with the right token', () => {
  const by = (host: string | undefined) => outcome({ url: `/${TOKEN}/`, headers: { host } });
  for (const host of [
    '127.0.0.1',
    '127.0.0.1:80',
    'localhost:9000',
    '[::1]:9000',
    '10.0.0.7:1',
    'ops.example.com',
    'OPS.example.com:443',
  ])
    assert.equal(by(host), '', host);
  for (const host of [
    'evil.example',
    'localhost.evil.example',
    '127.0.0.1.evil.example:9000',
    'x.ops.example.com',
    '',
    undefined,
  ])
    assert.equal(by(host), 421, host);
});

test('actions are refused on a read-only dashboard, and always from another origin', () => {
  const headers = { host: 'localhost:9000', 'content-type': 'application/json' };
  const post = (more: object, rules: AccessRules) =>
    outcome({ method: 'POST', url: `/${TOKEN}/do`, headers: { ...headers, ...more } }, rules);
  assert.equal(post({}, RULES), 403);
  assert.equal(post({}, ACTING), 'do');
  assert.equal(post({ origin: 'http://localhost:9000' }, ACTING), 'do');
  assert.equal(post({ origin: 'http://localhost:9001' }, ACTING), 403);
  assert.equal(post({ origin: 'https://evil.example' }, { ...ACTING, token: null }), 403);
  assert.equal(post({ origin: 'https://ops.example.com', 'sec-fetch-site': 'same-origin' }, ACTING), 'do');
  assert.equal(post({ origin: 'http://localhost:9001', 'sec-fetch-site': 'same-site' }, ACTING), 403);
  assert.equal(post({ origin: 'null' }, ACTING), 403);
  // An HTML form can send this content type.
  assert.equal(post({ 'content-type': 'text/plain' }, ACTING), 403);
  assert.equal(outcome({ method: 'DELETE', url: `/${TOKEN}/do` }, ACTING), 405);
});
