/**
 * `quorate/otel`: OpenTelemetry metrics, under the same names as in `metricsText()`, and traces across nodes. The
 * application passes in its own meter and API, so this module depends on no OpenTelemetry package.
 */
import { familiesOf, NO_METRICS } from '../../node/metric-families.ts';
import type { Quorate } from '../../node/quorate.ts';

export { continueTrace, traceCalls, type TracingApi } from './spans.ts';

interface Description {
  readonly description: string;
}

interface Observer<Instrument> {
  observe(instrument: Instrument, value: number, attributes: Record<string, string | number>): void;
}

/** The part of a `Meter` from `@opentelemetry/api` that `observeMetrics` uses. */
export interface ObservingMeter<Instrument> {
  /** Creates the instrument for a metric that only increases. */
  createObservableCounter(name: string, options: Description): Instrument;
  /** Creates the instrument for a part of a histogram. */
  createObservableUpDownCounter(name: string, options: Description): Instrument;
  /** Creates the instrument for a metric that can increase and decrease. */
  createObservableGauge(name: string, options: Description): Instrument;
  /** Registers the callback that reports the values of `instruments` at each collection. */
  addBatchObservableCallback(
    callback: (observer: Observer<Instrument>) => Promise<void>,
    instruments: Instrument[],
  ): void;
  /** Unregisters a callback of `addBatchObservableCallback`. */
  removeBatchObservableCallback(
    callback: (observer: Observer<Instrument>) => Promise<void>,
    instruments: Instrument[],
  ): void;
}

const NO_ANSWER_SECONDS = 1;
const HISTOGRAM_PARTS = ['_bucket', '_sum', '_count'];
/** Prometheus exporters append `_total` to the name of a monotonic counter, which would rename a histogram's parts. */
const CREATORS = {
  gauge: 'createObservableGauge',
  counter: 'createObservableCounter',
  histogram: 'createObservableUpDownCounter',
} as const;

/**
 * Reports the node's metrics to `meter` at every collection, until the node stops or the returned function is called.
 *
 * - A histogram is reported as three up-down counters: `..._bucket` with the attribute `le`, `..._sum` and `..._count`.
 *   OpenTelemetry histograms accept only individual measurements.
 * - A peer that takes more than a second to answer is reported with a round-trip time of 1 s.
 * - The gauges of a peer that has disconnected are reported as 0.
 */
export function observeMetrics<Instrument>(
  quorate: Pick<Quorate, 'node' | 'metrics'>,
  meter: ObservingMeter<Instrument>,
): () => void {
  const instruments = new Map<string, Instrument>();
  for (const { name, type, help: description } of familiesOf(NO_METRICS)) {
    for (const suffix of type === 'histogram' ? HISTOGRAM_PARTS : ['']) {
      instruments.set(name + suffix, meter[CREATORS[type]](name + suffix, { description }));
    }
  }
  const all = [...instruments.values()];
  /** Resets each gauge series. The SDK keeps exporting the last value of a series, even after the series has ended. */
  let zeroes = new Map<string, (observer: Observer<Instrument>) => void>();
  const observe = async (observer: Observer<Instrument>): Promise<void> => {
    if (quorate.node.isStopping) stop();
    const families = familiesOf(await quorate.metrics());
    const former = zeroes;
    zeroes = new Map();
    for (const { name, type, samples } of families) {
      for (const { value, labels, suffix } of samples) {
        const instrument = instruments.get(name + suffix);
        if (instrument === undefined || Number.isNaN(value)) continue;
        observer.observe(instrument, value === Infinity ? NO_ANSWER_SECONDS : value, labels);
        if (type === 'gauge') zeroes.set(name + JSON.stringify(labels), (next) => next.observe(instrument, 0, labels));
      }
    }
    for (const [series, zero] of former) if (!zeroes.has(series)) zero(observer);
  };
  const stop = (): void => meter.removeBatchObservableCallback(observe, all);
  meter.addBatchObservableCallback(observe, all);
  return stop;
}
