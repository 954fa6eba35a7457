/** Node metrics and store spans, as the OpenTelemetry SDK collects them. */
import * as api from '@opentelemetry/api';
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv, PaxosKV, Paxtor, withLock, type Quorate } from '../../../../kv/index.ts';
import { observeMetrics, traceCalls } from '../../../../kv/tools/otel/index.ts';
import { GenServer, Next, type CallResult, type From } from '../../../../supervisors/index.ts';
import { collectSpans, inSpan, linesOf, summarizeSpan } from '../../../kit/spans.ts';
import { withCluster } from '../../kit/in-process-cluster.ts';
import { paxosKvOf } from '../../kit/bind-to-node.ts';

class Echo extends GenServer {
  override handleCall(request: unknown, _from: From, state: unknown): CallResult<unknown, unknown> {
    return Next.reply(request, state);
  }
}

class Reader extends MetricReader {
  protected override onForceFlush(): Promise<void> {
    return Promise.resolve();
  }
  protected override onShutdown(): Promise<void> {
    return Promise.resolve();
  }

  /** Returns the current values, keyed by metric name and attributes. */
  async read(): Promise<ReadonlyMap<string, unknown>> {
    const { resourceMetrics, errors } = await this.collect();
    assert.deepEqual(errors, []);
    const metrics = resourceMetrics.scopeMetrics.flatMap((scope) => scope.metrics);
    // Prometheus exporters append this suffix to a monotonic sum that lacks it.
    for (const metric of metrics)
      assert.equal('isMonotonic' in metric && metric.isMonotonic, metric.descriptor.name.endsWith('_total'));
    return new Map(
      metrics.flatMap(({ descriptor, dataPoints }) =>
        dataPoints.map(({ attributes, value }) => [`${descriptor.name} ${JSON.stringify(attributes)}`, value]),
      ),
    );
  }
}

test('the OpenTelemetry SDK collects the same metrics as Prometheus until the node stops', (t) =>
  withCluster(async (cluster) => {
    const [first, second] = (await cluster.startSettled(1, 2)) as [Quorate, Quorate];
    const reader = new Reader();
    const provider = new MeterProvider({ readers: [reader] });
    const stop = observeMetrics(first, provider.getMeter('quorate'));
    await paxosKvOf(first).put('k', 1);
    t.mock.method(first, 'health', () => ({ live: false }));
    const samples = (await first.metricsText()).split('\n').filter((line) => /^\w.* [\d.e-]+$/.test(line));
    const seen = await reader.read();
    assert.equal(seen.get('quorate_quorum {}'), 1);
    const of = { bucket: 'PaxosKV', kind: 'put', outcome: 'ok' };
    assert.equal(seen.get(`quorate_operation_seconds_count ${JSON.stringify(of)}`), 1);
    assert.equal(seen.get(`quorate_operation_seconds_bucket ${JSON.stringify({ ...of, le: '+Inf' })}`), 1);
    // The SDK has more samples if a new series has appeared since the text was rendered.
    assert.ok(
      samples.length > 0 && seen.size >= samples.length,
      `the SDK has only ${seen.size} of ${samples.length} samples`,
    );
    stop();
    await paxosKvOf(first).put('another', 1);
    // The SDK keeps reporting the last value that it observed.
    assert.equal((await reader.read()).get(`quorate_operation_seconds_count ${JSON.stringify(of)}`), 1);
    observeMetrics(second, provider.getMeter('second'));
    await second.stop();
    assert.equal((await reader.read()).get('quorate_quorum {}'), 0);
    await provider.shutdown();
  }));

test('store operations create spans, and their internal messages do not', (t) =>
  withCluster(async (cluster) => {
    const [first] = await cluster.startSettled(1, 2, 3);
    const exporter = collectSpans();
    const stop = traceCalls(api);
    await inSpan('request', async () => {
      await PaxosKV.put('k', 1);
      await PaxosKV.keys();
      await PaxosKV.get(['no', 'such']);
      await kv.update('r', (count: number | null) => (count ?? 0) + 1);
      const wrong = kv.update('k', () => 2);
      await assert.rejects(wrong, { code: 'write_once' });
      await withLock('l', () => kv.set('r', 1));
      await GenServer.call(Paxtor.name('one', Echo), 1);
    });
    await PaxosKV.get('k');
    stop();
    await inSpan('untraced', () => PaxosKV.get('k'));
    const spans = exporter.getFinishedSpans().map(summarizeSpan);
    assert.deepEqual(linesOf(spans), [
      'CLIENT call < INTERNAL request',
      'CLIENT change PaxosKV (write_once) < INTERNAL request',
      'CLIENT change PaxosKV < INTERNAL request',
      'CLIENT get PaxosKV < INTERNAL request',
      'CLIENT keys PaxosKV < INTERNAL request',
      'CLIENT lock Paxtor < INTERNAL request',
      'CLIENT put PaxosKV < INTERNAL request',
      'CLIENT write PaxosKV < INTERNAL request',
      'INTERNAL request',
      'INTERNAL untraced',
      'SERVER Echo.handleCall < CLIENT call < INTERNAL request',
    ]);
    assert.equal(spans.find(({ name }) => name.startsWith('get'))?.key, '["no", "such"]');
    await inSpan('start', async () => {
      t.after(traceCalls(api));
      await first?.ready();
    });
  }));

test('the gauges of a peer are updated when the peer stops answering or leaves', () =>
  withCluster(async (cluster) => {
    const [{ node }] = (await cluster.startSettled(1, 2)) as [Quorate];
    const snapshots = [
      [{ node: 'a', queuedBytes: 1, roundTripMs: 2 }],
      [{ node: 'a', queuedBytes: 9, roundTripMs: null }],
    ];
    const metrics: Quorate['metrics'] = async () => ({
      cluster: null,
      threads: [],
      buckets: [],
      actors: [],
      runs: [],
      peers: snapshots.shift() ?? [],
    });
    const reader = new Reader();
    observeMetrics({ node, metrics }, new MeterProvider({ readers: [reader] }).getMeter('quorate'));
    for (const expected of [
      [1, 0.002],
      [9, 1],
      [0, 0],
    ]) {
      const ofPeer = [...(await reader.read())].filter(([name]) => name.startsWith('quorate_peer_'));
      assert.deepEqual(
        ofPeer.map(([, value]) => value),
        expected,
      );
    }
  }));

test('a trace context that the propagator cannot read does not crash the server', (t) =>
  withCluster(async (cluster) => {
    await cluster.startSettled(1, 2);
    collectSpans();
    t.after(traceCalls(api));
    const extract = t.mock.method(api.propagation, 'extract', () => assert.fail('unreadable'));
    const server = await Echo.start();
    assert.equal(await inSpan('request', () => GenServer.call(server, 1)), 1);
    assert.ok(extract.mock.callCount() > 0);
  }));
