/** What the dashboard shows during and after incidents, in a real browser and in every mode. */
import assert from 'node:assert/strict';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import { skipWithoutNamespaces } from '../../../faults/namespaces.ts';
import { skipWithoutChromium, startBrowser } from '../../../kit/browser.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { freePort } from '../../../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { until } from '../../../kit/wait.ts';
import { NodeProgram, type ProgramFile } from '../../kit/cluster-program.ts';
import type { Op } from './aftermath-program.ts';
import { confirm, isWide, openView, watch } from './kit.ts';

interface Instance {
  readonly app: NodeProgram<Op>;
  readonly host: string;
}

interface Deployment {
  /** The options of three instances. */
  readonly options: readonly object[];
  /** The host name of an instance that runs on another machine. */
  readonly hosts?: readonly (string | undefined)[];
  /** Makes the store unavailable, and resolves to a function that ends the outage. */
  interrupt(instances: readonly Instance[]): Promise<() => unknown>;
}

interface Scene {
  readonly page: Page;
  readonly mode: string;
  /** The first has the data in local mode. The last serves the dashboard. */
  readonly instances: readonly [Instance, Instance, Instance];
  readonly deployment: Deployment;
  card(name: string): Locator;
  /** Starts an instance with the options of that position. */
  start(position: number): Promise<Instance>;
}

const program = new URL('./aftermath-program.js', import.meta.url);
const row = (within: Locator, text: string): Locator => within.locator('tr', { hasText: text });

const CHECKS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  async 'an outage is shown with the time of the data, which is current again within two polls'(scene) {
    const { page, instances, deployment, card } = scene;
    await instances[2].app.ask('hold');
    await openView(page, 'locks');
    await card('Locks').getByRole('link', { name: 'invoices' }).waitFor();
    const resume = await deployment.interrupt(instances);
    await card('Locks')
      .getByText(/This data is stale.*As of \d\d:\d\d:\d\d/)
      .waitFor();
    const text = await page.locator('body').innerText();
    await resume();
    await card('Locks').locator('.stale').waitFor({ state: 'detached' });
    await instances[2].app.ask('release');
    await instances[2].app.ask('openAccount');
    for (let polls = 0; polls < 3; polls++) await page.waitForResponse(/data\/work/);
    assert.match(await card('Locks').innerText(), /No lock is held|This data is stale/);
    await card('Locks').getByText('No lock is held').waitFor();
    assert.doesNotMatch(text, /Paxtor|Bucket/);
  },

  async 'a message that fails is listed with its error and next attempt, and can be canceled'({
    page,
    instances,
    card,
  }) {
    await instances[0].app.ask('mail');
    await page.locator('nav').getByText('1 failing').click();
    const failing = row(card('Failing messages and timers'), 'bert');
    await failing.getByText('the mailbox of bert is full').waitFor();
    await failing.getByText(/^in \d+ s, after \d+ failures?$/).waitFor();
    await failing.getByRole('link', { name: 'bert' }).click();
    await row(card('Inbox'), 'deliver()').getByText('the mailbox of bert is full').waitFor();
    await failing.getByRole('button', { name: 'Cancel' }).click();
    await confirm(page, /^Discarded/);
    await card('Failing messages and timers').waitFor({ state: 'detached' });
  },

  async 'two crashes with one message keep their traces while 330 messages fail'({ page, instances, card }) {
    await instances[1].app.ask('crashTwice');
    await instances[1].app.ask('flood');
    await openView(page, 'actors?type=flood');
    await row(card('Actor types'), 'flood').locator('[data-title=Parked]').getByText('330').waitFor();
    await page.waitForResponse(/data\/cluster/);
    await openView(page, 'supervision');
    const traces = await card('Recent crashes').locator('li', { hasText: 'the printer refuses' }).allTextContents();
    assert.deepEqual(
      traces.map((text) => /printFront|printBack/.exec(text)?.[0]),
      ['printBack', 'printFront'],
    );
  },

  async 'a phone shows the actions of parked messages'({ page, card }) {
    await page.setViewportSize({ width: 360, height: 700 });
    await openView(page, 'actors?type=flood');
    for (const name of ['Retry', 'Discard']) {
      const { x = -1, width = 0 } =
        (await card('Parked messages').getByRole('button', { name }).first().boundingBox()) ?? {};
      assert.ok(x >= 0 && x + width <= 360, `${name} is at ${x}`);
    }
    assert.equal(await isWide(page), false);
    await page.setViewportSize({ width: 1280, height: 720 });
  },

  async 'the editor refuses 31 February, and an actor can be erased'({ page, card }) {
    await openView(page, 'actors?type=account');
    await card('Actors').getByRole('link', { name: 'anna' }).click();
    const panel = card('account("anna")');
    await panel.getByRole('button', { name: 'Edit' }).click();
    await page.getByRole('textbox').fill('{ "openedAt": { "$date": "2027-02-31T00:00:00.000Z" } }');
    await confirm(page, /is not a valid \$date/);
    await page.waitForResponse(/data\/actor\?/);
    await panel.getByText('2027-01-31T00:00:00.000Z').waitFor();
    await panel.getByRole('button', { name: 'Erase' }).click();
    await confirm(page, /^Erased/);
    await panel.getByText('No state is stored').waitFor();
  },

  async 'shards, groups, limits and running tasks are shown, and a type can be paused'({ page, instances, card }) {
    await instances[1].app.ask('export');
    await openView(page, 'actors?type=export');
    const type = row(card('Actor types'), 'export');
    await type.getByText('throttled by groupConcurrency').waitFor();
    await card('Backlogs by group').getByRole('row', { name: 'acme 0 3 groupConcurrency' }).waitFor();
    await card('Backlogs by group').getByRole('row', { name: 'zeta 0 1', exact: true }).waitFor();
    const shards = async (): Promise<number[]> =>
      (await card('Shards').locator('td.right').allInnerTexts()).map(Number);
    await until(
      async () =>
        (await shards()).filter((count) => count > 0).length === 3 && (await shards()).reduce((a, b) => a + b) === 256,
    );
    await card('Actors').getByRole('link', { name: 'acme/3' }).waitFor();
    const task = row(card('Running tasks'), 'zeta/1');
    await task.getByText('{ rows: 42 }').waitFor();
    await task.getByRole('button', { name: 'Cancel' }).click();
    await confirm(page, /^Discarded/);
    await task.waitFor({ state: 'detached' });
    await row(card('Backlogs by group'), 'zeta').waitFor({ state: 'detached' });
    await page.getByRole('button', { name: 'Pause export' }).click();
    await confirm(page, /^Paused/);
    await type.getByText('paused').waitFor();
    await page.getByRole('button', { name: 'Resume export' }).click();
    await confirm(page, /^Resumed/);
    await type.getByText('throttled by').waitFor();
  },

  async 'a run dies with the only instance that runs the job'({ page, instances: [first], card }) {
    await first.app.ask('runJob');
    await openView(page, 'schedules');
    await row(card('Schedules'), 'import').getByText('running on').waitFor();
    await first.app.kill();
    await row(card('Schedules'), 'import')
      .getByText(/^died on .*started \d+ s ago$/)
      .waitFor();
  },

  async 'two instances that crash one after the other are both listed'(scene) {
    const { page, mode, instances, card } = scene;
    const [first, second, third] = instances;
    await openView(page, 'cluster');
    const successor = mode === 'local' ? await row(card('Instances'), 'has the data').innerText() : '';
    const [victim, survivor] = successor.includes(`pid ${third.app.pid}`) ? [third, second] : [second, third];
    await victim.app.kill();
    if (survivor !== third) await page.goto((await survivor.app.ask('observe')) as string);
    const departure = ({ host, app }: Instance): Locator =>
      row(card('Instances that have left'), `${host}, pid ${app.pid}`).getByText('crashed or partitioned');
    await departure(victim).waitFor();
    if (mode !== 'Paxos')
      await row(card('Instances that have left'), `pid ${victim.app.pid}`).getByText('are free').waitFor();
    assert.equal(await departure(first).count(), 1, await card('Instances that have left').innerText());
    if (mode !== 'local') return;

    // An instance that starts later takes over the memory of the last witness.
    const late = await scene.start(0);
    await row(card('Instances'), `pid ${late.app.pid}`).waitFor();
    await survivor.app.kill();
    await page.goto((await late.app.ask('observe')) as string);
    for (const instance of instances) await departure(instance).waitFor();
  },
};

const thrice = (options: object): object[] => [options, options, options];

async function freeze(instances: readonly Instance[]): Promise<() => void> {
  await Promise.all(instances.map(({ app }) => app.freeze()));
  return () => instances.forEach(({ app }) => app.signal('SIGCONT'));
}

async function onPostgres(t: TestContext, hosts?: Deployment['hosts']): Promise<Deployment> {
  const server = await PostgresServer.start(t);
  const interrupt = async () => (await server.stop(), () => server.resume());
  return { options: thrice({ postgres: server.socketUrl }), ...(hosts && { hosts }), interrupt };
}

const MODES: Readonly<Record<string, readonly [skip: string | false, (t: TestContext) => Promise<Deployment>]>> = {
  local: [
    unlessSoak,
    async () => ({
      options: thrice({ local: true, dataDir: temporaryDirectory() }),
      interrupt: (instances) => freeze(instances.slice(0, 1)),
    }),
  ],
  Paxos: [
    unlessSoak,
    async () => {
      const peers = await Promise.all([1, 2, 3].map(async () => `127.0.0.1:${await freePort()}`));
      const directory = temporaryDirectory();
      return {
        options: ['a', 'b', 'c'].map((name) => ({ peers, cookie: 'secret', dataDir: join(directory, name) })),
        interrupt: (instances) => freeze(instances.slice(0, 2)),
      };
    },
  ],
  Postgres: [unlessSoak || skipWithoutPostgres(), (t) => onPostgres(t)],
  'Postgres with a relay': [skipWithoutPostgres() || skipWithoutNamespaces(), (t) => onPostgres(t, ['web-1', 'web-2'])],
};

/** The instance has its own host name and no network, and reaches the database through its Unix socket. */
const onHost = (host: string): ProgramFile => ({
  execPath: 'unshare',
  execArgv: ['--uts', '--net', 'sh', '-c', 'hostname "$0" && ip link set lo up && exec "$@"', host, process.execPath],
});

for (const [mode, [skip, deploy]] of Object.entries(MODES))
  test(`the dashboard stays true after incidents: ${mode}`, { skip: skip || skipWithoutChromium() }, async (t) => {
    const instances: Instance[] = [];
    t.after(() => Promise.all(instances.map(({ app }) => app.kill())));
    const deployment = await deploy(t);
    const start = async (position: number): Promise<Instance> => {
      const [options, host] = [deployment.options[position], deployment.hosts?.[position]];
      const app = new NodeProgram<Op>(
        { threads: 0, logger: false, leaseMs: 10_000, ...options },
        { program, ...(host && onHost(host)) },
      );
      instances.push({ app, host: host ?? hostname() });
      await app.started();
      return instances.at(-1) as Instance;
    };
    for (const position of deployment.options.keys()) await start(position);
    await Promise.all(instances.map(({ app }) => app.ask('ready')));
    const url = (await instances[2]?.app.ask('observe')) as string;
    const context = await startBrowser(t);
    const [complaints, page] = [watch(context, url), await context.newPage()];
    await page.goto(url);
    const card = (name: string): Locator => page.getByRole('region', { name, exact: true });
    for (const host of deployment.hosts ?? []) await row(card('Instances'), `${host}, pid`).waitFor();
    if (deployment.hosts !== undefined) await card('Instances').getByText('Uses the relay for').waitFor();
    const scene = { page, mode, instances: [...instances] as [Instance, Instance, Instance], deployment, card, start };
    for (const [name, check] of Object.entries(CHECKS)) await t.test(name, () => check(scene));
    assert.deepEqual(complaints, []);
  });
