/** Redis servers that refuse writes. */
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { createClient } from 'redis';
import { kv } from '../../../../kv/index.ts';
import { checkRedis } from '../../../../kv/tools/doctor/redis.ts';
import { hasReason } from '../../../kit/log.ts';
import { skipWithoutRedis, startServers, urlsOf, type Client } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';
import { hold, startInstances, type Instance } from './store.ts';

interface Case {
  readonly cause: RegExp;
  begin(admin: Client): Promise<unknown>;
  readonly end: readonly string[];
  /** What doctor reports, if the servers stay connected. */
  readonly check?: string;
}

const CASES: readonly Case[] = [
  {
    cause: /OOM/,
    begin: (admin) => admin.configSet('maxmemory', '1'),
    end: ['CONFIG', 'SET', 'maxmemory', '0'],
    check: 'memory',
  },
  {
    cause: /MISCONF/,
    async begin(admin) {
      mkdirSync(join(String((await admin.configGet('dir'))['dir']), 'dump.rdb'));
      await admin.configSet('save', '3600 1');
      await admin.bgSave();
    },
    end: ['CONFIG', 'SET', 'save', ''],
    check: 'persistence',
  },
  {
    cause: /ACL/,
    begin: (admin) => admin.aclSetUser('default', '-zadd'),
    end: ['ACL', 'SETUSER', 'default', '+zadd'],
  },
  { cause: /independent/, begin: (admin) => admin.replicaOf('127.0.0.1', 0), end: ['REPLICAOF', 'NO', 'ONE'] },
];

describe('a refusal by all servers', { skip: skipWithoutRedis(), concurrency: true }, () => {
  for (const { cause, begin, end, check } of CASES)
    it(`for ${cause.source} is named once, and ends by itself`, async (t) => {
      const servers = await startServers(t);
      const admins = await Promise.all(servers.map((server) => server.connect()));
      const [a] = (await startInstances(t, 1, { redis: urlsOf(servers), leaseMs: 4000 })) as [Instance];
      await a(() => kv.set('old', 1));
      const lock = await hold(a);
      const connections = async (): Promise<unknown> =>
        /total_connections_received:\d+/.exec(String(await admins[0]?.info('stats')))?.[0];
      const before = await connections();
      a.log.entries.length = 0;
      await Promise.all(admins.map(begin));
      await until(async () => {
        await a(() => kv.set('probe', 1, { timeoutMs: 300 })).catch(() => undefined);
        return hasReason(a.quorate, 'backend_unavailable', { detail: cause });
      });
      // Where renewals continue, the write outlasts the lease of the lock.
      await assert.rejects(
        a(() => kv.set('new', 1, { timeoutMs: check === 'memory' ? 4000 : 300 })),
        cause,
      );
      if (check !== undefined) {
        assert.equal(await a(() => kv.get('old')), 1);
        assert.equal(await connections(), before);
        const findings = await checkRedis(urlsOf(servers), {
          namespace: 'any',
          load: () => Promise.resolve(createClient),
        });
        assert.deepEqual(
          findings.filter(({ level }) => level !== 'ok').map((finding) => finding.check),
          [check, check, check],
        );
      }
      if (check === 'memory') {
        await a(() => kv.delete('old'));
        assert.equal(lock.signal.aborted, false);
      }
      await Promise.all(admins.map((admin) => admin.sendCommand(end)));
      await a(() => kv.set('new', 2));
      await until(() => a.quorate.health().ready);
      assert.equal(a.log.all('backend_unavailable').length, 1, a.log.describe());
    });
});
