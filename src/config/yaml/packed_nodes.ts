/**
 * Keeps the small lists and mappings of a large YAML file as JSON text. A tree of nodes takes about
 * twenty times the size of the file, and the text takes about four times the size.
 */
import type { DocumentNode, ListNode, MapEntry, MapNode } from "./document.ts";
import type { Place } from "./finding.ts";

/** The most nodes in one JSON string. */
const MOST_NODES = 1_000;

const EMPTY = 0;
const PLAIN = 1;
const QUOTED = 2;
const LIST = 3;
const MAP = 4;

/** Each node adds its kind, its line, its column, and its text or children. */
type Cells = (string | number)[];

/** The child nodes are rebuilt from the text on each access. */
class PackedNode {
  constructor(
    readonly form: "list" | "map",
    private readonly file: string,
    private readonly line: number,
    private readonly column: number,
    private readonly json: string,
  ) {}

  get place(): Place {
    return { file: this.file, line: this.line, column: this.column };
  }

  get items(): readonly DocumentNode[] {
    return (unpack(this.json, this.file) as ListNode).items;
  }

  get entries(): readonly MapEntry[] {
    return (unpack(this.json, this.file) as MapNode).entries;
  }
}

/**
 * Returns a node that has the same content and takes less memory. A scalar or a large collection is
 * returned unchanged. Do not copy the result with `{ ...node }`, because its children are getters.
 */
export function packed(node: DocumentNode): DocumentNode {
  if (node.form !== "list" && node.form !== "map") return node;
  const { file, line, column } = node.place;
  const cells: Cells = [];
  let nodes = 0;
  const add = (each: DocumentNode): boolean => {
    if (each instanceof PackedNode || ++nodes > MOST_NODES) return false;
    const { line, column } = each.place;
    switch (each.form) {
      case "empty":
        cells.push(EMPTY, line, column);
        return true;
      case "scalar":
        cells.push(each.quoted ? QUOTED : PLAIN, line, column, each.text);
        return !each.include;
      case "list":
        cells.push(LIST, line, column, each.items.length);
        return each.items.every(add);
      case "map":
        cells.push(MAP, line, column, each.entries.length);
        return each.entries.every(({ key, place, value }) => {
          cells.push(key, place.line, place.column);
          return add(value);
        });
    }
  };
  return add(node) ? new PackedNode(node.form, file, line, column, JSON.stringify(cells)) : node;
}

function unpack(json: string, file: string): DocumentNode {
  const cells: Cells = JSON.parse(json);
  let at = 0;
  const number = () => cells[at++] as number;
  const text = () => cells[at++] as string;
  const nextPlace = (): Place => ({ file, line: number(), column: number() });
  const several = <T>(next: () => T): T[] => {
    const all: T[] = [];
    for (let left = number(); left > 0; left--) all.push(next());
    return all;
  };
  const entry = (): MapEntry => ({ key: text(), place: nextPlace(), value: node() });
  const node = (): DocumentNode => {
    const form = number();
    const place = nextPlace();
    if (form === EMPTY) return { form: "empty", place };
    if (form === LIST) return { form: "list", place, items: several(node) };
    if (form === MAP) return { form: "map", place, entries: several(entry) };
    return { form: "scalar", place, text: text(), quoted: form === QUOTED, include: false };
  };
  return node();
}
