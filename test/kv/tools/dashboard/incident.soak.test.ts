/** An operator uses the dashboard during an incident: in a real browser, in every mode, behind a reverse proxy. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import { skipWithoutChromium, startBrowser } from '../../../kit/browser.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { freePort } from '../../../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { skipWithoutRedis, startServers, urlsOf } from '../../../kit/redis-servers.ts';
import { NodeProgram } from '../../kit/cluster-program.ts';
import { LONG_LEASE } from '../../kit/in-process-cluster.ts';
import { confirm, isWide, openView, VIEWS, watch } from './kit.ts';

type Shop = NodeProgram<'observe' | 'shop' | 'fill' | 'crash' | 'stop' | 'incident' | 'handOver' | 'repairMail'>;

interface Scene {
  readonly page: Page;
  readonly main: Locator;
  readonly nodes: readonly [Shop, Shop, Shop];
  /** Goes to a view, and waits until the page shows it. */
  open(hash: string): Promise<void>;
}

const program = new URL('./shop-program.js', import.meta.url);
const PREFIX = '/ops/quorate';

/** Like the default of nginx, it replaces the `Host` header. Resolves to the URL of the dashboard behind it. */
async function startProxy(t: TestContext, url: string): Promise<string> {
  const { host, port, pathname } = new URL(url);
  const proxy = createServer((incoming, outgoing) => {
    if (!incoming.url?.startsWith(`${PREFIX}/`)) return void outgoing.writeHead(404).end();
    const options = { host: '127.0.0.1', port, method: incoming.method, path: incoming.url.slice(PREFIX.length) };
    const upstream = request({ ...options, headers: { ...incoming.headers, host } }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers)),
    );
    incoming.pipe(upstream.on('error', () => outgoing.destroy()));
  });
  t.after(() => proxy.close().closeAllConnections());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${PREFIX}${pathname}`;
}

async function afterPolls(page: Page, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await page.waitForResponse(/data\/cluster/);
}

/** Presses Tab until the element has the focus, and then Enter. */
async function pressByKeyboard(page: Page, target: Locator): Promise<void> {
  await target.waitFor();
  for (let tabs = 0; (await target.and(page.locator(':focus')).count()) === 0; tabs++) {
    assert.ok(tabs < 100, 'Tab does not reach the element');
    await page.keyboard.press('Tab');
  }
  await page.keyboard.press('Enter');
}

const CHECKS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  async 'every view shows its data, also on a phone'({ page, main, open }) {
    await page.setViewportSize({ width: 360, height: 700 });
    for (const { view, shows } of VIEWS) {
      await open(view);
      for (const text of shows) await main.getByText(text).first().waitFor({ state: 'attached' });
      assert.equal(await isWide(page), false, view);
    }
    await page.setViewportSize({ width: 1280, height: 720 });
  },

  async 'a link has no token, and opens in another tab'({ page, open }) {
    await open('locks?find=queue');
    assert.equal(new URL(page.url()).pathname, `${PREFIX}/`);
    const tab = await page.context().newPage();
    await tab.goto(page.url());
    await tab.getByRole('link', { name: 'queue' }).waitFor();
    await tab.evaluate('localStorage.clear()');
    await tab.reload();
    await tab.getByText('The token is missing or wrong').waitFor();
    await tab.close();
  },

  async 'crashes are counted, and polls leave a trace, a selection and typed text alone'({ page, main, nodes, open }) {
    await open('supervision');
    await main.getByText('exited 200 times').waitFor();
    await pressByKeyboard(page, main.locator('.crashes summary', { hasText: '200 times' }));
    await main.getByText('Caused by: the firewall drops port 25').selectText();
    await nodes[1].ask('crash');
    await main.locator('.crashes summary', { hasText: '201 times' }).waitFor();
    assert.match(await page.evaluate('String(getSelection())'), /Caused by/);
    assert.equal(await main.locator('.crashes details[open]').count(), 1);

    await open('locks');
    const filter = page.getByRole('searchbox', { name: 'Filter by name' });
    await Promise.all([filter.pressSequentially('migrate/2026-12-a-rather', { delay: 140 }), afterPolls(page, 2)]);
    assert.equal(await filter.and(page.locator(':focus')).inputValue(), 'migrate/2026-12-a-rather');
  },

  async 'a release is refused after the lock has changed hands, and a double click confirms nothing'({
    page,
    main,
    nodes,
    open,
  }) {
    await open('locks?find=queue');
    await pressByKeyboard(page, main.getByRole('link', { name: 'queue' }));
    const panel = main.locator('.panel');
    await panel.getByText('50 waiting').waitFor();
    assert.equal(new Set(await panel.locator('td.mono').allInnerTexts()).size, 51);
    await panel.getByRole('button', { name: 'Release' }).dblclick();
    await nodes[0].ask('handOver');
    await panel.getByText('49 waiting').waitFor();
    await confirm(page, /changed hands/);
    await pressByKeyboard(page, panel.getByRole('button', { name: 'Release' }));
    await pressByKeyboard(page, page.getByRole('button', { name: 'Confirm release' }));
    await page.getByText(/^Revoked the lock/).waitFor();
    await page.keyboard.press('Escape');
    await main.getByText('revoked by an operator').waitFor();
  },

  async 'a schedule without an instance has a warning, and a run reports its real outcome'({ page, main, open }) {
    await open('schedules');
    const row = (name: string): Locator => main.locator('tr', { has: page.getByRole('link', { name }) });
    await row('orphan').getByText('no instance runs it').waitFor();
    await row('orphan').getByRole('button').click();
    await confirm(page, /no instance runs orphan/);
    await row('throws').getByRole('button').click();
    await confirm(page, /ended as failed: the disk is full/);
  },

  async 'an actor shows its whole state, rows and events, and can be repaired'({ page, main, nodes, open }) {
    await open('actors?type=order');
    const parked = (key: string): Locator =>
      page.getByRole('region', { name: 'Parked messages' }).locator('tr', { hasText: key });
    await parked('large').getByText('<b>anna</b> has bounced').waitFor();
    await parked('other').getByRole('button', { name: 'Discard' }).click();
    await confirm(page, /^Discarded/);
    await page.getByRole('region', { name: 'Actors', exact: true }).getByRole('link', { name: 'large' }).click();
    const panel = main.locator('.panel');
    assert.match(await panel.locator('.value').innerText(), /\n {6}article: 499\n[^]*1970-01-01T00:00:00\.000Z/);
    const top = (await panel.boundingBox())?.y ?? -1;
    assert.ok(top >= 0 && top < 400, `the panel begins at ${top}`);
    await panel.getByRole('link', { name: 'Next page' }).click();
    await panel.getByText('step 119').waitFor();

    await Promise.all(nodes.map((node) => node.ask('repairMail')));
    await parked('large').getByRole('button', { name: 'Retry' }).click();
    await confirm(page, /^Queued the message again/);
    await panel.getByRole('region', { name: 'Events' }).getByText("confirmed: 'anna'").waitFor();

    await panel.getByRole('button', { name: 'Edit' }).click();
    await page.getByRole('textbox').fill('{ "lines": [');
    await page.getByRole('button', { name: 'Confirm edit' }).click();
    await page.getByText('not valid JSON').waitFor();
    await page.getByRole('textbox').fill('{ "lines": [], "placedAt": { "$date": "2027-01-05" } }');
    await afterPolls(page, 1);
    await confirm(page, /^Replaced the state/);
    await panel.getByText('2027-01-05T00:00:00.000Z').waitFor();
  },

  async 'a search says that it is partial, and Enter opens the first result'({ page, main, nodes, open }) {
    await nodes[0].ask('fill', 5500, 'bulk');
    await open('store?find=ulk/99');
    await main.getByText('Not all keys have been searched yet').waitFor();
    await main.getByRole('link', { name: 'Next page' }).click();
    await main.getByRole('link', { name: 'bulk/999', exact: true }).waitFor();
    await page.locator('#find-all').fill('offer/today');
    await page.keyboard.press('Enter');
    await main.locator('.panel').getByText('Expires in').waitFor();
  },

  async 'loading, failed, stale and empty data look different'({ page, main, open }) {
    let answer = (): void => undefined;
    const isAnswered = new Promise<void>((resolve) => (answer = resolve));
    const failure = { status: 503, contentType: 'text/plain', body: 'No quorum.' };
    const fail = () =>
      page.route(/data\/(?:keys|actor)\?/, (route) => isAnswered.then(() => route.fulfill(failure)).catch(() => null));
    await fail();
    await open('actors?type=cart&actor=bQAAAAF4');
    await main.locator('.panel .loading').first().waitFor();
    answer();
    await main.locator('.panel').getByText('Cannot load this. No quorum.').waitFor();
    await page.locator('#find-all').fill('no such thing');
    await page.getByText('Cannot search the keys. No quorum.').waitFor();
    assert.equal(await page.getByText(/No matches|No state is stored/).count(), 0);
    await page.keyboard.press('Escape');
    await page.unrouteAll();
    await main.getByText('No state is stored').waitFor();
    await fail();
    await main.getByText('This data is stale. No quorum.').waitFor();
    await page.unrouteAll();
  },

  async 'an instance that is killed or stopped stays visible with its OS process'({ page, main, nodes, open }) {
    await open('cluster');
    const row = ({ pid }: Shop): Locator =>
      page
        .getByRole('region', { name: 'Instances that have left' })
        .locator('tr', { hasText: `${hostname()}, pid ${pid}` });
    await nodes[2].kill();
    await row(nodes[2]).getByText('crashed or partitioned').waitFor();
    await row(nodes[2]).getByText('are free for other instances').waitFor();
    await page.locator('.top').getByText('1 instance lost').waitFor();
    if ((await main.getByText('voter', { exact: true }).count()) > 0) return;
    nodes[1].signal('SIGTERM');
    await row(nodes[1]).getByText('shut down').waitFor();
    assert.doesNotMatch(await page.locator('body').innerText(), /quorum|vot(?:er|ing)/);
  },
};

interface Mode {
  readonly skip?: string | false;
  readonly header: string;
  /** Prepares the mode, and returns the options of three instances. */
  readonly options: (t: TestContext, directory: string) => Promise<readonly object[]>;
  /** Redis mode differs from Postgres mode only below the dashboard. */
  readonly checks?: readonly string[];
}

const thrice = (options: object): object[] => [options, options, options];

const MODES: Readonly<Record<string, Mode>> = {
  local: { header: 'local store available', options: async (_t, dataDir) => thrice({ local: true, dataDir }) },
  Paxos: {
    header: 'quorum, 3 of 3',
    async options(_t, directory) {
      const peers = await Promise.all([1, 2, 3].map(async () => `127.0.0.1:${await freePort()}`));
      return ['a', 'b', 'c'].map((name) => ({ peers, cookie: 'secret', dataDir: join(directory, name) }));
    },
  },
  Postgres: {
    skip: skipWithoutPostgres(),
    header: 'Postgres available',
    options: async (t) => thrice({ postgres: (await PostgresServer.start(t)).url }),
  },
  Redis: {
    skip: skipWithoutRedis(),
    header: 'Redis available',
    options: async (t) => thrice({ redis: urlsOf(await startServers(t)) }),
    checks: Object.keys(CHECKS).slice(0, 1),
  },
};

for (const [name, mode] of Object.entries(MODES))
  test(
    `an operator handles an incident in ${name} mode`,
    { skip: skipWithoutChromium() || (mode.skip ?? false) },
    async (t) => {
      const nodes: Shop[] = [];
      t.after(() => Promise.all(nodes.map((node) => node.kill())));
      for (const options of await mode.options(t, temporaryDirectory())) {
        nodes.push(new NodeProgram({ threads: 0, logger: false, ...LONG_LEASE, ...options }, { program }));
        await nodes.at(-1)?.started();
      }
      await Promise.all(nodes.map((node, i) => node.ask('shop', i + 1)));
      await nodes[0]?.ask('incident');
      const url = await startProxy(t, (await nodes[0]?.ask('observe', { actions: true })) as string);
      const context = await startBrowser(t);
      const [complaints, page] = [watch(context, url), await context.newPage()];
      await page.goto(url.slice(0, -1));
      await page.locator('.top').getByText(mode.header, { exact: true }).waitFor();
      const open = (hash: string): Promise<void> => openView(page, hash);
      const scene = { page, main: page.locator('main'), nodes: nodes as [Shop, Shop, Shop], open };
      for (const check of mode.checks ?? Object.keys(CHECKS)) await t.test(check, () => CHECKS[check]?.(scene));
      assert.deepEqual(complaints, []);
    },
  );
