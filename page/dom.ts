// A small virtual DOM. Each change builds a new description of the page, and `patch` updates the
// document to match. Strings become only text nodes and attribute values, so text from a client
// cannot inject HTML.

// deno-lint-ignore no-control-regex
const UNSEEN = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u200b\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;
const DRAWN = new Set(["svg", "path"]);

/** The attributes that are set as properties of an element, because a user can change them. */
const PROPERTIES = new Set(["value", "checked"]);

type Attributes = Readonly<Record<string, unknown>>;

/** The description of one element. */
export interface Described {
  readonly tag: string;
  readonly key: unknown;
  readonly attributes: Attributes;
  readonly children: readonly Content[];
  /**
   * Fills the element at each redraw, in place of `children`. It runs when the rest of the document
   * is up to date, so it may measure the element.
   */
  readonly fill?: (element: HTMLElement) => void;
}

/** Anything that can stand inside an element. `false`, `null` and `undefined` draw nothing. */
export type Content = Described | string | number | false | null | undefined | readonly Content[];

/** The event of a form field. */
export interface FieldEvent {
  readonly target: HTMLInputElement;
}

const places = new WeakMap<Node, string>();
const drawnAttributes = new WeakMap<Node, Attributes>();

/**
 * Describes an element, for example `h("td.number", { title }, "12")`. The attribute `key`
 * identifies the element among its siblings across redraws.
 */
export function h(
  selector: string,
  attributes?: Attributes | null,
  ...children: Content[]
): Described {
  const [tag, ...classes] = selector.split(".");
  const { key, ...rest } = attributes ?? {};
  const names = [...classes, rest.class || ""].join(" ").trim() || undefined;
  return { tag, key, attributes: { ...rest, class: names }, children };
}

function visible(text: string | number): string {
  const escape = (c: string) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return String(text).replace(UNSEEN, escape);
}

/**
 * Updates the children of `parent` to match the description. It changes only nodes that differ, so
 * focus, selection and screen readers are not disturbed.
 */
export function patch(parent: Element, children: readonly Content[]): void {
  const fills: (() => void)[] = [];
  patchChildren(parent, children, fills);
  for (const fill of fills) fill();
}

function patchChildren(parent: Element, children: readonly Content[], fills: (() => void)[]): void {
  const wanted = new Map<string, Described | string>();
  (children as unknown[]).flat(Infinity).forEach((each, i) => {
    if (each === undefined || each === null || each === false) return;
    const child = typeof each === "object" ? each as Described : visible(each as string);
    const place = typeof child === "string" ? `#text ${i}` : `${child.tag} ${child.key ?? i}`;
    wanted.set(wanted.has(place) ? `${place} ${i}` : place, child);
  });
  const kept = new Map<string, ChildNode>();
  for (const node of [...parent.childNodes]) {
    const place = places.get(node) ?? "";
    if (wanted.has(place)) kept.set(place, node);
    else node.remove();
  }
  let next = parent.firstChild;
  for (const [place, child] of wanted) {
    const node = kept.get(place) ?? create(child);
    places.set(node, place);
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
    if (typeof child !== "string") update(node as HTMLElement, child, fills);
    else if (node.nodeValue !== child) node.nodeValue = child;
  }
}

function create(child: Described | string): ChildNode {
  if (typeof child === "string") return document.createTextNode("");
  return DRAWN.has(child.tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", child.tag)
    : document.createElement(child.tag);
}

function update(
  node: HTMLElement,
  { attributes, children, fill }: Described,
  fills: (() => void)[],
): void {
  if (fill === undefined) patchChildren(node, children, fills);
  else fills.push(() => fill(node));
  const before = drawnAttributes.get(node);
  for (const name of Object.keys({ ...before, ...attributes })) {
    const value = attributes[name];
    if (value === before?.[name]) continue;
    if (name.startsWith("on") || PROPERTIES.has(name)) Reflect.set(node, name, value);
    else if (value === undefined || value === false) node.removeAttribute(name);
    else node.setAttribute(name, String(value));
  }
  drawnAttributes.set(node, attributes);
}
