import { whole } from "../support/measure.ts";
import { flushesFirst, LOADS, type Storing } from "./report.ts";

const LEFT = 450, COLUMN = 200, LONGEST_BAR = 120, TOP = 104, ROW = 30;
const WIDTH = LEFT + LOADS.length * COLUMN;

/** The rates as bars, grouped by what a power cut loses. It has a background, for dark pages. */
export function graph(rows: readonly Storing[], conditions: string): string {
  const fastest = LOADS.map((_, i) => Math.max(...rows.map(({ rates }) => rates[i])));
  const parts = [
    text(16, 28, "Acknowledged publishes a second", 'font-size="18" font-weight="bold"'),
    text(
      16,
      50,
      "QoS 1, 128 bytes. saguin stores each in an append channel. Each column has its own scale.",
    ),
    ...LOADS.flatMap(({ who, how }, i) => [
      text(LEFT + i * COLUMN, 80, who, 'font-weight="bold"'),
      text(LEFT + i * COLUMN, 98, how),
    ]),
  ];
  let y = TOP;
  for (const keeps of [true, false]) {
    const heading = keeps
      ? "These flush before they answer"
      : "These lose acknowledged messages in a power cut";
    parts.push(text(16, y + 18, heading, 'font-weight="bold"'));
    y += ROW;
    const group = rows.filter((row) => flushesFirst(row) === keeps);
    for (const { name, ours, rates } of group.sort((a, b) => b.rates[0] - a.rates[0])) {
      const fill = ours ? "#1a7f5a" : keeps ? "#4a6fa5" : "#aab1ba";
      parts.push(text(LEFT - 10, y + 16, name, 'text-anchor="end"'));
      for (const [i, rate] of rates.entries()) {
        const [x, width] = [LEFT + i * COLUMN, Math.ceil(LONGEST_BAR * rate / fastest[i])];
        parts.push(
          `<rect x="${x}" y="${y}" width="${width}" height="22" fill="${fill}" />`,
          text(x + width + 8, y + 16, whole(rate)),
        );
      }
      y += ROW;
    }
  }
  parts.push(text(16, y + 18, conditions, 'font-size="12"'));
  const size = `width="${WIDTH}" height="${y + 32}" viewBox="0 0 ${WIDTH} ${y + 32}"`;
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size} font-family="sans-serif" font-size="14" fill="#1f2328">
<rect width="100%" height="100%" fill="#fff" />
${parts.join("\n")}
</svg>
`;
}

function text(x: number, y: number, content: string, attributes = ""): string {
  return `<text x="${x}" y="${y}" ${attributes}>${content}</text>`;
}
