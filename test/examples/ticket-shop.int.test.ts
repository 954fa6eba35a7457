/** The ticket shop on three OS processes, judged by what its pages show in a real browser. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { BrowserContext, Page } from 'playwright-core';
import { skipWithoutChromium, startBrowser } from '../kit/browser.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { exampleProgram } from '../kit/package.ts';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { startProgram } from '../kit/programs.ts';
import { isSoak, unlessSoak } from '../kit/soak.ts';
import { until } from '../kit/wait.ts';
import { Machine } from '../kv/tools/cli/machine.ts';

type Mode = 'Paxos' | 'local' | 'Postgres';

const ADDRESS = /shop at (\S+), pid (\d+)\n/g;
const SKIPS: Readonly<Record<Mode, string | false>> = {
  Paxos: false,
  local: unlessSoak,
  Postgres: unlessSoak || skipWithoutPostgres(),
};

/** Resolves to a function that returns the output of all three nodes. In local mode, the first has the data. */
async function startShop(context: TestContext, mode: Mode): Promise<() => string> {
  const program = exampleProgram('ticket-shop');
  if (mode === 'Paxos') {
    const example = (await Machine.create(context)).start([], program);
    await example.until(/(?:shop at [^]*){3}\n/);
    return () => example.output;
  }
  const env =
    mode === 'local'
      ? { QUORATE_LOCAL: 'true', QUORATE_DATA_DIR: temporaryDirectory() }
      : { QUORATE_POSTGRES: (await PostgresServer.start(context)).url };
  const outputs: (() => string)[] = [];
  while (outputs.length < 3) {
    const instance = startProgram(context, process.execPath, [program], env);
    await instance.printed(/shop at .*\n/);
    outputs.push(() => instance.output());
  }
  return () => outputs.map((output) => output()).join('');
}

async function openTab(browser: BrowserContext, url: string, name: string): Promise<Page> {
  const page = await browser.newPage();
  await page.goto(`${url}/?name=${encodeURIComponent(name)}`);
  return page;
}

const seatOn = (page: Page, seat: number) => page.getByRole('button', { name: new RegExp(`^${seat} `) });
const paid = (seat: number, credit: number): string => `You paid for seat ${seat}. Your credit is €${credit}.`;
const sold = (seat: number): string => `Seat ${seat} is yours.`;
const REFUND = [paid(7, 40), 'Seat 7 was already sold. Your credit is €60 again.'];

async function assertActivity(page: Page, expected: readonly string[]): Promise<void> {
  const items = page.getByRole('listitem');
  await items.nth(expected.length - 1).waitFor();
  assert.deepEqual(await items.allTextContents(), expected);
}

/** Returns the id and the text of the event that follows `id`, as a browser that reconnects gets it. */
async function eventAfter(url: string, id: string): Promise<string[]> {
  const { body } = await fetch(`${url}/events?name=ben`, { headers: { 'last-event-id': id } });
  let received = '';
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    const found = /^id: (.*)\ndata: "(.*)"\n/m.exec((received += chunk));
    if (found !== null) return found.slice(1);
  }
  return [];
}

async function assertOrdersAreChecked(url: string): Promise<void> {
  const order = async (query: string): Promise<number> =>
    (await fetch(`${url}/buy?name=carl&${query}`, { method: 'POST' })).status;
  for (const query of ['seat=1&order=a', 'seat=1&order=a', 'seat=2&order=b', 'seat=3&order=c'])
    assert.equal(await order(query), 202);
  for (const query of ['seat=4&order=d', 'seat=x&order=e', 'seat=5&order=a', 'seat=5'])
    assert.equal(await order(query), 400);
}

for (const mode of ['Paxos', 'local', 'Postgres'] as const) {
  const skip = SKIPS[mode] || skipWithoutChromium();
  test(`the ticket shop charges once, and continues when a node is killed, in ${mode} mode`, { skip }, async (t) => {
    const [output, browser] = await Promise.all([startShop(t, mode), startBrowser(t)]);
    const nodes = [...output().matchAll(ADDRESS)];
    const [first, second, third] = nodes.map(([, url]) => url) as [string, string, string];

    const anna = await openTab(browser, first, '<b>anna</b>');
    await seatOn(anna, 7).dblclick();
    await assertActivity(anna, [paid(7, 40), sold(7)]);
    await until(() => output().includes('mail to "<b>anna</b>": your ticket for seat 7\n'));
    assert.equal(await anna.locator('[role=alert]').textContent(), '');

    const otherTab = await openTab(browser, second, '<b>anna</b>');
    await otherTab.getByRole('button', { name: '7 <b>anna</b>' }).click();
    await otherTab.getByText('You have already paid for seat 7.').waitFor();

    // The refund arrives between the two clicks. Only a click after that is a new order.
    const ben = await openTab(browser, third, 'ben');
    await seatOn(ben, 7).click();
    await assertActivity(ben, REFUND);
    await ben.mouse.down({ clickCount: 2 });
    await ben.mouse.up({ clickCount: 2 });
    await seatOn(ben, 7).click();
    await assertActivity(ben, [...REFUND, ...REFUND]);

    await assertOrdersAreChecked(third);
    const [cursor = '', oldest] = await eventAfter(third, '000000000000-1');
    assert.deepEqual([oldest, (await eventAfter(third, cursor))[1]], REFUND);

    process.kill(Number(nodes[0]?.[2]), 'SIGKILL');
    if (mode === 'Paxos') await until(() => output().includes('The other two nodes continue.'));
    // The actors of the killed node move only when its lease of 10 s has expired.
    if (!isSoak) return;
    await Promise.all([seatOn(otherTab, 8).click(), seatOn(ben, 9).click()]);
    await assertActivity(otherTab, [paid(7, 40), sold(7), paid(8, 20), sold(8)]);
    await assertActivity(ben, [...REFUND, ...REFUND, paid(9, 40), sold(9)]);
    await otherTab.getByRole('button', { name: '9 ben' }).waitFor();
  });
}
