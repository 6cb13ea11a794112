/**
 * Prints a validated configuration as one YAML document, for `--check-config --output`. Included
 * files are inlined, defaults are filled in, and topic filters stay as written. Loading the output
 * gives the same configuration.
 */
import type { SecretValues } from "../platform/text/secret_values.ts";
import { visible } from "../platform/text/visible.ts";
import { asYaml } from "./values/kinds.ts";
import type { Block, Setting, Settings } from "./settings.ts";
import { SCHEMA_ROOT, type SchemaNode } from "./table/schema.ts";
import { headed, INDENT, yamlKey } from "./yaml/text.ts";

export function writeOut(settings: Settings): string {
  return blockLines(settings, SCHEMA_ROOT, settings.secrets).map((line) => `${line}\n`).join("");
}

function blockLines(block: Block, schema: SchemaNode, secrets: SecretValues): string[] {
  const lines: string[] = [];
  for (const [name, child] of schema.children) {
    const setting = block.settings.get(name);
    if (setting !== undefined) {
      if (!setting.unused) lines.push(...asYaml(name, hidden(setting, secrets)));
      continue;
    }
    const under = block.blocks.get(name);
    if (under !== undefined) lines.push(...headed(`${name}:`, blockLines(under, child, secrets)));
    else if (block.lists.has(name)) {
      lines.push(...listLines(name, block.list(name), child, secrets));
    }
  }
  return lines;
}

function listLines(
  name: string,
  items: readonly Block[],
  schema: SchemaNode,
  secrets: SecretValues,
): string[] {
  const kind = schema.key?.kind.of;
  if (kind === "named") {
    const each = schema.children.get("*") ?? schema;
    return headed(
      `${name}:`,
      items.flatMap((item) => [
        `# from ${visible(item.place.file)}`,
        `${yamlKey(item.name)}:`,
        ...blockLines(item, each, secrets).map((line) => INDENT + line),
      ]),
    );
  }
  if (kind === "listeners" && items.length === 1 && items[0].text("name") === undefined) {
    return headed(`${name}:`, blockLines(items[0], schema, secrets));
  }
  return headed(
    `${name}:`,
    items.flatMap((item) =>
      blockLines(item, schema, secrets).map((line, i) => `${i === 0 ? "- " : INDENT}${line}`)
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
