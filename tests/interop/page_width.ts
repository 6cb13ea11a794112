/** Checks that the page is as wide as its window, and names the elements that make it wider. */
import assert from "node:assert/strict";
import type { Browser } from "./browser.ts";

export interface Width {
  readonly wide: number;
  readonly outside: readonly string[];
}

/**
 * An expression for the page's `Width`. It finds the elements in the same turn as it measures,
 * because a layout may last for only one frame.
 */
export const WIDTH = `(() => {
  const { scrollWidth, clientWidth } = document.documentElement;
  const name = (each) => [each.localName + (each.id && "#" + each.id), ...each.classList].join(".");
  const below = (parent, path) => [...parent.children].flatMap((each) => {
    const { left, right } = each.getBoundingClientRect();
    const here = [...path, name(each)];
    const from = " from " + Math.round(left + scrollX) + " to " + Math.round(right + scrollX);
    if (right + scrollX > clientWidth) return [here.join(" > ") + from];
    if (getComputedStyle(each).overflowX !== "visible") return [];
    const inner = below(each, here);
    const hasLongText = inner.length === 0 && left + scrollX + each.scrollWidth > clientWidth + 1;
    return hasLongText ? ["the text of " + here.join(" > ") + from] : inner;
  });
  return { wide: scrollWidth, outside: scrollWidth > clientWidth ? below(document.body, []) : [] };
})()`;

export function assertWidth({ wide, outside }: Width, width: number, name = "the page"): void {
  assert.equal(
    wide,
    width,
    [`${name} is ${wide} wide in a window of ${width}`, ...outside].join("\n"),
  );
}

export async function assertFits(browser: Browser, width: number, name?: string): Promise<void> {
  assertWidth(await browser.evaluate<Width>(WIDTH), width, name);
}
