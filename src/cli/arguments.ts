/** Parses the command line into a command, or into a one-sentence error message. */
import { parseArgs } from "node:util";
import { nearestName } from "../config/unknown.ts";
import { visible } from "../platform/text/visible.ts";
import type { AclCommand } from "./acl.ts";
import type { BackupCommand } from "./storage/backup.ts";
import {
  type ChannelsCommand,
  type ExportCommand,
  readChannelCommand,
} from "./channels/arguments.ts";
import { type Flag, FLAGS, isCommand } from "./flags.ts";
import { type MigrateCommand, readMigration } from "./storage/migrate_arguments.ts";
import { type PasswdCommand, readPasswd } from "./passwd_arguments.ts";
import {
  DEFAULT_SCHEMA,
  isPostgresqlUrl,
  readUrl,
  schemaNameFault,
} from "../config/values/postgresql_url.ts";
import type { Target } from "../storage/postgresql/client/connection.ts";
import { type ChannelImportCommand, type ImportCommand, readImport } from "./import_arguments.ts";
import type { RouteCommand } from "./route.ts";
import type { FromMosquittoCommand } from "./from_mosquitto.ts";

/** If `file` is absent, the environment variable `SAGUIN_CONFIG` names the file. */
export interface ConfigurationChoice {
  readonly file?: string;
  readonly port?: string;
  readonly data?: string;
}

export type Command =
  | { readonly kind: "config"; readonly readyFile?: string } & ConfigurationChoice
  | { readonly kind: "check-config"; readonly output: boolean; readonly strict?: true }
    & ConfigurationChoice
  | { readonly kind: "health" } & ConfigurationChoice
  | { readonly kind: "init"; readonly directory: string }
  | { readonly kind: "check-storage"; readonly path: string | Target }
  | PostgresqlMigration
  | AclCommand
  | BackupCommand
  | ChannelImportCommand
  | ChannelsCommand
  | ExportCommand
  | FromMosquittoCommand
  | ImportCommand
  | MigrateCommand
  | PasswdCommand
  | RouteCommand
  | { readonly kind: "version" }
  | { readonly kind: "licenses" }
  | { readonly kind: "help"; readonly command?: string };

/** A flag may have one or two leading dashes, and `--` ends the flags. */
export function readArguments(argv: readonly string[]): Command | { readonly refusal: string } {
  const helped = commandToExplain(argv);
  if (helped !== undefined) return { kind: "help", command: helped };
  const { tokens } = parseArgs({
    args: switchesFirst(withoutFile(twoDashes(behindPasswd(argv)))),
    options: Object.fromEntries(FLAGS.map(({ name, operands }) => [name, {
      type: operands === "" || operands.startsWith("[") ? "boolean" as const : "string" as const,
    }])),
    strict: false,
    allowPositionals: true,
    tokens: true,
  });
  const given = new Map<string, { readonly flag: Flag; readonly value: string | undefined }>();
  const operands: string[] = [];
  const repeated: string[] = [];
  const timeColumns: (string | undefined)[] = [];
  for (const token of tokens) {
    if (token.kind === "positional") operands.push(token.value);
    if (token.kind !== "option") continue;
    const flag = FLAGS.find(({ name }) => name === token.name);
    if (flag === undefined) return { refusal: unknownFlag(argv[token.index].split("=", 1)[0]) };
    const says = `--${flag.name}`;
    if (flag.name === "column" || flag.name === "filter") repeated.push(token.value ?? "");
    else if (flag.name === "time-column") timeColumns.push(token.value);
    else if (given.has(flag.name)) return { refusal: `${says} is given twice; give it once` };
    // With --from-mosquitto, --output takes a directory, which may be written as
    // --output=DIRECTORY.
    const moves = tokens.some((other) =>
      other.kind === "option" && other.name === "from-mosquitto"
    );
    if (moves && flag.name === "output" && token.value) operands.push(token.value);
    else if (flag.operands === "" && token.value !== undefined) {
      return { refusal: `${says} takes no value; remove ${visible(token.value)}` };
    }
    given.set(flag.name, { flag, value: token.value });
  }
  return command(given, operands, repeated, timeColumns);
}

/** @param repeated the values of `--column` or `--filter`; no command takes both */
function command(
  given: ReadonlyMap<string, { readonly flag: Flag; readonly value: string | undefined }>,
  operands: readonly string[],
  repeated: readonly string[],
  timeColumns: readonly (string | undefined)[],
): Command | { readonly refusal: string } {
  // After --health or --import, --config only names the file.
  const commands = [...given.values()].filter(({ flag }) =>
    isCommand(flag) && !(flag.name === "config" && (given.has("health") || given.has("import")))
  );
  if (commands.length > 1) {
    const [first, second] = commands.map(({ flag }) => flag.name);
    return { refusal: `--${first} and --${second} cannot go together; give one of them` };
  }
  const chosen = commands[0]?.flag.name ?? "config";
  for (const { flag } of given.values()) {
    if (flag.with !== undefined && !flag.with.includes(chosen)) {
      const goes = flag.with.map((name) => `--${name}`).join(" or ");
      return { refusal: `--${flag.name} goes with ${goes} only` };
    }
  }
  if (chosen === "import") return readImport(given, operands, repeated, timeColumns);
  if (chosen === "channels" || chosen === "export") {
    const isUrl = (text: string) =>
      isPostgresqlUrl(text) || given.has("schema") || given.has("password-file");
    const sourceOf = (text: string) => isUrl(text) ? readTarget(text, given) : text;
    return readChannelCommand(chosen, given, operands, repeated, sourceOf);
  }
  if (commands.length === 0 && operands.length > 0) {
    return {
      refusal: `${visible(operands[0])} is no flag; write --config FILE to start, or --help`,
    };
  }
  const choice: { -readonly [Name in keyof ConfigurationChoice]: string } = {};
  for (const name of ["port", "data"] as const) {
    const { flag, value } = given.get(name) ?? {};
    if (value && !value.startsWith("--")) choice[name] = value;
    else if (flag) return { refusal: `--${name} has no value; write --${name} ${flag.operands}` };
  }
  if (chosen === "health") {
    const named = given.has("config") ? given.get("config")!.value ?? "" : undefined;
    const files = [given.get(chosen)!.value, named, ...operands].filter((it) => it !== undefined);
    if (files.length > 1 || files[0] === "") return { refusal: "--health takes one file, or none" };
    return { kind: chosen, ...choice, ...files.length === 1 && { file: files[0] } };
  }
  const file = given.get(chosen)?.value ?? "";
  if (chosen === "passwd") return readPasswd(file, operands);
  if (chosen === "backup" || chosen === "restore" || chosen === "salvage") {
    const [to] = operands;
    if (file !== "" && to && operands.length === 1) return { kind: chosen, from: file, to };
    return {
      refusal: `--${chosen} takes two paths; write --${chosen} ${commands[0].flag.operands}`,
    };
  }
  if (chosen === "snapshots-to-sqlite" || chosen === "sqlite-to-snapshots") {
    return readMigration(chosen, [file, ...operands]);
  }
  if (chosen === "sqlite-to-postgresql" || chosen === "postgresql-to-sqlite") {
    return readPostgresqlMigration(chosen, [file, ...operands], given);
  }
  if (chosen === "init" && file === "") {
    return { refusal: "--init names no directory; write --init DIRECTORY, or --init ." };
  }
  if (file !== "") choice.file = file;
  else if (commands[0]?.flag.operands && chosen !== "check-config") {
    return { refusal: `--${chosen} names no file; write --${chosen} FILE` };
  }
  const taken = chosen === "acl" ? 2 : chosen === "route" || chosen === "from-mosquitto" ? 1 : 0;
  if (operands.length > taken) {
    if (file.startsWith("--")) {
      return { refusal: `--${chosen} takes the file itself; remove ${visible(file)}` };
    }
    return { refusal: `--${chosen} takes nothing more; remove ${visible(operands[taken])}` };
  }
  switch (chosen) {
    case "config": {
      if (!given.has("ready-file")) return { kind: "config", ...choice };
      const readyFile = given.get("ready-file")?.value;
      if (readyFile) return { kind: "config", ...choice, readyFile };
      return { refusal: "--ready-file names no file; write --ready-file FILE" };
    }
    case "check-config":
      return {
        kind: "check-config",
        ...choice,
        output: given.has("output"),
        ...given.has("strict") && { strict: true },
      };
    case "init":
      return { kind: chosen, directory: file };
    case "from-mosquitto":
      if (given.has("output") && operands[0]) return { kind: chosen, file, directory: operands[0] };
      return { refusal: "--from-mosquitto needs a place to write to; add --output DIRECTORY" };
    case "check-storage": {
      if (!isPostgresqlUrl(file) && given.size === 1) return { kind: chosen, path: file };
      const target = readTarget(file, given);
      return "refusal" in target ? target : { kind: chosen, path: target };
    }
    case "acl": {
      const [user, clientId] = operands;
      return { kind: "acl", file, user, clientId, json: given.has("json") };
    }
    case "route":
      return { kind: "route", file, subject: operands[0], json: given.has("json") };
    case "version":
      return { kind: "version" };
    case "licenses":
      return { kind: "licenses" };
    case "help":
      return { kind: "help" };
    default:
      throw new TypeError(`--${chosen} is a command and is carried out nowhere`);
  }
}

/**
 * Returns undefined after the user name in a `--passwd` command, where `--help` is the password.
 */
function commandToExplain(argv: readonly string[]): string | undefined {
  const end = argv.indexOf("--");
  const args = twoDashes(end < 0 ? argv : argv.slice(0, end));
  const help = args.indexOf("--help");
  const flags = args.map((argument) =>
    FLAGS.find(({ name }) => argument.split("=")[0] === `--${name}`)
  )
    .filter((flag) => flag !== undefined).filter(({ name }) => name !== "help");
  const command = flags.find(isCommand)?.name ?? flags[0]?.with?.[0];
  if (help < 0) return undefined;
  const passwd = args.findIndex((argument) => /^--passwd(=|$)/.test(argument));
  return passwd >= 0 && help > passwd + 2 ? undefined : command;
}

/**
 * Gives `--check-config` an empty value if `--port` or `--data` follows it, because the parser
 * would read that flag as the file name.
 */
function withoutFile(args: readonly string[]): string[] {
  return args.map((argument, i) =>
    argument === "--check-config" && /^--(port|data)(=|$)/.test(args[i + 1] ?? "")
      ? "--check-config="
      : argument
  );
}

/**
 * Inserts `--` after the subcommand of `--passwd`. This protects a password that begins with a
 * dash. The parser would otherwise print it in an "unknown flag" error.
 */
function behindPasswd(argv: readonly string[]): readonly string[] {
  const end = argv.indexOf("--");
  const at = argv.findIndex((argument) => /^--?passwd(=|$)/.test(argument));
  if (at < 0 || (end >= 0 && end < at)) return argv;
  const behind = argv[at].includes("=") ? at + 1 : at + 2;
  if (behind >= argv.length) return argv;
  const operands = argv.slice(behind);
  const mark = operands.indexOf("--");
  if (mark >= 0) operands.splice(mark, 1);
  return [...argv.slice(0, behind), "--", ...operands];
}

/**
 * Turns `--check-config --output FILE` into `--output --check-config FILE`, because the parser
 * would mistake `--output` for the file name.
 */
function switchesFirst(args: string[]): string[] {
  const flagAt = (i: number) => FLAGS.find(({ name }) => args[i] === `--${name}`);
  for (let i = 0; i + 1 < args.length && args[i] !== "--"; i++) {
    if (flagAt(i)?.operands && flagAt(i + 1)?.operands === "") {
      [args[i], args[i + 1]] = [args[i + 1], args[i]];
    }
  }
  return args;
}

/** These few exist because users try them out of habit. */
const SHORT: ReadonlyMap<string, string> = new Map([
  ["-c", "--config"],
  ["-p", "--port"],
  ["-h", "--help"],
  ["-?", "--help"],
  ["-v", "--version"],
  ["-V", "--version"],
]);

function twoDashes(argv: readonly string[]): string[] {
  const end = argv.indexOf("--");
  return argv.map((argument, i) => {
    const short = SHORT.get(argument);
    if (short !== undefined && (end < 0 || i < end)) return short;
    const isFlag = /^-[A-Za-z][A-Za-z-]*(=|$)/.test(argument) && (end < 0 || i < end);
    return isFlag ? `-${argument}` : argument;
  });
}

function unknownFlag(written: string): string {
  const nearest = nearestName(written.replace(/^-+/, ""), FLAGS.map(({ name }) => name));
  const remedy = nearest === undefined ? "--help lists the flags" : `did you mean --${nearest}?`;
  return `${visible(written)} is no flag; ${remedy}`;
}

export interface PostgresqlMigration {
  readonly kind: "sqlite-to-postgresql" | "postgresql-to-sqlite";
  readonly file: string;
  readonly target: Target;
}

type Flags = ReadonlyMap<string, { readonly value: string | undefined }>;
type ArgumentError = { readonly refusal: string };

function readTarget(text: string, flags: Flags): Target | ArgumentError {
  const url = readUrl(text);
  if (typeof url === "string") return { refusal: `the URL ${url}` };
  const schema = flags.has("schema") ? flags.get("schema")!.value ?? "" : DEFAULT_SCHEMA;
  const fault = schemaNameFault(schema);
  if (fault !== undefined) return { refusal: `--schema ${fault}` };
  return { url, schema, passwordFile: flags.get("password-file")?.value };
}

function readPostgresqlMigration(
  kind: PostgresqlMigration["kind"],
  operands: readonly string[],
  flags: Flags,
): PostgresqlMigration | ArgumentError {
  const inward = kind === "sqlite-to-postgresql";
  const [file, url] = inward ? operands : operands.toReversed();
  if (operands.length !== 2 || file === "" || file.includes("://")) {
    return { refusal: `--${kind} takes ${inward ? "DATABASE URL" : "URL DATABASE"}` };
  }
  const target = readTarget(url, flags);
  return "refusal" in target ? target : { kind, file, target };
}
