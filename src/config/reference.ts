/** Generates the manual's configuration page, as Markdown, from the key tables. */
import { treatmentOf } from "./kinds.ts";
import { list } from "./reading.ts";
import type { Key } from "./table/key.ts";
import { SCHEMA } from "./table/schema.ts";

const SECTIONS: readonly (readonly [heading: string, prefix: string])[] = [
  ["Process", "broker"],
  ["Listeners", "broker.mqtt.listen"],
  ["Operations", "broker.operations"],
  ["Storage", "broker.storage"],
  ["Stores", "broker.retained"],
  ["Stores", "broker.qos2"],
  ["Stores", "broker.share"],
  ["Stores", "broker.session"],
  ["Limits", "broker.limits"],
  ["AMQP", "broker.amqp"],
  ["Channels", "channels"],
  ["Bridges", "bridges"],
  ["Ingest", "ingest"],
];

const INTRODUCTION = `# Configuration keys

Made from the schema table by \`deno run --allow-write=rfcs src/config/reference_main.ts\`; a test fails when
this page is not what the table says. \`*\` stands for a name you choose. All of them in one file, with
comments: fixtures/annotated.yaml.

A duration is a whole number and one unit of \`ms\`, \`s\`, \`m\`, \`h\`, \`d\`; \`ms\` only where the table
says so. A size is a number of bytes, or one with \`KiB\`, \`MiB\`, \`GiB\`. A path begins with \`/\`.
`;

export function writeReference(): string {
  const sections = new Map<string, Key[]>();
  for (const key of SCHEMA) {
    const heading = headingOf(key.path);
    const keys = sections.get(heading);
    if (keys === undefined) sections.set(heading, [key]);
    else keys.push(key);
  }
  let page = INTRODUCTION;
  for (const [heading, keys] of sections) {
    page += `\n## ${heading}\n\n| Key | Takes | Default | Meaning |\n|---|---|---|---|\n`;
    for (const key of keys) page += row(key);
  }
  return page;
}

function headingOf(path: string): string {
  let heading = "Process";
  let longest = 0;
  for (const [name, prefix] of SECTIONS) {
    const inside = path === prefix || path.startsWith(`${prefix}.`);
    if (inside && prefix.length > longest) {
      heading = name;
      longest = prefix.length;
    }
  }
  return heading;
}

function row(key: Key): string {
  const meaning = [key.doc];
  if (key.only !== undefined) meaning.push(`Only with type ${list(key.only)}.`);
  const takes = treatmentOf(key.kind).takes(key.kind);
  const cells = [`\`${key.path}\``, takes, defaultOf(key), meaning.join(" ")];
  return `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |\n`;
}

function defaultOf(key: Key): string {
  if (key.required === true) return "must be written";
  if (key.required !== undefined) return `must be written with type ${list(key.required)}`;
  if (typeof key.default === "string") return `\`${key.default}\``;
  if (key.default !== undefined) return key.default.says;
  return key.kind.of === "block" || key.kind.of === "listeners" ? "" : "absent";
}
