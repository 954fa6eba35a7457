/** The dashboard in a real browser, on a real cluster. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { ClusterResponse } from '../../../../kv/tools/dashboard/api-types.ts';
import { skipWithoutChromium, startBrowser } from '../../../kit/browser.ts';
import { LONG_LEASE } from '../../kit/in-process-cluster.ts';
import { ClusterProgram, type NodeProgram } from '../../kit/cluster-program.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { enlarged, isWide, VIEWS, watch } from './kit.ts';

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
    await card.getByText("items: [ 'tea' ]").waitFor();
    await card.getByRole('region', { name: 'Timers' }).getByText('clear()').waitFor();
  });

  await t.test('a schedule can be run from the dashboard, and a crash appears in the supervision tree', async () => {
    await page.evaluate("location.hash = 'schedules?find=report'");
    await page.getByText('has not run yet').waitFor();
    const report = page.locator('.schedules tr', { hasText: 'report' });
    await report.getByRole('button', { name: 'Run now' }).click();
    await page.getByRole('button', { name: 'Confirm run now' }).click();
    await page.getByText(/^report has succeeded on/).waitFor();
    await page.keyboard.press('Escape');
    await report.locator('.past .done').first().waitFor();
    await nodes[1]?.ask('crash');
    await page.evaluate("location.hash = 'supervision'");
    await page.getByText(/exited once, \d+ s ago/).waitFor();
    await page.locator('.crashes summary').getByText('connect ECONNREFUSED').waitFor();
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
    await page.locator('.lost').getByText('The node that serves the dashboard does not respond').waitFor();
    await page.locator('main').getByText('invoices').waitFor();
  });
  assert.deepEqual(complaints, []);
});

test(
  'the schedules view has headings, a legend and past runs, and shows an error without a quorum',
  { skip: unlessSoak || skip },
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
    await page.getByText('This data is stale').waitFor();
    await page.locator('.top').getByText('no quorum').waitFor();
    assert.equal((await page.locator('nav [aria-current]').innerText()).trim(), 'Schedules');
  },
);

test('fifty nodes with long names fit the screen', { skip: unlessSoak || skip }, async (t) => {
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
