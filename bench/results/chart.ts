/** Draws the speed of quorate relative to each peer as an SVG bar chart with a logarithmic axis. */
import { describePeer, round, type PeerResult, type RowResult } from './rows.ts';

const WIDTH = 840;
const TOP = 64;
const LINE = 18;
const GAP = 12;
/** The position of equal speed, and the length of the longest bar. */
const AXIS = 600;
const BAR_MAX = 130;

export function drawChart(rows: readonly RowResult[]): string {
  const largest = Math.max(1, ...rows.flatMap(({ peers }) => peers.map(({ speedup }) => Math.abs(Math.log(speedup)))));
  const shapes: string[] = [];
  let y = TOP;
  for (const { label, peers } of rows) {
    shapes.push(
      `<path d="M16 ${y - GAP / 2}H${WIDTH - 16}" stroke="#d0d7de"/>`,
      text(16, y + 13, label, 'font-weight="600"'),
    );
    for (const peer of peers) {
      shapes.push(...drawBar(peer, y, BAR_MAX / largest));
      y += LINE;
    }
    y += GAP;
  }
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${y}" width="${WIDTH}" height="${y}" role="img"`,
    '  font-family="system-ui, sans-serif" font-size="13" fill="#1f2328">',
    '<title>Speed of quorate relative to other systems</title>',
    // The chart has its own background because an image cannot tell whether the page around it is light or dark.
    `<rect width="${WIDTH}" height="${y}" rx="8" fill="#f6f8fa"/>`,
    text(16, 28, 'Speed of quorate relative to other systems', 'font-size="16" font-weight="600"'),
    text(16, 47, 'Default options, one run, logarithmic scale'),
    text(AXIS - 8, 47, 'quorate is slower', 'text-anchor="end"'),
    text(AXIS + 8, 47, 'quorate is faster'),
    ...shapes,
    `<path d="M${AXIS} 36V${y - GAP / 2}" stroke="#57606a"/>`,
    '</svg>\n',
  ].join('\n');
}

function drawBar(peer: PeerResult, y: number, scale: number): string[] {
  const length = Math.round(Math.abs(Math.log(peer.speedup)) * scale);
  const isFaster = peer.speedup >= 1;
  const color = isFaster ? '#0969da' : '#bc4c00';
  return [
    text(302, y + 13, describePeer(peer)),
    `<rect x="${isFaster ? AXIS : AXIS - length}" y="${y + 2}" width="${length}" height="14" fill="${color}"/>`,
    isFaster
      ? text(AXIS + length + 6, y + 13, `${round(peer.speedup)}×`)
      : text(AXIS - length - 6, y + 13, `${round(1 / peer.speedup)}×`, 'text-anchor="end"'),
  ];
}

function text(x: number, y: number, content: string, attributes = ''): string {
  return `<text x="${x}" y="${y}" ${attributes}>${content}</text>`;
}
