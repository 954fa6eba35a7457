/** The deployment program on real Redis servers, with OS processes as instances. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, startQuorate } from '../../kv/index.ts';
import { startProgram } from '../kit/programs.ts';
import { RedisServerProgram, skipWithoutRedis, startServers, urlsOf } from '../kit/redis-servers.ts';
import { Journal, PROGRAM } from './journal.ts';

test(
  'instances continue while one server is killed, one added and one removed',
  { skip: skipWithoutRedis() },
  async (t) => {
    const servers = await startServers(t);
    const [killed, removed, kept] = servers as [RedisServerProgram, RedisServerProgram, RedisServerProgram];
    const journal = new Journal();
    const environment = { ...journal.environment, QUORATE_REDIS: urlsOf(servers).join() };
    const instances = [1, 2, 3].map(() => startProgram(t, process.execPath, [PROGRAM], environment));
    const untilWorking = (): Promise<void> => journal.untilWorking(instances.map(({ child }) => child.pid));
    await untilWorking();

    await killed.kill();
    await untilWorking();
    await killed.begin();

    const operator = await startQuorate({ redis: urlsOf(servers), threads: 0, logger: false });
    t.after(() => operator.stop());
    const added = await RedisServerProgram.start(t);
    assert.equal((await Cluster.addRedisServer(added.url)).length, 4);
    await untilWorking();
    const remaining = await Cluster.removeRedisServer(removed.url);
    assert.deepEqual(remaining.toSorted(), urlsOf([killed, kept, added]).toSorted());
    await untilWorking();

    // The quorum now needs the added server, which is not in the environment of the instances.
    await Promise.all([removed.kill(), kept.kill()]);
    await untilWorking();
    await Promise.all(instances.map((one) => (one.kill('SIGTERM'), one.ended())));
    journal.assertCorrect();
    for (const one of instances) assert.doesNotMatch(one.output(), / (?:lease_lost|backend_data_lost):/);
  },
);
