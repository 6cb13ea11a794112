/**
 * Defines how each kind of configuration value (such as a size, a duration or a path) is parsed,
 * described and printed. A new kind needs a member in the type `Kind` and an entry in this file.
 */
import { addressFault } from "./address.ts";
import type { DocumentNode } from "../yaml/document.ts";
import { itemOf, pairsOf, readColumns, readIndexes, readLevels } from "../ingest/items.ts";
import { COLUMN_TYPES } from "../ingest/table.ts";
import { pairsIn, type PairValue, readPairs } from "./pairs.ts";
import {
  checked,
  isOpen,
  list,
  type ParsedValue,
  pathWanted,
  range,
  readBytes,
  readCount,
  readFlag,
  readMode,
  readMs,
  readNumber,
  readPath,
  readTexts,
  readWord,
  type RefuseItem,
  unit,
  type Written,
} from "./reading.ts";
import type { Setting } from "../settings.ts";
import type { Key, Kind, KindOf } from "../table/key.ts";
import { headed, quote, yamlKey, yamlText } from "../yaml/text.ts";

interface Treatment<K extends Kind> {
  /** For error messages. */
  wanted(kind: K): string;
  /** For the manual's configuration page. */
  takes(kind: K): string;
  read?(kind: K, written: Written, key: Key): ParsedValue;
  /** Returns undefined if `node` has the wrong form. */
  readItems?(kind: K, node: DocumentNode, refuse: RefuseItem): string[] | undefined;
  /** The lines for `--check-config --output`. By default, the setting's text is printed. */
  yaml?(name: string, setting: Setting): string[];
  /** The value for the operations API. By default, it is the setting's text. */
  json?(setting: Setting): unknown;
}

const KINDS: { readonly [Of in Kind["of"]]: Treatment<KindOf<Of>> } = {
  text: {
    wanted: () => "a text",
    takes: () => "text",
    read: (kind, { text }) => checked(text, kind.fault?.(text)),
  },
  word: {
    wanted: (kind) => list(kind.words),
    takes: (kind) => kind.words.map((word) => `\`${word}\``).join(", "),
    read: readWord,
  },
  flag: {
    wanted: () => "true or false",
    takes: () => "boolean",
    read: (_, written, key) => readFlag(written, key),
    json: ({ value }) => value,
  },
  number: {
    wanted: () => "a number",
    takes: () => "number",
    read: (_, written) => readNumber(written),
    yaml: (name, { text }) => [`${name}: ${text}`],
    json: ({ value }) => value,
  },
  count: { wanted: range, takes: rangeForManual, read: readCount, json: ({ value }) => value },
  size: { wanted: range, takes: rangeForManual, read: readBytes },
  duration: { wanted: range, takes: rangeForManual, read: readMs },
  path: {
    wanted: pathWanted,
    takes(kind) {
      if (kind.none !== undefined) return `path${noneForManual(kind.none)}`;
      return kind.abstract ? "path, or `@name`" : "path";
    },
    read: readPath,
  },
  address: {
    wanted: () => "host:port",
    takes: () => "`host:port`",
    read: (_, { text }) => checked(text, addressFault(text)),
  },
  filter: { wanted: () => "a topic filter", takes: () => "topic filter", read: notEmpty },
  provider: {
    wanted: () => "the name of a provider",
    takes: () => "provider",
    read: notEmpty,
  },
  mode: {
    wanted: () => 'octal digits in quotes, such as "0660"',
    takes: () => "octal digits in quotes",
    read: (_, written) => readMode(written),
    yaml: (name, { text }) => [`${name}: ${quote(text)}`],
  },
  texts: {
    wanted: () => "a list of texts",
    takes: () => "list",
    readItems: readTexts,
    yaml: (name, setting) => [`${name}: [${items(setting).map(yamlText).join(", ")}]`],
    json: items,
  },
  pairs: {
    wanted: () => "a mapping of names to texts",
    takes: () => "mapping",
    readItems: readPairs,
    yaml(key, setting) {
      const lines = pairsIn<PairValue>(items(setting)).map(({ name, shown }) =>
        `${yamlKey(name)}: ${typeof shown === "string" ? yamlText(shown) : JSON.stringify(shown)}`
      );
      return lines.length === 0 ? [`${key}: {}`] : headed(`${key}:`, lines);
    },
    json: (setting) =>
      Object.fromEntries(pairsIn(items(setting)).map(({ name, shown }) => [name, shown])),
  },
  columns: {
    wanted: () => `a mapping of names to ${list(COLUMN_TYPES)}`,
    takes: () =>
      `mapping of names to ${
        list(COLUMN_TYPES)
      }, or to \`{type, from, decimal, time_zone, format, unit}\``,
    readItems: (_, node, refuse) => readColumns(node, refuse),
    yaml: (name, setting) => headed(`${name}:`, items(setting)),
    json: (setting) => Object.fromEntries(pairsOf(items(setting))),
  },
  levels: {
    wanted: () => "a mapping of names to numbers",
    takes: () => "mapping of names to numbers",
    readItems: (_, node, refuse) => readLevels(node, refuse),
    yaml: (name, setting) => headed(`${name}:`, items(setting)),
    json: (setting) =>
      Object.fromEntries(pairsOf(items(setting)).map(([of, n]) => [of, Number(n)])),
  },
  indexes: {
    wanted: () => "a list of texts",
    takes: () => "list of columns and of lists of columns",
    readItems: (_, node, refuse) => readIndexes(node, refuse),
    yaml: (name, setting) => [`${name}: [${items(setting).join(", ")}]`],
    json: (setting) => items(setting).map(itemOf),
  },
  block: { wanted: () => "a mapping of keys", takes: () => "block" },
  listeners: {
    wanted: () => "a mapping of keys, or a list of them",
    takes: () => "one block, or a list of blocks with a `name` each",
  },
  named: {
    wanted: (kind) => `a mapping of ${kind.noun} names`,
    takes: (kind) =>
      `mapping of ${kind.noun} names${kind.include ? ", or a list with `!include`" : ""}`,
  },
  rows: { wanted: () => "a list of mappings", takes: () => "list of blocks" },
};

function rangeForManual(kind: KindOf<"count" | "size" | "duration">): string {
  const noun = kind.of === "count" ? "number" : kind.of;
  const from = unit(kind, kind.min);
  const to = unit(kind, kind.max);
  const least = from === "1" || from === "1s" ? "" : ` from ${from}`;
  const most = isOpen(kind) ? "" : `${least === "" ? " up" : ""} to ${to}`;
  return noun + least + most + noneForManual(kind.none);
}

function noneForManual(meaning: string | undefined): string {
  return meaning === undefined ? "" : `, or \`none\` (${meaning})`;
}

function notEmpty(kind: Kind, { text }: Written): ParsedValue {
  return text === "" ? { fault: `is empty; write ${wanted(kind)}` } : { value: text };
}

function items({ value }: Setting): readonly string[] {
  return Array.isArray(value) ? value : [];
}

export function treatmentOf(kind: Kind): Treatment<Kind> {
  return KINDS[kind.of];
}

export function isScalarKind(kind: Kind): boolean {
  return treatmentOf(kind).read !== undefined;
}

export function read(key: Key, written: Written): ParsedValue {
  const reading = treatmentOf(key.kind).read?.(key.kind, written, key);
  if (reading === undefined) throw new TypeError(`${key.path} holds no single text`);
  return reading;
}

export function wanted(kind: Kind): string {
  return treatmentOf(kind).wanted(kind);
}

export function asYaml(name: string, setting: Setting): string[] {
  if (setting.itemTexts) return [`${name}: [${setting.itemTexts.map(quote).join(", ")}]`];
  return treatmentOf(setting.key.kind).yaml?.(name, setting) ??
    [`${name}: ${yamlText(setting.text)}`];
}

export function asJson(setting: Setting): unknown {
  return treatmentOf(setting.key.kind).json?.(setting) ?? setting.itemTexts ?? setting.text;
}
