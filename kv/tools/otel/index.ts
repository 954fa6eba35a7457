/**
 * `quorate/otel`: the figures of a node for OpenTelemetry, under the names that `metricsText()` gives them, and spans
 * across nodes. It takes the meter and the API that the application has, and depends on no package itself.
 */
import { familiesOf } from '../../node/metric-families.ts';
import type { Quorate } from '../../node/quorate.ts';

export { continueTrace, traceCalls, type TracingApi } from './spans.ts';

interface Description {
  readonly description: string;
}

interface Observer<Instrument> {
  observe(instrument: Instrument, value: number, attributes: Record<string, string | number>): void;
}

/** What is needed of a `Meter` of `@opentelemetry/api`. */
export interface ObservingMeter<Instrument> {
  createObservableCounter(name: string, options: Description): Instrument;
  createObservableGauge(name: string, options: Description): Instrument;
  addBatchObservableCallback(
    callback: (observer: Observer<Instrument>) => Promise<void>,
    instruments: Instrument[],
  ): void;
  removeBatchObservableCallback(
    callback: (observer: Observer<Instrument>) => Promise<void>,
    instruments: Instrument[],
  ): void;
}

const NO_ANSWER_SECONDS = 1;
const HISTOGRAM_PARTS = ['_bucket', '_sum', '_count'];

/**
 * Reports the node's metrics whenever the meter's readers collect, until the function that it returns is called or the
 * node has ended. A histogram becomes three counters, `..._bucket` with the attribute `le`, `..._sum` and `..._count`:
 * only what is measured one by one can be an OpenTelemetry histogram. A peer that takes over a second to answer has a
 * round trip of 1; the gauges of one that has gone are 0.
 */
export function observeMetrics<Instrument>(
  quorate: Pick<Quorate, 'node' | 'metrics'>,
  meter: ObservingMeter<Instrument>,
): () => void {
  const instruments = new Map<string, Instrument>();
  for (const { name, type, help: description } of familiesOf({ cluster: null, threads: [], peers: [], buckets: [] })) {
    for (const suffix of type === 'histogram' ? HISTOGRAM_PARTS : ['']) {
      const full = name + suffix;
      const instrument =
        type === 'gauge'
          ? meter.createObservableGauge(full, { description })
          : meter.createObservableCounter(full, { description });
      instruments.set(full, instrument);
    }
  }
  const all = [...instruments.values()];
  /** The SDK goes on with what it was told last, also of what is no more. */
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
