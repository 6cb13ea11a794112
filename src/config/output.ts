/**
 * Prints a validated configuration as one YAML document, for `--check-config --output`. Included
 * files are inlined, defaults are filled in, and topic filters stay as written. Loading the output
 * gives the same configuration, so the routes and rules of the edits file stay in that file.
 */
import type { SecretValues } from "../platform/text/secret_values.ts";
import { visible } from "../platform/text/visible.ts";
import { isSaved } from "./edits/saved.ts";
import { asYaml } from "./values/kinds.ts";
import { hasOwnAlerts } from "./resolve/alerts.ts";
import type { Block, Setting, Settings } from "./settings.ts";
import { SCHEMA_ROOT, type SchemaNode } from "./table/schema.ts";
import { headed, INDENT, yamlKey } from "./yaml/text.ts";

export function writeOut(settings: Settings): string {
  return blockLines(settings, SCHEMA_ROOT, settings).map((line) => `${line}\n`).join("");
}

function blockLines(block: Block, schema: SchemaNode, root: Settings): string[] {
  const lines: string[] = [];
  for (const [name, child] of schema.children) {
    const setting = block.settings.get(name);
    if (setting !== undefined) {
      if (!setting.unused) lines.push(...asYaml(name, hidden(setting, root.secrets)));
      continue;
    }
    const under = block.blocks.get(name);
    // A file with the key `alerts` accepts subscriptions to all of `$SYS`, so it must not gain it.
    if (under?.path === "alerts" && !hasOwnAlerts(root)) continue;
    if (under !== undefined && isSaved(root, under)) continue;
    if (under !== undefined) lines.push(...headed(`${name}:`, blockLines(under, child, root)));
    else if (block.lists.has(name)) {
      const items = block.list(name).filter((item) => !isSaved(root, item));
      lines.push(...listLines(name, items, child, root));
    }
  }
  return lines;
}

function listLines(
  name: string,
  items: readonly Block[],
  schema: SchemaNode,
  root: Settings,
): string[] {
  const kind = schema.key?.kind.of;
  if (kind === "named") {
    const each = schema.children.get("*") ?? schema;
    return headed(
      `${name}:`,
      items.flatMap((item) => [
        `# from ${visible(item.place.file)}`,
        `${yamlKey(item.name)}:`,
        ...blockLines(item, each, root).map((line) => INDENT + line),
      ]),
    );
  }
  if (kind === "listeners" && items.length === 1 && items[0].text("name") === undefined) {
    return headed(`${name}:`, blockLines(items[0], schema, root));
  }
  return headed(
    `${name}:`,
    items.flatMap((item) =>
      blockLines(item, schema, root).map((line, i) => `${i === 0 ? "- " : INDENT}${line}`)
    ),
  );
}

/** Returns the setting as it may be shown. */
export function hidden(setting: Setting, secrets: SecretValues): Setting {
  const { key, text, value } = setting;
  const isList = key.kind.of === "texts" && Array.isArray(value);
  const hide = (each: string) => secrets.hide(each);
  return { ...setting, text: hide(text), value: isList ? value.map(hide) : value };
}
