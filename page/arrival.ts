// Puts the focus, and with it the window, where the user goes on after a change of the view.
import { state } from "./state.ts";

/** What comes later than this would surprise the user. */
const LONGEST_WAIT_MS = 5_000;

let wanted: { readonly selector: string; readonly until: number } | undefined;

/** Goes to an element as soon as it is drawn. */
export function arriveAt(selector: string): void {
  wanted = { selector, until: performance.now() + LONGEST_WAIT_MS };
}

/** Call it after each draw. */
export function arriveIfDrawn(): void {
  if (wanted === undefined || performance.now() > wanted.until || state.dialog) return;
  const element = document.querySelector<HTMLElement>(wanted.selector);
  if (element === null) return;
  wanted = undefined;
  element.focus({ preventScroll: true });
  element.scrollIntoView({ block: element.matches("a") ? "center" : "start" });
}

/** Call it when another address has been drawn. Back returns to the link by which the user left. */
export function arrive(): void {
  scrollTo(0, 0);
  if (document.activeElement === document.body) {
    document.querySelector("main")?.focus({ preventScroll: true });
  }
  const left: string | undefined = history.state?.left;
  if (left !== undefined) arriveAt(`main a[href="${CSS.escape(left)}"]`);
  arriveIfDrawn();
}

addEventListener("click", ({ target }) => {
  const link = (target as Element).closest("a[href^='#']");
  if (link) history.replaceState(link.closest("main") && { left: link.getAttribute("href") }, "");
}, { capture: true });

for (const kind of ["pointerdown", "wheel", "keydown"]) {
  addEventListener(kind, () => wanted = undefined, { capture: true, passive: true });
}
