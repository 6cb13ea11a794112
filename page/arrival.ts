// Puts the focus, and with it the window, where the user goes on after a change of the view.
import { state } from "./state.ts";

/** What comes later than this would surprise the user. */
const LONGEST_WAIT_MS = 5_000;

let wanted: { selector: string; index: number; until: number } | undefined;

/** A region that kept its `tabindex` would take the focus from whatever is clicked in it. */
function focus(element: HTMLElement): void {
  if (element.tabIndex < 0) {
    element.tabIndex = -1;
    for (const kind of ["blur", "pointerdown"]) {
      element.addEventListener(kind, () => element.removeAttribute("tabindex"), { once: true });
    }
  }
  element.focus({ preventScroll: true });
}

const linksTo = (href: string) => `main a[href="${CSS.escape(href)}"]`;

/** Goes to an element as soon as it is drawn. `index` picks one of several. */
export function arriveAt(selector: string, index = 0): void {
  wanted = { selector, index, until: performance.now() + LONGEST_WAIT_MS };
}

/** Call it after each draw. */
export function arriveIfDrawn(): void {
  if (wanted === undefined || performance.now() > wanted.until || state.dialog) return;
  const element = document.querySelectorAll<HTMLElement>(wanted.selector)[wanted.index];
  if (element === undefined) return;
  wanted = undefined;
  focus(element);
  element.scrollIntoView({ block: element.matches("a") ? "center" : "start" });
}

/** Call it when another address has been drawn. Back returns to the link by which the user left. */
export function arrive(): void {
  scrollTo(0, 0);
  if (document.activeElement === document.body) focus(document.querySelector("main")!);
  const left: { href: string; index: number } | null = history.state;
  if (left) arriveAt(linksTo(left.href), left.index);
  arriveIfDrawn();
}

addEventListener("click", ({ target }) => {
  const link = (target as Element).closest("a[href^='#']");
  if (link === null) return;
  const href = link.getAttribute("href")!;
  const index = Array.from(document.querySelectorAll(linksTo(href))).indexOf(link);
  history.replaceState(index < 0 ? null : { href, index }, "");
}, { capture: true });

for (const kind of ["pointerdown", "wheel", "keydown"]) {
  addEventListener(kind, () => wanted = undefined, { capture: true, passive: true });
}
