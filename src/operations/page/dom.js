// A small virtual DOM. Each change builds a new description of the page, and `patch` updates the
// document to match. Strings become only text nodes and attribute values, so text from a client
// cannot inject HTML.

// deno-lint-ignore no-control-regex
const UNSEEN = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u200b\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;
const DRAWN = new Set(["svg", "path"]);

/**
 * Describes an element, for example `h("td.number", { title }, "12")`. The attribute `key`
 * identifies the element among its siblings across redraws.
 */
export function h(selector, attributes, ...children) {
  const [tag, ...classes] = selector.split(".");
  const { key, ...rest } = attributes ?? {};
  rest.class = [...classes, rest.class || ""].join(" ").trim() || undefined;
  return { tag, key, attributes: rest, children };
}

function textNode(text) {
  const escape = (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return { tag: "#text", text: String(text).replace(UNSEEN, escape) };
}

/**
 * Updates the children of `parent` to match the description. It changes only nodes that differ, so
 * focus, selection and screen readers are not disturbed.
 */
export function patch(parent, children) {
  const wanted = new Map();
  children.flat(Infinity).forEach((child, i) => {
    if (child === undefined || child === null || child === false) return;
    if (typeof child !== "object") child = textNode(child);
    const place = `${child.tag} ${child.key ?? i}`;
    wanted.set(wanted.has(place) ? `${place} ${i}` : place, child);
  });
  const kept = new Map();
  for (const node of [...parent.childNodes]) {
    if (wanted.has(node.place)) kept.set(node.place, node);
    else node.remove();
  }
  let next = parent.firstChild;
  for (const [place, child] of wanted) {
    const node = kept.get(place) ?? Object.assign(create(child.tag), { place });
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
    if (child.tag !== "#text") update(node, child);
    else if (node.data !== child.text) node.data = child.text;
  }
}

function create(tag) {
  if (tag === "#text") return document.createTextNode("");
  return DRAWN.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
}

function update(node, { attributes, children }) {
  patch(node, children);
  for (const name of Object.keys({ ...node.described, ...attributes })) {
    const value = attributes[name];
    if (value === node.described?.[name]) continue;
    if (name.startsWith("on") || name === "value") node[name] = value;
    else if (value === undefined || value === false) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  node.described = attributes;
}
