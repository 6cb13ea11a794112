/** Checks the open page with axe-core, and with the keyboard. */
import assert from "node:assert/strict";
import type { Browser } from "./browser.ts";

const AXE = new URL("../../.interop/operations/node_modules/axe-core/axe.min.js", import.meta.url);

const SERIOUS = `axe.run().then(({ violations }) => violations
  .filter(({ impact }) => impact === "serious" || impact === "critical")
  .flatMap(({ id, nodes }) => nodes.map(({ target }) => id + ": " + target)))`;

/** Runs axe-core in the light and the dark scheme. */
export async function assertAccessible(browser: Browser): Promise<void> {
  if (await browser.evaluate("typeof axe") === "undefined") {
    await browser.evaluate(`${Deno.readTextFileSync(AXE)}; null`);
  }
  for (const scheme of ["dark", "light"] as const) {
    await browser.scheme(scheme);
    assert.deepEqual(await browser.evaluate(SERIOUS), [], scheme);
  }
}

/** Everything that a click does something on. */
const CLICKABLE = `[...document.querySelectorAll("#page *")].filter((each) =>
  each.checkVisibility() && !each.disabled &&
  (each.onclick || each.matches("a[href], button, input, select")))`;

const MISSED = `${CLICKABLE}.filter((each) => !each.wasReached).map((each) => each.outerHTML)`;

/**
 * Presses Tab round the page, and fails if the focus has missed something clickable. For a screenshot,
 * Chromium may shrink the window for a moment. Lines then go and come back, which takes a further round.
 */
export async function assertKeyboardReachesAll(browser: Browser): Promise<void> {
  await browser.evaluate(`addEventListener("focusin", ({ target }) => target.wasReached = true)`);
  let missed: string[] = [];
  for (let round = 0; round < 3; round++) {
    const stops = await browser.evaluate<number>(
      `${CLICKABLE}.length + document.querySelectorAll("[tabindex]").length`,
    );
    for (let i = 0; i < stops + 2; i++) await browser.press("Tab");
    missed = await browser.evaluate(MISSED);
    if (missed.length === 0) break;
  }
  assert.deepEqual(missed, []);
}
