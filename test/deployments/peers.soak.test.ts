/** The application in Paxos mode. All instances get the same `QUORATE_PEERS`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { temporaryDirectory } from '../kit/directories.ts';
import { freePort } from '../kit/ports.ts';
import { startProgram } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { openFleet, skipWithoutFleet } from './fleet.ts';
import { Journal, PROGRAM } from './journal.ts';

const skip = skipWithoutFleet();

test('three hosts with a list of peers go through a rolling deploy and a partition', { skip }, async (t) => {
  const hosts = [1, 2, 3];
  const fleet = await openFleet(t, [...hosts, 4], '10.77.0.1:7000,10.77.0.2:7000,10.77.0.3:7000');
  for (const host of hosts) fleet.start(host);
  await fleet.untilWorking(...hosts);

  for (const host of hosts) {
    await fleet.stop(host, 'SIGTERM');
    fleet.start(host);
    await fleet.untilWorking(...hosts);
  }
  fleet.journal.assertCorrect();

  // Each host is partitioned once, so one partition hits the singleton.
  for (const host of hosts) {
    const others = hosts.filter((other) => other !== host);
    const partition = fleet.network.cut([host], others, 'both ways');
    const printed = fleet.output(host).length;
    await partition.begin();
    await until(() => fleet.output(host).includes('quorum_lost', printed), 'the loss of the quorum', 60_000);
    await fleet.untilWorking(...others);
    await partition.end();
    await fleet.untilWorking(...hosts);
  }

  fleet.start(4);
  await fleet.untilWorking(...hosts, 4);
  assert.equal(fleet.journal.entries('ready').at(-1)?.value, 'quorate-7000@10.77.0.4');
  fleet.journal.assertCorrect();
});

test('instances that start at once on one machine take different entries', async (t) => {
  const ports = [await freePort(), await freePort(), await freePort()];
  const settings = {
    QUORATE_PEERS: ports.map((port) => `127.0.0.1:${port}`).join(),
    QUORATE_COOKIE: 'secret',
    XDG_STATE_HOME: temporaryDirectory(),
    ...new Journal().environment,
  };
  const instances = ports.map(() => startProgram(t, process.execPath, [PROGRAM], settings));
  const started = await Promise.all(instances.map((instance) => instance.printed(/node_started: quorate-(\d+)@/)));
  for (const instance of instances) instance.kill();
  await Promise.all(instances.map((instance) => instance.ended()));
  assert.deepEqual(new Set(started.map(([, port]) => Number(port))), new Set(ports));
});

test('pods bootstrap from DNS, and return with their disks at new addresses', { skip }, async (t) => {
  const fleet = await openFleet(t, [1, 2, 3, 4, 5, 6], 'dns:app');
  // DNS learns of a pod only after it has started.
  fleet.publish([1]);
  for (const host of [1, 2, 3]) fleet.start(host);
  await Promise.all([1, 2, 3].map((host) => until(() => fleet.output(host).includes('node_started'), 'start', 60_000)));
  fleet.publish([1, 2, 3]);
  await fleet.untilWorking(1, 2, 3);

  await fleet.stop(1, 'SIGTERM');
  fleet.start(4, 1);
  fleet.publish([2, 3, 4]);
  await fleet.untilWorking(2, 3, 4);
  fleet.journal.assertCorrect();

  await Promise.all([2, 3, 4].map((host) => fleet.stop(host, 'SIGKILL')));
  fleet.publish([5, 6, 2]);
  fleet.start(5, 1);
  fleet.start(6, 2);
  fleet.start(2, 3);
  await fleet.untilWorking(5, 6, 2);
  // Ticks are missed while no instance runs. A second cluster would count from 1 again.
  fleet.journal.assertCorrect(Infinity);
});
