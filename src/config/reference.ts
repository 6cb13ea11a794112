/** Generates the manual's configuration page, as Markdown, from the configuration schema. */
import { clientTlsKeys } from "./table/client_tls.ts";
import type { Key } from "./table/key.ts";
import { SCHEMA, schemaAt } from "./table/schema.ts";
import { treatmentOf } from "./values/kinds.ts";
import { list } from "./values/reading.ts";

/** A key belongs to the first section that matches its path, and otherwise to "Process and MQTT". */
const SECTIONS: readonly (readonly [heading: string, paths: RegExp])[] = [
  ["Logins", /^broker\.auth\b/],
  ["Operations", /^broker\.operations\b/],
  ["HTTP", /^broker\.http\b/],
  ["Storage", /^broker\.storage\b/],
  ["Retained messages, QoS 2, groups and sessions", /^broker\.(retained|qos2|share|session)\b/],
  ["Presence", /^broker\.presence\b/],
  ["Limits", /^broker\.limits\b/],
  ["AMQP", /^broker\.amqp\b/],
  ["Channels", /^channels\b/],
  ["Bridges", /^bridges\b/],
  ["Ingest", /^ingest\b/],
  ["Alerts", /^alerts\b/],
];

const INTRODUCTION = `# Configuration

saguin reads one YAML file, which needs only the keys that you want to change. This one stores every message below \`sensors/\` for
30 days, up to 1 GB:

\`\`\`yaml
channels:
  readings:
    type: append
    retention_period: 30d
    retention_bytes: 1GB
    filter: sensors/#
\`\`\`

\`\`\`sh
saguin --check-config saguin.yaml --strict
saguin --config saguin.yaml
\`\`\`

The check lists every error with its line. It also reads the stored data, even beside the running broker, and warns if the broker
will not start. With \`--strict\` it then exits with 1, and it lists the ports and any data that it could not read, so run it as the
broker's user or root. A port in use counts as an error only if all providers are SQLite files that no broker has open.
\`--output\` prints the configuration with its defaults.
[Operations](operations.md) says which changes a reload applies, and [annotated.yaml](../../fixtures/annotated.yaml) uses every key.

A file is *complete* if it writes \`broker.id\`, each listener's address, each provider's type and location, and all four keys of
\`broker.storage\`. Without an MQTT listener, a complete file listens on port 1883 of **every** interface, although \`--output\`
does not show that. Without \`broker.operations\`, it has no web page.

## How to write values

- A duration has the units \`s\`, \`m\`, \`h\`, \`d\`, \`w\` or \`y\` (365 days), as in \`90m\` or \`1h30m\`. \`ms\` is allowed where the range
  begins with it.
- A size is in bytes, or has the unit \`KiB\`, \`MiB\`, \`GiB\` or \`TiB\`. \`kB\`, \`MB\`, \`GB\` and \`TB\` are powers of 1000.
- Numbers, sizes and durations are whole, and at least 1 or \`1s\` unless the table gives another minimum.
  An alert's thresholds may be any number.
- A relative path starts at the folder of its file. The data folder is \`saguin-data\` beside the configuration, unless \`--data\` or
  \`SAGUIN_DATA\` names another.
- [Environment variables](install.md) can set any key, and a value can refer to one as \`\${env:SAGUIN_NAME}\`.
- In the tables, dots separate nested keys, and \`*\` stands for a name that you choose.
`;

const KEY_COLUMNS = ["Key", "Values", "Default", "Meaning"];

const LISTENERS = SCHEMA.filter(({ kind }) => kind.of === "listeners");

const CLIENT_TLS = clientTlsKeys("").map(({ path }) => path);

/** The sections that have all keys for TLS to a server. */
const TLS_CLIENTS = SCHEMA.map(({ path }) => parentOf(path)).filter((section, i, all) =>
  all.indexOf(section) === i &&
  CLIENT_TLS.every((name) => SCHEMA.some(({ path }) => path === section + name))
);

export function writeReference(): string {
  const own = SCHEMA.filter(({ path }) =>
    !LISTENERS.some((listener) => `${path}.`.startsWith(`${listener.path}.`)) &&
    !TLS_CLIENTS.some((section) => CLIENT_TLS.some((name) => path === section + name))
  );
  const [first, ...others] = [...Map.groupBy(own, headingOf)].map(([heading, keys]) =>
    `## ${heading}\n\n${table(KEY_COLUMNS, keys.map((key) => cells(key.path, key)))}`
  );
  return [INTRODUCTION, first, listenerSection(), ...others, clientTlsSection()].join("\n");
}

function headingOf({ path }: Key): string {
  return SECTIONS.find(([, paths]) => paths.test(path))?.[0] ?? "Process and MQTT";
}

function listenerSection(): string {
  const kinds = LISTENERS.map(({ path, doc }) => {
    const address = schemaAt(path).children.get("address")?.key;
    return [code(path), address === undefined ? "" : defaultOf(address), doc];
  });
  const groups = Map.groupBy(listenerRows(), ({ listeners }) => namesOf(listeners));
  return [
    "## Listeners\n",
    "Each of these keys holds one block, or a list of blocks with a `name` each.\n",
    table(["Key", "Default address", "Serves"], kinds),
    ...[...groups].map(([names, rows]) =>
      `### Keys of ${names}\n\n${table(KEY_COLUMNS, rows.map(({ row }) => row))}`
    ),
  ].join("\n");
}

/** Returns each distinct row of the listeners' keys once, with the listeners that have it. */
function listenerRows(): { row: string[]; listeners: string[] }[] {
  const all = LISTENERS.flatMap(({ path: listener }) =>
    SCHEMA.filter(({ path }) => path.startsWith(`${listener}.`)).map((key) => {
      const name = key.path.slice(listener.length + 1);
      const shown = name === "address" ? { ...key, default: { says: "see above" } } : key;
      return { listener, row: cells(name, shown) };
    })
  );
  return [...Map.groupBy(all, ({ row }) => row.join()).values()].map((same) => ({
    row: same[0].row,
    listeners: same.map(({ listener }) => listener),
  }));
}

/** Names listeners by their kinds or by their sections, whichever selects exactly these. */
function namesOf(listeners: readonly string[]): string {
  if (listeners.length === LISTENERS.length) return "every listener";
  const kindOf = (path: string) => path.slice(path.lastIndexOf(".") + 1);
  const sectionOf = (path: string) => parentOf(parentOf(path));
  for (const [nameOf, word] of [[kindOf, "of kind"], [sectionOf, "below"]] as const) {
    const names = new Set(listeners.map(nameOf));
    if (LISTENERS.filter(({ path }) => names.has(nameOf(path))).length === listeners.length) {
      return `listeners ${word} ${list([...names].map(code))}`;
    }
  }
  return list(listeners.map(code));
}

function clientTlsSection(): string {
  const rows = clientTlsKeys("").map((key) => cells(key.path.slice(1), key));
  return "## TLS to other servers\n\n" +
    `Write these keys below ${list(TLS_CLIENTS.map(code))}.\n\n${table(KEY_COLUMNS, rows)}`;
}

function cells(name: string, key: Key): string[] {
  const only = key.only === undefined ? "" : ` Only for ${list(key.only)}.`;
  return [code(name), treatmentOf(key.kind).takes(key.kind), defaultOf(key), key.doc + only];
}

function defaultOf(key: Key): string {
  if (typeof key.default === "string") return code(key.default);
  if (key.default !== undefined) return key.default.says;
  if (key.required === true) return "required";
  return key.required === undefined ? "" : `required with type ${list(key.required)}`;
}

function table(columns: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (row: readonly string[]) =>
    `| ${row.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |\n`;
  return `${line(columns)}|${"---|".repeat(columns.length)}\n${rows.map(line).join("")}`;
}

function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf(".")));
}

function code(text: string): string {
  return `\`${text}\``;
}
