/** The dashboard in a real browser, on a real cluster. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { BrowserContext, Page } from 'playwright-core';
import type { ClusterResponse } from '../../../../kv/tools/dashboard/api-types.ts';
import { skipWithoutChromium, startBrowser } from '../../../kit/browser.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { freePort } from '../../../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { skipWithoutRedis, startServers, urlsOf } from '../../../kit/redis-servers.ts';
import { LONG_LEASE } from '../../kit/in-process-cluster.ts';
import { ClusterProgram, NodeProgram } from '../../kit/cluster-program.ts';
import { enlarged, VIEWS } from './kit.ts';

type Shop = NodeProgram<'observe' | 'shop' | 'fill' | 'crash' | 'stop'>;

const skip = skipWithoutChromium();
const program = new URL('./shop-program.js', import.meta.url);

/** Starts three nodes that have data for every view, and a dashboard on the first. */
async function openShop(test: TestContext): Promise<{ readonly nodes: readonly Shop[]; readonly url: string }> {
  const cluster = await ClusterProgram.create({ threads: 0, logger: false, ...LONG_LEASE }, { program });
  test.after(() => cluster.end());
  const nodes = (await Promise.all([1, 2, 3].map((number) => cluster.start(number)))) as unknown as Shop[];
  const url = (await nodes[0]?.ask('observe', { actions: true })) as string;
  await Promise.all(nodes.map((node, i) => node.ask('shop', i + 1)));
  return { nodes, url };
}

/** Collects the browser's errors, and its requests to other origins. */
function watch(context: BrowserContext, url: string): string[] {
  const complaints: string[] = [];
  context.on('console', (line) => {
    // A request may fail while a node is killed or the page is closed.
    const isOfNetwork = /Failed to load resource|net::ERR/.test(line.text());
    if (line.type() === 'error' && !isOfNetwork) complaints.push(line.text());
  });
  context.on('weberror', (error) => complaints.push(String(error.error().stack)));
  context.on('request', (request) => {
    if (!request.url().startsWith(url) && !request.url().startsWith('data:')) complaints.push(request.url());
  });
  return complaints;
}

const isWide = (page: Page): Promise<boolean> =>
  page.evaluate('document.documentElement.scrollWidth > document.documentElement.clientWidth');

test('the dashboard works in a browser on a three-node cluster', { skip }, async (t) => {
  const { nodes, url } = await openShop(t);
  const context = await startBrowser(t, { viewport: { width: 1280, height: 840 }, colorScheme: 'light' });
  const complaints = watch(context, url);
  const page = await context.newPage();
  await page.goto(url);
  await page.getByText('quorum, 3 of 3').first().waitFor();

  await t.test('every view shows the data of the cluster', async () => {
    for (const [i, { title, shows }] of VIEWS.entries()) {
      // The first view is opened by a click, and the others by their keyboard shortcuts.
      if (i === 0) await page.getByRole('link', { name: title, exact: true }).click();
      else await page.keyboard.press(String(i + 1));
      await page.locator(`nav a[aria-current=page]`, { hasText: title }).waitFor();
      for (const text of shows) await page.locator('main').getByText(text).first().waitFor();
    }
  });

  await t.test('no view is wider than the screen, and the colors follow the system theme', async () => {
    const grounds = new Set<unknown>();
    for (const [width, colorScheme] of [
      [1280, 'light'],
      [390, 'light'],
      [390, 'dark'],
      [820, 'dark'],
    ] as const) {
      await page.setViewportSize({ width, height: 840 });
      await page.emulateMedia({ colorScheme });
      grounds.add(await page.evaluate('getComputedStyle(document.body).backgroundColor'));
      for (const { view, shows } of VIEWS) {
        await page.evaluate(`location.hash = '${view}'`);
        await page
          .locator('main')
          .getByText(shows[0] as string)
          .first()
          .waitFor();
        assert.equal(await isWide(page), false, `${view} at ${width}`);
      }
    }
    assert.equal(grounds.size, 2);
    await page.setViewportSize({ width: 1280, height: 840 });
  });

  await t.test('a key can be found by keyboard, and shows its lifetime and replicas', async () => {
    await page.evaluate("location.hash = 'cluster'");
    await page.locator('main').getByText('Recent events').waitFor();
    await page.keyboard.press('/');
    await page.keyboard.type('session/an');
    await page.locator('.found').getByText('session/anna').waitFor();
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await page.getByRole('heading', { name: 'session/anna' }).waitFor();
    await page.locator('main').getByText('goes down').waitFor();
    assert.equal(await page.locator('.held').last().locator('li').count(), 3);
  });

  await t.test('an actor is found by its key, with its state and timers', async () => {
    await page.locator('#find-all').fill('bert');
    await page.locator('.found').getByRole('link', { name: 'cart bert' }).click();
    const card = page.getByRole('region', { name: 'cart("bert")' });
    await card.getByText('{ items: ["tea"] }').waitFor();
    await card.getByText(/^clear\(\) in /).waitFor();
  });

  await t.test('a schedule can be run from the dashboard, and a crash appears in the supervision tree', async () => {
    await page.evaluate("location.hash = 'schedules?find=report'");
    await page.getByText('has not run yet').waitFor();
    const report = page.locator('.schedules tr', { hasText: 'report' });
    await report.getByRole('button', { name: 'Run now' }).click();
    await report.locator('.past .done').first().waitFor();
    await nodes[1]?.ask('crash');
    await page.evaluate("location.hash = 'supervision'");
    await page.getByText(/exited once, \d+ s ago/).waitFor();
    await page.locator('.crashes').getByText('connect ECONNREFUSED').waitFor();
  });

  await t.test('the dashboard shows the loss of a node, and keeps its data when its own node is lost', async () => {
    await page.evaluate("location.hash = 'cluster'");
    await nodes[2]?.kill();
    await page.getByText('quorum, 2 of 3').first().waitFor();
    await page.getByText(/^n3 is down \(for/).waitFor();
    await page.getByRole('link', { name: 'n3@127.0.0.1: down' }).waitFor();
    await page.locator('.feed').getByText('n3 is down').waitFor();
    await page.keyboard.press('3');
    await page.locator('main').getByText('invoices').waitFor();
    await nodes[0]?.kill();
    await page.getByText('The node that serves the dashboard does not respond').waitFor();
    await page.locator('main').getByText('invoices').waitFor();
  });
  assert.deepEqual(complaints, []);
});

test(
  'the schedules view has headings, a legend and past runs, and shows an error without a quorum',
  { skip },
  async (t) => {
    const { nodes, url } = await openShop(t);
    const page = await (await startBrowser(t, { viewport: { width: 1280, height: 840 } })).newPage();
    await page.goto(`${url}#schedules`);
    await page.getByRole('list', { name: 'Legend' }).getByText('failed, died or missed').waitFor();
    assert.deepEqual(await page.locator('.schedules th').allInnerTexts(), [
      'Schedule',
      'Next run',
      'Recent runs',
      'Last run',
      '',
    ]);
    await page.locator('.schedules .name a').first().click();
    await page.getByRole('columnheader', { name: 'Outcome' }).waitFor();
    for (const node of nodes.slice(1)) await node.kill();
    await page.getByText('The store is unavailable').waitFor();
    assert.equal((await page.locator('nav [aria-current]').innerText()).trim(), 'Schedules');
  },
);

test('fifty nodes with long names fit the screen', { skip }, async (t) => {
  const { url } = await openShop(t);
  const context = await startBrowser(t, { viewport: { width: 1280, height: 840 } });
  const complaints = watch(context, url);
  const page = await context.newPage();
  await page.route('**/data/cluster*', async (route) => {
    // The node has already stopped if a request arrives at the end of the test.
    const response = await route.fetch().catch(() => null);
    if (response === null) return route.abort();
    return route.fulfill({ json: enlarged((await response.json()) as ClusterResponse, 20, 30) });
  });
  await page.goto(url);
  await page.getByText('quorum, 20 of 20').first().waitFor();
  assert.equal(await page.locator('.grid-map tbody tr').count(), 50);
  for (const { view } of VIEWS) {
    await page.evaluate(`location.hash = '${view}'`);
    await page.locator('main .card').first().waitFor();
    assert.equal(await isWide(page), false, view);
  }
  assert.deepEqual(complaints, []);
});

interface Mode {
  readonly skip?: string | false;
  /** The status in the dashboard's header. */
  readonly header: string;
  /** Prepares the mode, and returns the options of two instances. */
  readonly options: (t: TestContext, directory: string) => Promise<readonly object[]>;
}

const twice = (options: object): object[] => [options, options];

const MODES: Readonly<Record<string, Mode>> = {
  local: { header: 'quorum, 1 of 1', options: async (_t, dataDir) => twice({ local: true, dataDir }) },
  peers: {
    header: 'quorum, 2 of 2',
    async options(_t, directory) {
      const peers = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
      return ['a', 'b'].map((name) => ({ peers, clusterSize: 2, cookie: 'secret', dataDir: join(directory, name) }));
    },
  },
  Postgres: {
    skip: skipWithoutPostgres(),
    header: 'postgres connected',
    options: async (t) => twice({ postgres: (await PostgresServer.start(t)).url }),
  },
  Redis: {
    skip: skipWithoutRedis(),
    header: 'redis connected',
    options: async (t) => twice({ redis: urlsOf(await startServers(t)) }),
  },
};

for (const [name, mode] of Object.entries(MODES))
  test(`every view shows its data in ${name} mode`, { skip: skip || (mode.skip ?? false) }, async (t) => {
    const nodes: Shop[] = [];
    t.after(() => Promise.all(nodes.map((node) => node.kill())));
    for (const options of await mode.options(t, temporaryDirectory())) {
      nodes.push(new NodeProgram({ threads: 0, logger: false, ...LONG_LEASE, ...options }, { program }));
      await nodes.at(-1)?.started();
    }
    await Promise.all(nodes.map((node, i) => node.ask('shop', i + 1)));
    const url = (await nodes[1]?.ask('observe', {})) as string;
    const context = await startBrowser(t);
    const complaints = watch(context, url);
    const page = await context.newPage();
    await page.goto(url);
    await page.locator('.top').getByText(mode.header, { exact: true }).waitFor();
    await page.getByRole('region', { name: 'Nodes' }).locator('tbody tr').nth(1).waitFor();
    for (const { view, shows } of VIEWS) {
      await page.evaluate(`location.hash = '${view}'`);
      for (const text of shows) await page.locator('main').getByText(text).first().waitFor();
    }
    await page.evaluate("location.hash = 'store'");
    await page.getByRole('link', { name: 'offer/today' }).click();
    for (const text of ['"2 for 1"', 'Expires in']) await page.locator('main').getByText(text).waitFor();
    assert.deepEqual(complaints, []);
  });
