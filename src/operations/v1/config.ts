/**
 * The route `config`, which shows the settings that are in force. The route never shows the
 * contents of files that the configuration refers to, such as password files.
 */
import { asJson } from "../../config/values/kinds.ts";
import { hidden } from "../../config/output.ts";
import type { Block, Settings } from "../../config/settings.ts";
import { SCHEMA_ROOT, type SchemaNode } from "../../config/table/schema.ts";
import { type HttpResponse, jsonResponse, textResponse } from "../../listeners/http/message.ts";
import type { SecretValues } from "../../platform/text/secret_values.ts";

type Tree = { readonly [key: string]: unknown };

const SECTIONS: ReadonlyMap<string, readonly string[]> = new Map([
  ["bridges", ["bridges"]],
  ["channels", ["channels"]],
  ["limits", ["broker", "limits"]],
  ["listeners", ["broker", "mqtt", "listen"]],
  ["operations", ["broker", "operations"]],
  ["providers", ["broker", "storage", "providers"]],
  ["storage", ["broker", "storage"]],
]);

export class ConfigRoute {
  readonly #whole: Tree;

  constructor(settings: Settings) {
    this.#whole = blockTree(settings, SCHEMA_ROOT, settings.secrets);
  }

  answer(query: URLSearchParams): HttpResponse {
    const names = query.getAll("section");
    if (names.length === 0) return jsonResponse(200, this.#whole);
    const chosen: [string, unknown][] = [];
    for (const name of names) {
      const path = SECTIONS.get(name);
      if (path === undefined) {
        const known = [...SECTIONS.keys()].join(", ");
        return textResponse(400, `there is no such section; the sections are ${known}\n`);
      }
      chosen.push([name, at(this.#whole, path)]);
    }
    return jsonResponse(200, Object.fromEntries(chosen));
  }
}

function at(tree: Tree, path: readonly string[]): unknown {
  let found: unknown = tree;
  for (const key of path) {
    found = Object.hasOwn(found as Tree, key) ? (found as Tree)[key] : {};
  }
  return found;
}

function blockTree(block: Block, schema: SchemaNode, secrets: SecretValues): Tree {
  const entries: [string, unknown][] = [];
  for (const [name, child] of schema.children) {
    const setting = block.settings.get(name);
    const under = block.blocks.get(name);
    if (setting?.unused) continue;
    if (setting !== undefined) entries.push([name, asJson(hidden(setting, secrets))]);
    else if (under !== undefined) entries.push([name, blockTree(under, child, secrets)]);
    else if (block.lists.has(name)) {
      entries.push([name, listTree(block.list(name), child, secrets)]);
    }
  }
  return Object.fromEntries(entries);
}

function listTree(items: readonly Block[], schema: SchemaNode, secrets: SecretValues): unknown {
  const kind = schema.key?.kind.of;
  if (kind === "named") {
    const each = schema.children.get("*") ?? schema;
    const isChannels = schema.path === "channels";
    return Object.fromEntries(items.map((item) => {
      const tree = blockTree(item, each, secrets);
      return [item.name, isChannels ? { ...tree, configured_in: item.place.file } : tree];
    }));
  }
  if (kind === "listeners" && items.length === 1 && items[0].text("name") === undefined) {
    return blockTree(items[0], schema, secrets);
  }
  return items.map((item) => blockTree(item, schema, secrets));
}
