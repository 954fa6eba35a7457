/** Time series: sparklines for the cluster view, and charts with axes for the metrics view. */
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import UPlot from 'uplot';

type Values = readonly (number | null)[];

/** The maximum number of values in a sparkline. With fewer than `SPARK_MIN` values, its left part stays empty. */
export const SPARK_MAX = 150;
const SPARK_MIN = 30;

/** A small line chart without axes. */
export function Spark({ values, label }: { readonly values: Values; readonly label: string }): JSX.Element {
  const [width, height] = [240, 44];
  const most = Math.max(...values.map((value) => value ?? 0), 1e-9);
  const step = width / (Math.max(values.length, SPARK_MIN) - 1);
  // The newest value is always at the right edge.
  const from = width - (values.length - 1) * step;
  let path = '';
  let isDrawn = false;
  values.forEach((value, i) => {
    if (value !== null)
      path += `${isDrawn ? 'L' : 'M'}${(from + i * step).toFixed(1)} ${(height - 3 - (value / most) * (height - 8)).toFixed(1)}`;
    isDrawn = value !== null;
  });
  return (
    <svg class="spark" viewBox={`0 0 ${width} ${height}`} preserveAspectRatio="none" role="img" aria-label={label}>
      <path d={`M0 ${height - 1}H${width}`} class="ground" />
      <path d={path} class="line" />
    </svg>
  );
}

export interface Line {
  readonly label: string;
  readonly values: Values;
}

interface ChartProps {
  readonly title: string;
  readonly note?: string;
  /** Unix times in seconds. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  readonly show: (value: number) => string;
  /** The y axis extends at least to this value. */
  readonly least: number;
}

const HEIGHT = 150;
const LINES_MAX = 8;

/** Resolves a CSS variable in the current color scheme, because a canvas cannot use variables. */
function resolveColor(name: string): string {
  const probe = document.createElement('i');
  probe.style.color = `var(--${name})`;
  document.body.append(probe);
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}

function highest(lines: readonly Line[]): readonly Line[] {
  const most = new Map(lines.map((line) => [line, Math.max(...line.values.map((value) => value ?? 0))]));
  return [...lines].sort((a, b) => (most.get(b) ?? 0) - (most.get(a) ?? 0)).slice(0, LINES_MAX);
}

/** A line chart with axes. Its legend shows the values under the pointer. */
export function Chart({ title, note, times, lines, show, least }: ChartProps): JSX.Element {
  const place = useRef<HTMLDivElement>(null);
  const chart = useRef<UPlot | null>(null);
  const shown = lines.length > LINES_MAX ? highest(lines) : lines;
  const names = shown.map(({ label }) => label).join('\n');
  const data = [times, ...shown.map(({ values }) => values)] as unknown as UPlot.AlignedData;
  useEffect(() => {
    const at = place.current;
    if (at === null) return undefined;
    const axis = { stroke: () => resolveColor('soft'), font: '11px system-ui, sans-serif', ticks: { show: false } };
    const grid = { stroke: () => resolveColor('line'), width: 1 };
    const made = new UPlot(
      {
        width: at.clientWidth,
        height: HEIGHT,
        padding: [8, 24, 0, 0],
        cursor: { points: { size: 6 }, y: false, drag: { x: false, y: false } },
        scales: { y: { range: (_self, _low, high) => [0, Math.max(least, (high ?? 0) * 1.1)] } },
        axes: [
          { ...axis, grid: { show: false }, space: 80, size: 26, values: '{HH}:{mm}:{ss}' },
          { ...axis, grid, size: 56, space: 34, values: (_self, ticks) => ticks.map(show) },
        ],
        series: [
          { label: 'time', value: '{HH}:{mm}:{ss}' },
          ...shown.map(({ label }, i) => ({
            label,
            stroke: () => resolveColor(`line-${i + 1}`),
            width: 1.6,
            points: { show: false },
            // While the pointer is outside of the chart, the legend shows the newest value.
            value: (self: UPlot, value: number | null, line: number, at: number | null) => {
              const current = at === null ? self.data[line]?.at(-1) : value;
              return current == null ? '–' : show(current);
            },
          })),
        ],
      },
      data,
      at,
    );
    chart.current = made;
    const onSize = new ResizeObserver(() => made.setSize({ width: at.clientWidth, height: HEIGHT }));
    onSize.observe(at);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    const onScheme = (): void => made.redraw(false, true);
    scheme.addEventListener('change', onScheme);
    return () => {
      scheme.removeEventListener('change', onScheme);
      onSize.disconnect();
      made.destroy();
      chart.current = null;
    };
  }, [names]);
  useEffect(() => chart.current?.setData(data), [times.at(-1), names]);
  const more = lines.length - shown.length;
  return (
    <figure class="chart">
      <figcaption>
        <b>{title}</b> <span class="soft">{more > 0 ? `top ${LINES_MAX} of ${lines.length}` : note}</span>
      </figcaption>
      <div ref={place} />
    </figure>
  );
}
