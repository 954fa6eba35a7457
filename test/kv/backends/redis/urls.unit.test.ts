/** The `redis` option as people write it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readRedisUrls } from '../../../../kv/backends/redis/urls.ts';
import { errorWith } from '../../../kit/errors.ts';

const URLS = ['redis://a:6379', 'rediss://app:p,w%2F@b:6380/2', 'redis://[::1]'];

test('every usual way to write the list gives the same URLs', () => {
  for (const value of [
    URLS,
    URLS.map((url) => new URL(url)),
    URLS.join(','),
    URLS.join(' '),
    `${URLS.join(' , ')},\r\n`,
    `\uFEFF"${URLS.join(',\r\n')}"`,
    JSON.stringify(URLS),
    [...URLS.map((url) => ` '${url}'\r`), ''],
    URLS.map((url) => `${url.replace('redis', 'REDIS')}?family=0`),
  ])
    assert.deepEqual(readRedisUrls(value), URLS, String(value));
});

test('a refusal names the entry and the cause, and hides the password', () => {
  for (const [url, cause] of [
    ['redis://:sec/ret@b', /\(redis:\/\/\*\*\*@b\).*%2F/],
    ['redis://app:12#secret@b', /%23/],
    ['redis://:sec?ret@b', /%3F/],
    ['redis://:secret%@b', /%25/],
    ['redis://app:secret', /port/],
    ['b:6379,password=secret', /start with redis/],
    ['https://:secret@b', /start with redis/],
    ['redis://:secret@b:6379,c:6379', /URL of its own/],
    ['redis://:secret@b\u200B:6379', /b\\u200b:6379.*invisible/],
    ['redis://:secret@${HOST}:6379', /not replaced/],
    ['redis://:secret@b:99999', /port/],
    ['redis://:secret@b/cache', /database/],
    ['redis://b:6379?password=secret', /query parameter/],
    ['redis://b:6379?password=sec@ret', /password/],
  ] as const) {
    const read = (): unknown => readRedisUrls(['redis://a', url]);
    assert.throws(read, errorWith('badarg', { condition: 'redis_malformed_url', argument: 'redis[1]' }));
    assert.throws(read, (error: Error) => cause.test(error.message) && !/sec|ret\b/.test(error.message), url);
  }
});

test('an empty list and an entry that is not a string are refused', () => {
  for (const value of [[], '', ' , ', [''], undefined, ['redis://a', undefined], { host: 'a' }])
    assert.throws(() => readRedisUrls(value), { code: 'badarg' });
});
