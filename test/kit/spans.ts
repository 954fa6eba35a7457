/** Sets up OpenTelemetry as an application would, and collects the spans for assertions. */
import * as api from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
  type ReadableSpan,
} from '@opentelemetry/sdk-trace-node';

/** The fields of a span that tests check. */
export interface SpanSummary {
  readonly id: string;
  readonly parent: string | null;
  readonly trace: string;
  readonly name: string;
  readonly kind: string;
  readonly error: string | null;
  /** The `quorate.key` attribute. */
  readonly key: unknown;
}

export function summarizeSpan(span: ReadableSpan): SpanSummary {
  const { spanId, traceId } = span.spanContext();
  return {
    id: spanId,
    parent: span.parentSpanContext?.spanId ?? null,
    trace: traceId,
    name: span.name,
    kind: api.SpanKind[span.kind],
    error: span.status.code === api.SpanStatusCode.ERROR ? String(span.attributes['error.type']) : null,
    key: span.attributes['quorate.key'],
  };
}

/** Collects every span that ends on this thread from now on. */
export function collectSpans(): InMemorySpanExporter {
  const exporter = new InMemorySpanExporter();
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
  return exporter;
}

/** Formats each span with its ancestors as `KIND name < KIND parent ...`, sorted. A missing parent is shown as `?`. */
export function linesOf(spans: readonly SpanSummary[]): string[] {
  const byId = new Map(spans.map((span) => [span.id, span]));
  const lineOf = ({ kind, name, parent, error }: SpanSummary): string => {
    const own = `${kind} ${name}${error === null ? '' : ` (${error})`}`;
    if (parent === null) return own;
    const above = byId.get(parent);
    return `${own} < ${above === undefined ? '?' : lineOf(above)}`;
  };
  return spans.map(lineOf).sort();
}

/** Runs `fn` in a span that has no parent. */
export function inSpan<T>(name: string, fn: () => Promise<T>): Promise<T> {
  return api.trace.getTracer('test').startActiveSpan(name, { root: true }, async (span) => {
    try {
      return await fn();
    } finally {
      span.end();
    }
  });
}
