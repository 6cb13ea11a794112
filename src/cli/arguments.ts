/** Parses the command line into a command, or into a one-sentence error message. */
import { parseArgs } from "node:util";
import { nearestName } from "../config/unknown.ts";
import { plain } from "../config/finding.ts";
import type { AclCommand } from "./acl.ts";
import type { BackupCommand } from "./backup.ts";
import { type Flag, FLAGS } from "./flags.ts";
import { type MigrateCommand, readMigration } from "./migrate.ts";
import { type PasswdCommand, readPasswd } from "./passwd.ts";
import { isPostgresqlUrl } from "../config/postgresql_url.ts";
import type { Target } from "../storage/postgresql/connection.ts";
import {
  type PostgresqlMigration,
  readPostgresqlMigration,
  readTarget,
} from "./postgresql_arguments.ts";
import type { RouteCommand } from "./route.ts";
import type { FromMosquittoCommand } from "./from_mosquitto.ts";

export type Command =
  | { readonly kind: "config"; readonly file: string; readonly readyFile?: string }
  | { readonly kind: "check-config"; readonly file: string; readonly output: boolean }
  | { readonly kind: "check-storage"; readonly path: string | Target }
  | PostgresqlMigration
  | AclCommand
  | BackupCommand
  | FromMosquittoCommand
  | MigrateCommand
  | PasswdCommand
  | RouteCommand
  | { readonly kind: "version" }
  | { readonly kind: "licenses" }
  | { readonly kind: "help" };

/**
 * Parses the arguments that follow the program name. A flag may have one or two leading dashes, and
 * `--` ends the flags.
 */
export function readArguments(argv: readonly string[]): Command | { readonly refusal: string } {
  const { tokens } = parseArgs({
    args: switchesFirst(twoDashes(behindPasswd(argv))),
    options: Object.fromEntries(FLAGS.map(({ name, operands }) => [name, {
      type: operands === "" ? "boolean" as const : "string" as const,
    }])),
    strict: false,
    allowPositionals: true,
    tokens: true,
  });
  const given = new Map<string, { readonly flag: Flag; readonly value: string | undefined }>();
  const operands: string[] = [];
  for (const token of tokens) {
    if (token.kind === "positional") operands.push(token.value);
    if (token.kind !== "option") continue;
    const flag = FLAGS.find(({ name }) => name === token.name);
    if (flag === undefined) return { refusal: unknownFlag(argv[token.index].split("=", 1)[0]) };
    const says = `--${flag.name}`;
    if (given.has(flag.name)) return { refusal: `${says} is given twice; give it once` };
    // With --from-mosquitto, --output takes a directory, which may be written as
    // --output=DIRECTORY.
    const moves = tokens.some((other) =>
      other.kind === "option" && other.name === "from-mosquitto"
    );
    if (moves && flag.name === "output" && token.value) operands.push(token.value);
    else if (flag.operands === "" && token.value !== undefined) {
      return { refusal: `${says} takes no value; remove ${plain(token.value)}` };
    }
    given.set(flag.name, { flag, value: token.value });
  }
  return command(given, operands);
}

function command(
  given: ReadonlyMap<string, { readonly flag: Flag; readonly value: string | undefined }>,
  operands: readonly string[],
): Command | { readonly refusal: string } {
  const commands = [...given.values()].filter(({ flag }) => flag.command);
  if (commands.length > 1) {
    const [first, second] = commands.map(({ flag }) => flag.name);
    return { refusal: `--${first} and --${second} cannot go together; give one of them` };
  }
  const chosen = commands[0]?.flag.name;
  for (const { flag } of given.values()) {
    if (flag.with !== undefined && (chosen === undefined || !flag.with.includes(chosen))) {
      const goes = flag.with.map((name) => `--${name}`).join(" or ");
      return { refusal: `--${flag.name} goes with ${goes} only` };
    }
  }
  if (chosen === undefined) {
    const says = operands.length === 0 ? "no command is given" : `${plain(operands[0])} is no flag`;
    return { refusal: `${says}; write --config FILE to start, or --help` };
  }
  const file = given.get(chosen)?.value ?? "";
  if (chosen === "passwd") return readPasswd(file, operands);
  if (chosen === "backup" || chosen === "restore") {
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
  if (commands[0].flag.operands !== "" && file === "") {
    return { refusal: `--${chosen} names no file; write --${chosen} FILE` };
  }
  const taken = chosen === "acl" ? 2 : chosen === "route" || chosen === "from-mosquitto" ? 1 : 0;
  if (operands.length > taken) {
    if (file.startsWith("--")) {
      return { refusal: `--${chosen} takes the file itself; remove ${plain(file)}` };
    }
    return { refusal: `--${chosen} takes nothing more; remove ${plain(operands[taken])}` };
  }
  switch (chosen) {
    case "config": {
      if (!given.has("ready-file")) return { kind: "config", file };
      const readyFile = given.get("ready-file")?.value;
      if (readyFile) return { kind: "config", file, readyFile };
      return { refusal: "--ready-file names no file; write --ready-file FILE" };
    }
    case "check-config":
      return { kind: "check-config", file, output: given.has("output") };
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
 * Inserts `--` after the subcommand of `--passwd`, such as `add`. The remaining arguments are then
 * never parsed as flags.
 *
 * This protects a password that begins with a dash. The parser would otherwise print it in an
 * "unknown flag" error.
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
 * Moves a flag that takes no value ahead of a preceding flag that expects one. Otherwise the parser
 * would read the second flag as that value. For example, `--check-config --output FILE` becomes
 * `--output --check-config FILE`.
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

/**
 * The single-letter flags and their long forms. These few exist because users try them out of
 * habit.
 */
const SHORT: ReadonlyMap<string, string> = new Map([
  ["-h", "--help"],
  ["-?", "--help"],
  ["-v", "--version"],
  ["-V", "--version"],
]);

/**
 * Rewrites flags with one dash to their long form. For example, `-config` becomes `--config` and
 * `-h` becomes `--help`.
 */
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
  return `${plain(written)} is no flag; ${remedy}`;
}
