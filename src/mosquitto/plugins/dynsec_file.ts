/**
 * Reads the dynamic-security.json of mosquitto 2.0 or 2.1 as the plugin does, and puts roles and
 * rules into the order in which the plugin tries them.
 */
import { Buffer } from "node:buffer";
import { quoted } from "../../platform/text/visible.ts";
import { isObject } from "../../platform/json_object.ts";

export interface DynsecAcl {
  /** The `acltype` as the plugin spells it. */
  readonly type: typeof ACL_TYPES[number];
  readonly topic: string;
  readonly allow: boolean;
}

export interface DynsecRole {
  readonly name: string;
  readonly line: number;
  readonly acls: readonly DynsecAcl[];
  /** False if the role refuses every filter with a wildcard (`allowwildcardsubs`). */
  readonly wildcards: boolean;
}

export interface DynsecGroup {
  readonly name: string;
  readonly roles: readonly DynsecRole[];
}

export interface DynsecClient {
  readonly name: string;
  readonly line: number;
  /** The hash as a password file holds it. It has not been validated. */
  readonly hash: string | undefined;
  readonly disabled: boolean;
  readonly clientId: string | undefined;
  /** True if the file has the name twice. Versions of mosquitto differ in which entry counts. */
  readonly repeated: boolean;
  readonly roles: readonly DynsecRole[];
  readonly groups: readonly DynsecGroup[];
}

export interface DynsecFile {
  /** It is "2.1" if the file has a field that only 2.1 writes. */
  readonly version: "2.0" | "2.1";
  readonly defaults: Readonly<Record<typeof DEFAULTS[number], boolean>>;
  readonly roles: readonly DynsecRole[];
  readonly groups: readonly DynsecGroup[];
  readonly clients: readonly DynsecClient[];
  readonly anonymousGroup: DynsecGroup | undefined;
}

const ACL_TYPES = [
  "publishClientSend",
  "publishClientReceive",
  "subscribeLiteral",
  "subscribePattern",
  "unsubscribeLiteral",
  "unsubscribePattern",
] as const;

const DEFAULTS = ["publishClientSend", "publishClientReceive", "subscribe", "unsubscribe"] as const;

/** mosquitto 2.1 cuts a priority to this value, and to its negative. */
const HIGHEST_PRIORITY = 100_000;

/** A JSON object with its keys in lower case, because the plugin ignores their case. */
type JsonEntry = Readonly<Record<string, unknown>>;

/**
 * @param passedOver is told of each entry that the plugin ignores, as this function does
 * @throws Error if the text is damaged or ambiguous. The message shows no part of a hash.
 */
export function readDynsec(
  text: string,
  passedOver: (line: number, what: string) => void,
): DynsecFile {
  const root = fieldsOf(parsed(text));
  if (!["clients", "roles", "groups", "defaultaclaccess"].some((key) => key in root)) {
    throw new Error("it has no clients, roles or defaultACLAccess");
  }
  const lines = entryLines(text);
  const entries = (list: string, key: string) => {
    if (root[list] !== undefined && !Array.isArray(root[list])) {
      throw new Error(`its ${list} are not a list`);
    }
    return objectsOf(root[list]).flatMap((fields, i) => {
      const name = fields[key];
      const line = lines.get(list)![i];
      if (typeof name === "string" && name !== "") return { name, line, fields };
      passedOver(line, `an entry of ${list} without a ${key}`);
      return [];
    });
  };
  const roleEntries = entries("roles", "rolename");
  const clientEntries = entries("clients", "username");
  const newer = "changeindex" in root ||
    roleEntries.some(({ fields }) => "allowwildcardsubs" in fields) ||
    clientEntries.some(({ fields }) => "encoded_password" in fields);
  const priorityOf = ({ priority }: JsonEntry, otherwise: number) => {
    const most = newer ? HIGHEST_PRIORITY : 2 ** 31 - 1;
    if (typeof priority !== "number") return otherwise;
    return Math.max(-most, Math.min(Math.trunc(priority), most));
  };

  const roles = byName(roleEntries.map(({ name, line, fields }): DynsecRole => ({
    name,
    line,
    wildcards: (fields.allowwildcardsubs ?? true) === true,
    acls: objectsOf(fields.acls).sort((a, b) => priorityOf(b, 0) - priorityOf(a, 0))
      .flatMap(({ acltype, topic, allow }) => {
        const type = ACL_TYPES.find((each) =>
          each.toLowerCase() === textOf(acltype)?.toLowerCase()
        );
        if (type && typeof topic === "string") return { type, topic, allow: allow === true };
        passedOver(line, `a rule of role ${quoted(name)} without a topic or a known acltype`);
        return [];
      }),
  })));
  const rolesOf = (fields: JsonEntry, line: number) =>
    ranked(
      objectsOf(fields.roles).flatMap((each) => {
        const name = textOf(each.rolename) ?? "";
        if (roles.has(name)) return { item: roles.get(name)!, priority: priorityOf(each, -1) };
        passedOver(line, `the role ${quoted(name)}, which the file does not define,`);
        return [];
      }),
    );

  const memberships: { user: unknown; item: DynsecGroup; priority: number }[] = [];
  const groups = byName(
    entries("groups", "groupname").map(({ name, line, fields }) => {
      const item = { name, roles: rolesOf(fields, line) };
      for (const member of objectsOf(fields.clients)) {
        memberships.push({ user: member.username, item, priority: priorityOf(member, -1) });
      }
      return item;
    }),
  );
  const groupsByUser = Map.groupBy(memberships, ({ user }) => user);
  const defaults = fieldsOf(root.defaultaclaccess);
  return {
    version: newer ? "2.1" : "2.0",
    defaults: Object.fromEntries(
      DEFAULTS.map((key) => [key, defaults[key.toLowerCase()] === true]),
    ) as DynsecFile["defaults"],
    roles: [...roles.values()],
    groups: [...groups.values()],
    anonymousGroup: groups.get(textOf(root.anonymousgroup) ?? ""),
    clients: [...Map.groupBy(clientEntries, ({ name }) => name).values()]
      .map(([{ name, line, fields }, again]) => ({
        name,
        line,
        hash: hashOf(fields),
        disabled: (fields.disabled ?? false) !== false,
        clientId: textOf(fields.clientid),
        repeated: again !== undefined,
        roles: rolesOf(fields, line),
        groups: ranked(groupsByUser.get(name) ?? []),
      })),
  };
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    // The parser's own message quotes the text, which has password hashes.
    const [, line] = /\(line (\d+) column \d+\)$/.exec((error as Error).message) ?? [];
    throw new Error(`it is cut or is not JSON in UTF-8${line ? `; see its line ${line}` : ""}`);
  }
}

/**
 * Returns the line of each object in the lists at the top of a valid JSON text, by the list's key.
 * @throws Error if an object has a key twice. The plugin takes the first, and JSON.parse the last.
 */
function entryLines(text: string): Map<string, number[]> {
  const lines = new Map<string, number[]>();
  const open: Set<string>[] = [];
  let list: number[] = [];
  let line = 1;
  let last = "";
  for (const [token] of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]:\n]/g)) {
    if (token === "\n") line++;
    else if (token === "}" || token === "]") open.pop();
    else if (token === "{" || token === "[") {
      if (open.push(new Set()) === 3 && token === "{") list.push(line);
    } else if (token === ":") {
      const key = JSON.parse(last).toLowerCase();
      if (open.at(-1)!.has(key)) throw new Error(`its line ${line} repeats the key ${quoted(key)}`);
      open.at(-1)!.add(key);
      if (open.length === 1) lines.set(key, list = []);
    } else last = token;
  }
  return lines;
}

function hashOf({ encoded_password, password, salt, iterations }: JsonEntry): string | undefined {
  if (typeof encoded_password === "string") return encoded_password;
  if (password === undefined) return undefined;
  return `$7$${Number(iterations)}$${textOf(salt)}$${textOf(password)}`;
}

/** Orders roles or groups by falling priority and then by name. The first mention of each counts. */
function ranked<T extends { name: string }>(mentions: { item: T; priority: number }[]): T[] {
  return [...Map.groupBy(mentions, ({ item }) => item).values()].map(([first]) => first)
    .sort((a, b) =>
      b.priority - a.priority || Buffer.compare(Buffer.from(a.item.name), Buffer.from(b.item.name))
    ).map(({ item }) => item);
}

function byName<T extends { name: string }>(items: readonly T[]): Map<string, T> {
  const found = new Map<string, T>();
  for (const item of items) {
    if (found.has(item.name)) throw new Error(`it defines ${quoted(item.name)} twice`);
    found.set(item.name, item);
  }
  return found;
}

function fieldsOf(value: unknown): JsonEntry {
  const entries = isObject(value) ? Object.entries(value) : [];
  return Object.fromEntries(entries.map(([key, each]) => [key.toLowerCase(), each]));
}

function objectsOf(list: unknown): JsonEntry[] {
  return Array.isArray(list) ? list.filter(isObject).map(fieldsOf) : [];
}

function textOf(value: unknown): string | undefined {
  return typeof value === "string" ? value : undefined;
}
