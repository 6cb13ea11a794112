// The lines in which problems and alerts are listed.
import { type Content, h } from "../dom.ts";
import { place, setQuery } from "../state.ts";

interface LineParts {
  readonly badge: Content;
  readonly text: Content;
  /** Each stands in small print below the text. */
  readonly details?: readonly Content[];
  readonly buttons?: readonly Content[];
}

function contentOf({ badge, text, details }: LineParts): Content {
  return [
    badge,
    h("span", null, text, details?.map((each) => each && h("span.detail", null, each))),
  ];
}

function buttonsOf({ buttons }: LineParts): Content {
  return buttons?.some(Boolean) && h("div.buttons", null, buttons);
}

export function linkedLine(key: string, href: string | undefined, parts: LineParts): Content {
  return h("li", { key }, h("a.line", { href }, contentOf(parts)), buttonsOf(parts));
}

/** The page's address says which lines are open, so that they stay open through a reload. */
export function foldedLine(name: string, parts: LineParts, inner: () => Content): Content {
  const open = place().query.getAll("alerts");
  const isOpen = open.includes(name);
  const onclick = () =>
    setQuery({ alerts: isOpen ? open.filter((each) => each !== name) : [...open, name] });
  return h(
    "li.folded",
    { key: name, "data-rule": name },
    h("button.plain.line", { "aria-expanded": String(isOpen), onclick }, contentOf(parts)),
    buttonsOf(parts),
    isOpen && h("ul", null, inner()),
  );
}
