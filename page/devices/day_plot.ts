// The small plot of a saved value's last day.
import { type Content, h } from "../dom.ts";
import type { DeviceValue } from "./route.ts";

const [WIDTH, HEIGHT, MARGIN] = [144, 26, 3];

export function dayPlot({ name, value, label, day = [] }: DeviceValue): Content {
  const points = day.flatMap((each, i) => each === null ? [] : { i, each });
  if (points.length === 0) return undefined;
  const low = Math.min(...points.map(({ each }) => each));
  const spread = Math.max(...points.map(({ each }) => each)) - low;
  const isState = typeof value !== "number" || label !== undefined;
  const line = points.map(({ i, each }, n) => {
    const x = (MARGIN + i * (WIDTH - 2 * MARGIN) / (day.length - 1)).toFixed(1);
    const y = (HEIGHT - MARGIN - (HEIGHT - 2 * MARGIN) * (spread ? (each - low) / spread : 0.5))
      .toFixed(1);
    if (points[n - 1]?.i !== i - 1) return `M${x} ${y}h-2h2`;
    return isState ? `H${x}V${y}` : `L${x} ${y}`;
  });
  return h(
    "svg",
    { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": `${name} in the last day` },
    h("path.axis", { d: `M${MARGIN} ${HEIGHT - MARGIN}H${WIDTH - MARGIN}` }),
    h("path", { d: line.join("") }),
  );
}
