/** The streaming chat on three OS processes and Postgres, judged by what its pages show in a real browser. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Page } from 'playwright-core';
import { skipWithoutChromium, startBrowser } from '../kit/browser.ts';
import { skipWithoutPostgres } from '../kit/postgres.ts';
import { until } from '../kit/wait.ts';
import { startInstances, type Instance } from './instances.ts';

const skip = skipWithoutPostgres() || skipWithoutChromium();
const STOPPED = 'The answer was stopped.';

const answerTo = (question: string, last: number): string =>
  `You wrote "${question}". I can only count: ${Array.from({ length: last }, (_, i) => i + 1).join(' ')}`;

/** The question, the answer and the ending that the page shows for a turn. */
const turnOn = (page: Page, turn: number): Promise<string[]> =>
  page
    .getByRole('article')
    .nth(turn - 1)
    .locator('> *')
    .allTextContents();

const lengthOn = async (page: Page, turn: number): Promise<number> => (await turnOn(page, turn))[1]?.length ?? 0;

const isAnswering = ({ output }: Instance): boolean =>
  /the model starts(?![^]*the model (?:ends|is aborted))/.test(output);

async function ask(page: Page, question: string): Promise<void> {
  await page.getByLabel('Question').fill(question);
  await page.getByRole('button', { name: 'Ask' }).click();
}

/** Resolves when every page shows some more tokens than any page shows now. */
async function moreTokens(pages: readonly Page[], turn: number): Promise<void> {
  const before = Math.max(...(await Promise.all(pages.map((page) => lengthOn(page, turn)))));
  for (const page of pages) await until(async () => (await lengthOn(page, turn)) > before + 20);
}

/** Waits for the end of the turn, and resolves to what all pages agree on. */
async function endOf(pages: readonly Page[], turn: number): Promise<string[]> {
  for (const page of pages) await until(() => page.getByRole('button', { name: 'Ask' }).isEnabled());
  const [first = [], ...others] = await Promise.all(pages.map((page) => turnOn(page, turn)));
  for (const other of others) assert.deepEqual(other, first);
  return first;
}

test(
  'answers stream through a rolling deploy, a reload and a kill -9, and can be stopped',
  { skip },
  async (context) => {
    const [instances, browser] = [await startInstances(context, 'streaming-chat'), await startBrowser(context)];
    const pages = (await Promise.all(instances.map(() => browser.newPage()))) as [Page, Page, Page];
    const pageOf = (instance: Instance): Page => pages[instances.indexOf(instance)] as Page;
    const host = (): Instance => instances.find(isAnswering) as Instance;
    const otherPage = (): Page => pageOf(instances.find((instance) => !isAnswering(instance)) as Instance);
    for (const instance of instances) await pageOf(instance).goto(instance.url);

    const endless = '<img src=x onerror=document.body.remove()> & <b>count</b> to 9999';
    await ask(pages[0], endless);
    for (const instance of instances) {
      await moreTokens(pages, 1);
      await instance.stop('SIGTERM');
      await instance.start();
    }
    await pages[1].reload();
    await moreTokens(pages, 1);
    assert.match(host().output, /the model starts at character [1-9]/);
    assert.equal((await fetch(`${instances[2].url}/ask?text=again`, { method: 'POST' })).status, 400);
    await otherPage().getByRole('button', { name: 'Stop' }).click();
    const [question, answer = '', ending] = await endOf(pages, 1);
    assert.deepEqual([question, answer, ending], [endless, answerTo(endless, 9999).slice(0, answer.length), STOPPED]);
    await until(() => !instances.some(isAnswering));

    await ask(pages[2], 'Count to 150');
    await moreTokens(pages, 2);
    const killed = host();
    await killed.stop('SIGKILL');
    assert.ok((await lengthOn(pages[0], 2)) < answerTo('Count to 150', 150).length);
    await killed.start();
    await moreTokens(pages, 2);
    // A late click on Stop of the first turn must leave the second turn alone.
    assert.equal((await fetch(`${killed.url}/stop?turn=1`, { method: 'POST' })).status, 204);
    assert.deepEqual(await endOf(pages, 2), ['Count to 150', answerTo('Count to 150', 150), '']);

    await pages[0].reload();
    await until(async () => (await lengthOn(pages[0], 2)) > 0);
    await endOf(pages, 2);
    for (const page of pages) {
      assert.deepEqual(await turnOn(page, 1), [endless, answer, STOPPED]);
      assert.equal(await page.locator('img, b').count(), 0);
    }

    const { body } = await fetch(`${killed.url}/events`, { headers: { 'last-event-id': '000000000000-1' } });
    let received = '';
    for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? [])
      if (/"turn"/.test((received += chunk))) break;
    assert.match(received, /^event: reset\n[^{]*\{"type":"question","turn":1,/m);
  },
);
