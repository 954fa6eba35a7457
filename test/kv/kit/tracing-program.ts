/** Sets up OpenTelemetry in each thread of an OS process, and prints every span as one line. */
import * as api from '@opentelemetry/api';
import { NodeTracerProvider, SimpleSpanProcessor, type SpanExporter } from '@opentelemetry/sdk-trace-node';
import { writeSync } from 'node:fs';
import { traceCalls } from '../../../kv/tools/otel/index.ts';
import { summarizeSpan } from '../../kit/spans.ts';

const exporter: SpanExporter = {
  export(spans, done) {
    for (const span of spans) writeSync(1, `span ${JSON.stringify(summarizeSpan(span))}\n`);
    done({ code: 0 });
  },
  shutdown: () => Promise.resolve(),
};

new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
traceCalls(api);
