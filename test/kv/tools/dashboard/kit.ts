/** The expected content of each view, checks of a browser, and a fake cluster that is larger than a test can start. */
import type { BrowserContext, Page } from 'playwright-core';
import type { ClusterResponse, ObservedNode } from '../../../../kv/tools/dashboard/api-types.ts';

interface Shown {
  readonly view: string;
  readonly title: string;
  /** Strings that the view must contain when shop-program.ts runs. */
  readonly shows: readonly string[];
}

export const VIEWS: readonly Shown[] = [
  { view: 'cluster', title: 'Cluster', shows: ['Recent events', 'Throughput', 'p99 latency'] },
  { view: 'store', title: 'Store', shows: ['PaxosKV', 'offer/today'] },
  { view: 'locks', title: 'Locks', shows: ['invoices', 'migrate/2026'] },
  { view: 'actors', title: 'Actors', shows: ['anna', 'Runs per second'] },
  { view: 'singletons', title: 'Singletons', shows: ['room/lobby', 'dispatcher', 'the last deploy'] },
  { view: 'schedules', title: 'Schedules', shows: ['charge cards', 'every day at 06:00 Europe/Berlin'] },
  { view: 'supervision', title: 'Supervision', shows: ['billing', 'and 57 more'] },
  { view: 'processes', title: 'Processes', shows: ['Ledger', 'similar'] },
  { view: 'metrics', title: 'Metrics', shows: ['Event loop utilization', 'Connections'] },
];

/** Scales a response up to the given numbers of voters and non-voting nodes, which are copies of the first node. */
export function enlarged(answer: ClusterResponse, members: number, nonVoters: number): ClusterResponse {
  const [first] = answer.nodes;
  const { status } = answer;
  if (first?.report == null || status?.configuration == null) return answer;
  const { report } = first;
  const names = Array.from({ length: members + nonVoters }, (_, i) =>
    i < members ? `payments-eu-central-${i + 1}@10.20.30.${i + 1}` : `web-frontend-7d9f8c6b5-${i}@10.20.31.${i}`,
  );
  const peersOf = (name: string): NonNullable<ObservedNode['report']>['peers'] =>
    names.filter((one) => one !== name).map((node, i) => ({ node, queuedBytes: 0, roundTripMs: 0.2 + (i % 9) / 10 }));
  const voters = names.slice(0, members).map((name) => ({ name, state: 'voting' }) as const);
  return {
    ...answer,
    seenFrom: names[0] as string,
    advice: [],
    status: {
      ...status,
      connected: members,
      clusterSize: members,
      nonVoters: names.slice(members),
      configuration: { quorum: Math.floor(members / 2) + 1, members: voters },
      buckets: status.buckets.map((bucket) => ({ ...bucket, nodes: names.slice(0, members) })),
    },
    nodes: names.map((node) => ({ ...first, node, report: { ...report, node, peers: peersOf(node) } })),
  };
}

/** Collects the browser's errors, and its requests to other hosts. */
export function watch(context: BrowserContext, url: string): string[] {
  const complaints: string[] = [];
  context.on('console', (line) => {
    // A request may fail while a node is killed or the page is closed.
    const isOfNetwork = /Failed to load resource|net::ERR/.test(line.text());
    if (line.type() === 'error' && !isOfNetwork) complaints.push(line.text());
  });
  context.on('weberror', (error) => complaints.push(String(error.error().stack)));
  context.on('request', (request) => {
    if (!request.url().startsWith(`http://${new URL(url).hostname}:`) && !request.url().startsWith('data:'))
      complaints.push(request.url());
  });
  return complaints;
}

export const isWide = (page: Page): Promise<boolean> =>
  page.evaluate('document.documentElement.scrollWidth > document.documentElement.clientWidth');

/** Confirms the action in the open dialog, waits for its outcome, and closes the dialog. */
export async function confirm(page: Page, outcome: RegExp): Promise<void> {
  await page.getByRole('button', { name: /^Confirm/ }).click();
  await page.getByRole('dialog').getByText(outcome).waitFor();
  await page.keyboard.press('Escape');
}

/** Goes to a view, and waits until the page shows it. */
export async function openView(page: Page, hash: string): Promise<void> {
  await page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
  await page.locator(`nav [aria-current][href^="#${hash.split('?')[0]}"]`).waitFor();
}
