/** What health, metrics and traces show of actors and cron jobs. */
import * as api from '@opentelemetry/api';
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Actor, actors, cron, startQuorate, type Actors, type Quorate } from '../../../kv/index.ts';
import { traceCalls } from '../../../kv/tools/otel/index.ts';
import { collectSpans, inSpan } from '../../kit/spans.ts';
import { until } from '../../kit/wait.ts';

let orders: Actors<Order>;

class Order extends Actor {
  state = { steps: 0 };

  place(): void {
    this.send(orders, 'warehouse').pack();
  }

  pack(): void {
    this.after('remind', 0, 'remind');
  }

  remind(): void {
    this.state.steps += 1;
  }

  fail(): never {
    throw new Error('out of stock');
  }
}

async function start(t: TestContext): Promise<Quorate> {
  const quorate = await startQuorate({ dataDir: null, threads: 0, logger: false });
  t.after(() => quorate.stop());
  orders = actors('order', Order, { attemptsMax: 1 });
  return quorate;
}

test('health and metrics show a blocked actor, its backlog, and the runs of methods and jobs', async (t) => {
  const quorate = await start(t);
  await orders.get('a').place();
  await Promise.all([orders.send('a').fail(), orders.send('a').pack()]);
  cron('report', '@yearly', () => undefined);
  await cron.run('report');
  await until(() => quorate.health().waits.length > 0);
  assert.deepEqual(
    quorate.health().waits.map(({ code }) => code),
    ['actors_blocked'],
  );
  const shows = async (line: string): Promise<boolean> => (await quorate.metricsText()).split('\n').includes(line);
  for (const line of [
    'quorate_actors_active{type="order"} 2',
    'quorate_actors_parked{type="order"} 1',
    'quorate_actors_blocked{type="order"} 1',
    'quorate_actors_backlogged{type="order"} 1',
    'quorate_actor_messages_waiting{type="order"} 1',
    'quorate_actor_tasks_waiting{type="order"} 0',
    'quorate_actor_runs_total{type="order",kind="call",outcome="done"} 1',
    'quorate_actor_runs_total{type="order",kind="message",outcome="done"} 1',
    'quorate_actor_runs_total{type="order",kind="message",outcome="failed"} 1',
    'quorate_actor_runs_total{type="order",kind="timer",outcome="done"} 1',
    'quorate_cron_runs_total{schedule="report",outcome="done"} 1',
  ])
    await until(() => shows(line), line);
  for (const message of await orders.parked()) await orders.discard(message);
  await until(() => quorate.health().waits.length === 0);
});

test('a trace continues through a call and a message into their methods', async (t) => {
  await start(t);
  const exporter = collectSpans();
  t.after(traceCalls(api));
  await inSpan('request', () => orders.get('a').place());
  await until(() => exporter.getFinishedSpans().some(({ name }) => name === 'order.pack'));
  const spans = exporter.getFinishedSpans();
  const chain = [];
  for (let span = spans.find(({ name }) => name === 'order.pack'); span !== undefined;) {
    const parent = span.parentSpanContext?.spanId;
    chain.unshift(span.name);
    span = spans.find((one) => one.spanContext().spanId === parent);
  }
  const kinds = ['order.place', 'order.pack'].map((method) => spans.find(({ name }) => name === method)?.kind);
  assert.deepEqual(kinds, [api.SpanKind.SERVER, api.SpanKind.CONSUMER]);
  assert.deepEqual(chain, ['request', 'call order.place', 'order.place', 'send order.pack', 'order.pack']);
});
