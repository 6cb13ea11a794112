/** Implements `--acl`, which shows a user's permissions and the ACL entry that grants them. */
import { Acl } from "../auth/acl/acl.ts";
import type { UserEntry } from "../auth/acl/file/document.ts";
import {
  type AclExplanation,
  bodyWithoutAcl,
  explain,
  explanationBody,
  type GrantRow,
  type RunTimeUser,
  type TakenRow,
  type WithheldRow,
} from "../auth/acl/explain.ts";
import { readAcl } from "../auth/acl/file/read.ts";
import type { PublishRates } from "../auth/publish_rates.ts";
import { asAsked } from "../auth/users/user.ts";
import { Findings } from "../config/yaml/finding.ts";
import { hidingOutput } from "../platform/text/secret_values.ts";
import { loadConfiguration } from "../config/load.ts";
import { writeSize } from "../config/values/units.ts";
import { reason } from "../config/walk.ts";
import { LineTooLong } from "./input.ts";
import { errorText } from "../platform/log/log.ts";
import { quoted, visible, visibleJson } from "../platform/text/visible.ts";
import { atOnce } from "../platform/async/steps.ts";
import type { LoadingStreams } from "./streams.ts";

export interface AclCommand {
  readonly kind: "acl";
  readonly file: string;
  /** If undefined, users are read from standard input, one per line. */
  readonly user: string | undefined;
  readonly clientId: string | undefined;
  readonly json: boolean;
}

const DONE = 0;
const REFUSED = 1;

const FILES_ONLY = "note: this describes the files, not the running broker, " +
  "which needs a reload for changed rules, and a restart if the key acl_file was removed\n";

/** @param isTerminal true if a person reads standard error, and not a script */
export async function aclCommand(
  command: AclCommand,
  given: LoadingStreams,
  isTerminal = false,
): Promise<number> {
  const code = await describe(command, given);
  if (code === DONE && isTerminal && !command.json) given.stderr(FILES_ONLY);
  return code;
}

async function describe(command: AclCommand, given: LoadingStreams): Promise<number> {
  const loading = loadConfiguration(command.file, given.options);
  if ("findings" in loading) {
    given.stderr(loading.findings);
    return REFUSED;
  }
  const on = hidingOutput(given, loading.settings.secrets);
  const { configuration } = loading;
  let runTime: ReadonlyMap<string, RunTimeUser> | undefined;
  if (configuration.auth?.users !== undefined) {
    try {
      const { storedUsers } = await import("../auth/users/inspect.ts");
      const users = await storedUsers(configuration, on.options.readFile);
      runTime = new Map(users.entries().map(([name, user]) => [name, asAsked(user)]));
    } catch (error) {
      on.stderr(`saguin: the run-time users cannot be read: ${visible(errorText(error))}\n`);
      return REFUSED;
    }
  }
  const { aclFile } = configuration.mqtt;
  if (aclFile === undefined) {
    const own = command.user === undefined ? undefined : runTime?.get(command.user);
    const but = runTime?.values().some(({ roles }) => roles !== null)
      ? ", except run-time users with a list of roles"
      : "";
    const says = own?.roles
      ? `and the run-time user ${quoted(command.user!)} has no roles, so nothing is granted`
      : `so whoever is admitted may do everything${but}`;
    on.stdout(
      command.json
        ? `${visibleJson(bodyWithoutAcl(own))}\n`
        : `${visible(command.file)}: names no acl_file, ${says}\n`,
    );
    return DONE;
  }
  const findings = new Findings();
  let bytes: Uint8Array;
  try {
    bytes = on.options.readFile(aclFile);
  } catch (error) {
    on.stderr(`saguin: ${visible(aclFile)}: cannot be read: ${reason(error)}\n`);
    return REFUSED;
  }
  const document = readAcl(bytes, aclFile, configuration, findings);
  if (!findings.empty) {
    on.stderr(findings.report(aclFile));
    return REFUSED;
  }
  const acl = atOnce(Acl.compile(document, configuration));
  const explainAt = (there: Acl, user: string, clientId: string | undefined) =>
    explain(there, user, clientId, runTime?.get(user));
  if (command.user === undefined) {
    return await answerLines((...who) => explainAt(acl, ...who), command.json, on);
  }
  const { user, clientId } = command;
  const explanation = explainAt(acl, user, clientId);
  const others = [...document.listeners.keys()]
    .map((name) => [name, explainAt(acl.at(name), user, clientId)] as const);
  if (command.json) {
    const listeners = others.length === 0
      ? undefined
      : Object.fromEntries(others.map(([name, there]) => [name, explanationBody(there)]));
    on.stdout(`${visibleJson({ ...explanationBody(explanation), listeners })}\n`);
    return DONE;
  }
  on.stdout(readable(explanation));
  for (const [name, there] of others) {
    on.stdout(`\nat listener ${quoted(name)}: ${readable(there)}`);
  }
  return DONE;
}

function readSubject(line: string): readonly [user: string, clientId: string | undefined] {
  const tab = line.indexOf("\t");
  const at = tab < 0 ? line.indexOf(" ") : tab;
  return at < 0 ? [line, undefined] : [line.slice(0, at), line.slice(at + 1)];
}

async function answerLines(
  explained: (user: string, clientId: string | undefined) => AclExplanation,
  json: boolean,
  on: LoadingStreams,
): Promise<number> {
  if (!json) on.stdout("# user\trole\tkind\tsubject\tverbs\trate\tbytes\n");
  try {
    for await (const line of on.input.lines()) {
      const trimmed = line.trim();
      if (trimmed === "" || (trimmed.startsWith("#") && trimmed !== "#")) continue;
      answerLine(explained(...readSubject(trimmed)), json, on);
    }
  } catch (error) {
    if (!(error instanceof LineTooLong)) throw error;
    on.stderr(`saguin: ${error.message}\n`);
    return REFUSED;
  }
  return DONE;
}

function answerLine(explanation: AclExplanation, json: boolean, on: LoadingStreams): void {
  const { user } = explanation;
  on.stdout(json ? jsonLines(explanation) : tabLines(explanation));
  for (const row of explanation.taken) {
    on.stderr(`saguin: ${quoted(user)}: ${visible(takenText(row))}\n`);
  }
  const unresolved = explanation.withheld.filter(({ because }) => because === "no client id");
  if (unresolved.length === 0) return;
  const rules = unresolved.map(({ subject }) => visible(subject)).join(", ");
  on.stderr(`saguin: ${quoted(user)}: rules with %c need a client id after the user: ${rules}\n`);
}

function tabLines({ user, grants, rates }: AclExplanation): string {
  const limits = [
    rates.messagesPerSecond ?? "no bound",
    rates.bytesPerSecond ?? "no bound",
  ];
  const row = (...cells: readonly string[]) => [user, ...cells, ...limits].map(cell).join("\t");
  const rows = grants.length === 0
    ? [row("-", "-", "-", "-")]
    : grants.map((grant) => row(grant.role, grant.kind, grant.subject, verbsOf(grant).join(",")));
  return rows.map((text) => `${text}\n`).join("");
}

function cell(value: string | number): string {
  return visible(String(value));
}

function verbsOf({ verbs, denies }: GrantRow): readonly string[] {
  return [...verbs, ...denies.map((feature) => `deny:${feature}`)];
}

function jsonLines({ user, grants, rates }: AclExplanation): string {
  const limits = {
    publish_rate: rates.messagesPerSecond ?? null,
    publish_bytes: rates.bytesPerSecond ?? null,
  };
  const rows = grants.length === 0
    ? [{ user, role: null, kind: null, subject: null, verbs: [], denies: [], ...limits }]
    : grants.map((grant) => ({ user, ...grant, ...limits }));
  return rows.map((row) => `${visibleJson(row)}\n`).join("");
}

function readable(explanation: AclExplanation): string {
  const { user, clientId, file, entry, shadowed, grants, runTime } = explanation;
  const named = clientId === undefined ? "" : `, client id ${quoted(clientId)}`;
  const lines = [`user ${quoted(user)}${named}, by ${visible(file)}`];
  if (runTime !== undefined) lines.push(runTimeText(runTime));
  if (entry !== undefined) lines.push(`entry in force: ${entryText(entry)}`);
  else if (!runTime?.roles) lines.push("no pattern matches, so nothing is granted");
  for (const other of shadowed) {
    lines.push(`  matches too and contributes nothing: ${entryText(other)}`);
  }
  if (entry?.clientIds !== undefined) {
    const ids = entry.clientIds.map(quoted).join(", ");
    lines.push(`client ids: ${ids}${admission(explanation)}`);
  }
  lines.push(`publish rate: ${ratesText(explanation.rates)}`);
  const limited = shadowed.find(({ limits }) => limits !== undefined);
  if (entry !== undefined && entry.limits === undefined && limited !== undefined) {
    lines.push(
      `note: ${quoted(limited.pattern.text)} has limits and the entry in force has none, ` +
        "so the broker-wide figures hold",
    );
  }
  lines.push(grants.length === 0 ? "grants: none" : "grants:", ...table(grants));
  if (explanation.taken.length > 0) {
    lines.push("not granted:", ...explanation.taken.map((row) => `  ${takenText(row)}`));
  }
  if (explanation.withheld.length > 0) {
    lines.push("rules that grant nothing here:", ...withheldTable(explanation.withheld));
  }
  lines.push(...amqpNotes(grants));
  if (explanation.usesClientId) {
    lines.push(
      "note: a client chooses its own id, so rules with %c keep clients from accidents, " +
        "not from each other",
    );
  }
  return lines.map((line) => `${visible(line)}\n`).join("");
}

function takenText({ role, subject, channel, add }: TakenRow): string {
  return `channel ${channel} takes its topics away from the rule for ${subject}; ` +
    `to grant them, add to the role ${role}: ${add}`;
}

/** AMQP needs two kinds of rule, and a list with only one of them looks like more than it is. */
function amqpNotes(grants: readonly GrantRow[]): string[] {
  const logsIn = grants.some(({ kind, subject }) => kind === "broker" && subject === "amqp");
  if (logsIn === grants.some(({ kind }) => kind === "amqp")) return [];
  return [
    logsIn
      ? "note: no amqp rule grants a queue or an exchange, so the user has only the server-named " +
        "queues that it declares, and its topics and channels"
      : "note: the user cannot log in over AMQP without {broker: amqp, allow: [connect]}",
  ];
}

function runTimeText({ roles, disabled, clientId }: RunTimeUser): string {
  const own = roles === null
    ? "no roles of its own"
    : roles.length === 0
    ? "no roles, so nothing is granted"
    : `roles ${roles.join(", ")}, in place of those of any entry`;
  const pinned = clientId === undefined ? "" : `; only client id ${quoted(clientId)}`;
  return `run-time user${disabled ? " (disabled)" : ""}: ${own}${pinned}`;
}

function entryText({ pattern, place, roles }: UserEntry): string {
  const names = roles.length === 0
    ? "no roles"
    : `roles ${roles.map(({ name }) => name).join(", ")}`;
  return `${quoted(pattern.text)} at line ${place.line}, ${names}`;
}

function admission({ clientId, clientIdAllowed }: AclExplanation): string {
  if (clientIdAllowed === undefined) return "";
  const says = clientIdAllowed ? "admitted" : "refused at CONNECT, whatever is granted";
  return `; ${quoted(clientId ?? "")} is ${says}`;
}

function ratesText({ messagesPerSecond, bytesPerSecond }: PublishRates): string {
  const messages = messagesPerSecond === undefined
    ? "no bound on messages"
    : `${messagesPerSecond} messages a second`;
  const bytes = bytesPerSecond === undefined
    ? "no bound on bytes"
    : `${writeSize(bytesPerSecond)} a second`;
  return `${messages}, ${bytes}`;
}

function table(rows: readonly GrantRow[], last: (at: number) => string = () => ""): string[] {
  const cells = rows.map((row) => [row.role, row.kind, row.subject].map(visible));
  const widths = [0, 1, 2].map((column) => Math.max(...cells.map((row) => row[column].length)));
  return rows.map((row, at) => {
    const begin = cells[at].map((text, column) => text.padEnd(widths[column])).join("  ");
    const verbs = row.denies.length > 0 ? `deny ${row.denies.join(", ")}` : row.verbs.join(", ");
    return `  ${begin}  ${verbs}${last(at)}`;
  });
}

function withheldTable(rows: readonly WithheldRow[]): string[] {
  return table(
    rows,
    (at) =>
      rows[at].because === "no client id"
        ? "  (cannot be told without a client id)"
        : "  (the name put in holds +, # or /)",
  );
}
