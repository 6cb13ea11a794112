// Draws what is no line into a chart: bars, timelines and marks.
import uPlot from "uplot";

/** Places are CSS pixels within the axes, and colours are the names of the style sheet's variables. */
export interface Painter {
  x(time: number): number;
  y(value: number): number;
  box(colour: string, left: number, top: number, width: number, height: number): void;
  /** Draws a box with slanted stripes. */
  hatch(colour: string, left: number, top: number, width: number, height: number): void;
  /** Tints stretches of the whole height. It is no darker where they overlap. */
  shade(colour: string, stretches: readonly (readonly [left: number, width: number])[]): void;
  dot(colour: string, x: number, y: number): void;
  /** Draws a triangle at the upper or lower edge, which points beyond it. */
  pointer(colour: string, x: number, isUp: boolean): void;
}

const STRIPE_PIXELS = 8;

export function colour(name: string, opacity = ""): () => string {
  return () => getComputedStyle(document.body).getPropertyValue(`--${name}`).trim() + opacity;
}

export function paint(plot: uPlot, draw?: (painter: Painter) => void): void {
  const { ctx, bbox } = plot;
  const ratio = uPlot.pxRatio;
  const colours = new Map<string, string>();
  const fill = (name: string, shape: (path: Path2D) => void) => {
    if (!colours.has(name)) colours.set(name, colour(name)());
    ctx.fillStyle = colours.get(name)!;
    const path = new Path2D();
    shape(path);
    ctx.fill(path);
  };
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, 0, bbox.width, ctx.canvas.height);
  ctx.clip();
  ctx.transform(ratio, 0, 0, ratio, bbox.left, bbox.top);
  draw?.({
    x: (time) => plot.valToPos(time, "x"),
    y: (value) => plot.valToPos(value, "y"),
    box: (name, ...place) => fill(name, (path) => path.rect(...place)),
    hatch(name, left, top, width, height) {
      ctx.save();
      ctx.beginPath();
      ctx.rect(left, top, width, height);
      ctx.clip();
      ctx.globalAlpha = 0.2;
      fill(name, (path) => path.rect(left, top, width, height));
      ctx.globalAlpha = 1;
      fill(name, (path) => {
        for (let x = left - height; x < left + width; x += STRIPE_PIXELS) {
          path.moveTo(x, top + height);
          path.lineTo(x + height, top);
          path.lineTo(x + height + STRIPE_PIXELS / 3, top);
          path.lineTo(x + STRIPE_PIXELS / 3, top + height);
        }
      });
      ctx.restore();
    },
    shade(name, stretches) {
      ctx.globalAlpha = 0.16;
      fill(name, (path) => {
        for (const [left, width] of stretches) path.rect(left, 0, width, bbox.height / ratio);
      });
      ctx.globalAlpha = 1;
    },
    dot: (name, x, y) => fill(name, (path) => path.arc(x, y, 2.5, 0, 2 * Math.PI)),
    pointer: (name, x, isUp) =>
      fill(name, (path) => {
        const [tip, base] = isUp ? [-8, 3] : [bbox.height / ratio, bbox.height / ratio - 11];
        path.moveTo(x, tip);
        path.lineTo(x - 6, base);
        path.lineTo(x + 6, base);
      }),
  });
  ctx.restore();
}
