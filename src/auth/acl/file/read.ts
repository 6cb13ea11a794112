/** Parses and validates an ACL file, and reports all its errors in one run. */
import type { Configuration } from "../../../config/configuration.ts";
import {
  type DocumentNode,
  hasRoomToRead,
  type MapEntry,
  readingDocument,
} from "../../../config/yaml/document.ts";
import { at, type Findings } from "../../../config/yaml/finding.ts";
import { quoted } from "../../../platform/text/visible.ts";
import { read as readValue } from "../../../config/values/kinds.ts";
import type { Key } from "../../../config/table/key.ts";
import { ACL_FILE, retiredFault, retiredKey } from "../../../config/retired.ts";
import { count, size } from "../../../config/table/kinds.ts";
import { hasControlCharacter } from "../../../passwords/lines.ts";
import type { PublishRates } from "../../publish_rates.ts";
import type { AclDocument, Assignments, Role, Rule, UserEntry } from "./document.ts";
import {
  below,
  drained,
  entriesOf,
  fieldsOf,
  refuseForm,
  suggestion,
  textOf,
  textsOf,
} from "./nodes.ts";
import { LONGEST_PATTERN, Pattern, ties } from "../pattern.ts";
import { RuleReader } from "./read_rule.ts";
import { atOnce, type Steps } from "../../../platform/async/steps.ts";
import { isTemplate } from "../substitution.ts";

const WHY_NOT_ZERO = '0 is not "unbounded", which a user is whose limits: leave the key out';

/** These are parsed like the keys of the same names under `broker.limits`. */
const LIMIT_KEYS = {
  publish_rate: {
    path: "publish_rate",
    kind: count(1),
    why: WHY_NOT_ZERO,
    doc: "Publishes a second of one client.",
  },
  publish_bytes: {
    path: "publish_bytes",
    kind: size("1"),
    why: WHY_NOT_ZERO,
    doc: "Published bytes a second of one client.",
  },
} as const satisfies Record<string, Key>;

/**
 * A "did you mean" hint searches only this many roles, which keeps validation fast when every user
 * in a large file has the same typo.
 */
const COMPARED_ROLES = 200;

const STEPS_A_MEMORY_CHECK = 1_000;

const ASSIGNMENT_KEYS = ["users", "anonymous"];
const KEYS = [
  "roles",
  ...ASSIGNMENT_KEYS,
  "listeners",
  "wide_filters",
  "shared_client_ids",
];

const NOBODY: Assignments = { entries: [], anonymous: undefined };

export type AclContext =
  & Pick<Configuration, "channels" | "limits" | "mqtt">
  & Partial<Pick<Configuration, "bridges" | "http">>;

/** The result holds the valid parts, and must not be used if `findings` got errors. */
export function readAcl(
  bytes: Uint8Array,
  file: string,
  aclContext: AclContext,
  findings: Findings,
): AclDocument {
  return atOnce(readingAcl(bytes, file, aclContext, findings));
}

/** Like `readAcl`, but the caller can yield to the event loop between steps. */
export function* readingAcl(
  bytes: Uint8Array,
  file: string,
  aclContext: AclContext,
  findings: Findings,
): Steps<AclDocument> {
  const root = yield* readingDocument(bytes, file, findings, { packs: true });
  const reading = new AclReader(file, aclContext, findings).read(root);
  for (let steps = 1;; steps++) {
    const step = reading.next();
    if (step.done) return step.value;
    if (steps % STEPS_A_MEMORY_CHECK === 0 && !hasRoomToRead(file, findings)) {
      return yield* new AclReader(file, aclContext, findings).read(undefined);
    }
    yield;
  }
}

class AclReader {
  readonly #rules: RuleReader;
  readonly #roles = new Map<string, Role>();

  constructor(
    private readonly file: string,
    private readonly aclContext: AclContext,
    private readonly findings: Findings,
  ) {
    const { channels, limits } = aclContext;
    this.#rules = new RuleReader({ channels, maxTopicLevels: limits.maxTopicLevels }, findings);
  }

  *read(root: DocumentNode | undefined): Steps<AclDocument> {
    const { file, findings } = this;
    const written = root && entriesOf(root, "", "roles: and users:", findings);
    const top = written ?? [];
    const clients = top.find(({ key }) => key === "clients");
    if (clients !== undefined) {
      const says = "is not how users are granted roles; write users:, by user name";
      findings.add(clients.place, "clients", says);
    }
    const retired = this.#readRetired(top);
    const known = top.filter((entry) => entry !== clients && !retiredKey(ACL_FILE, entry.key));
    const fields = fieldsOf(known, "", KEYS, findings);
    const roles = fields.get("roles");
    if (roles !== undefined) yield* this.#readRoles(roles);
    const assigns = [...ASSIGNMENT_KEYS, "listeners"].some((key) => fields.has(key));
    if (written !== undefined && !assigns && clients === undefined) {
      const says = "is missing, and nobody is granted anything without it; " +
        "write user names and their roles, or users: {}";
      findings.add(root!.place, "users", says);
    }
    return {
      file,
      roles: this.#roles,
      ...yield* this.#readAssignments(fields, ""),
      listeners: yield* this.#readListeners(fields.get("listeners")),
      narrows: this.#readWideFilters(fields.get("wide_filters")),
      retired,
      sharedClientIds: this.#readSharedIds(fields.get("shared_client_ids")),
    };
  }

  *#readAssignments(fields: ReadonlyMap<string, MapEntry>, path: string): Steps<Assignments> {
    const users = fields.get("users");
    const anonymous = fields.get("anonymous");
    return {
      entries: users === undefined ? [] : yield* this.#readUsers(users, below(path, "users")),
      anonymous: anonymous && withoutName(this.#readUser(anonymous, path)),
    };
  }

  *#readListeners(listeners: MapEntry | undefined): Steps<Map<string, Assignments>> {
    const { findings } = this;
    const { mqtt, http } = this.aclContext;
    const names = [...mqtt.listeners, ...http?.listeners ?? []].map(({ name }) => name);
    const wanted = "names of MQTT listeners, each with users: and anonymous:";
    const read = new Map<string, Assignments>();
    const entries = listeners && entriesOf(listeners.value, "listeners", wanted, findings);
    for (const { key, place, value } of entries ?? []) {
      const path = `listeners.${key}`;
      if (!names.includes(key)) {
        findings.add(place, path, `is no MQTT listener; ${suggestion(key, names, "listener")}`);
      }
      const own = entriesOf(value, path, "users: and anonymous:", findings);
      const fields = own && fieldsOf(own, path, ASSIGNMENT_KEYS, findings);
      read.set(key, fields === undefined ? NOBODY : yield* this.#readAssignments(fields, path));
    }
    return read;
  }

  #readWideFilters(entry: MapEntry | undefined): boolean {
    const word = entry && textOf(entry.value, entry.key, "refuse or narrow", this.findings);
    if (word !== undefined && word.text !== "refuse" && word.text !== "narrow") {
      const says = "is nothing that is done with a filter; write refuse or narrow";
      this.findings.add(word.place, "wide_filters", says, word.text);
    }
    return word?.text === "narrow";
  }

  #readRetired(top: readonly MapEntry[]): AclDocument["retired"] {
    return top.flatMap((entry) => {
      const retired = retiredKey(ACL_FILE, entry.key);
      if (retired === undefined) return [];
      const fault = retiredFault(retired, entry);
      if (fault === undefined) return { path: entry.key, place: entry.place };
      this.findings.add(entry.place, entry.key, fault);
      return [];
    });
  }

  #readSharedIds(entry: MapEntry | undefined): readonly Pattern[] {
    if (entry === undefined) return [];
    const wanted = 'a list of patterns of client ids, such as ["panel-*"]';
    return (textsOf(entry.value, entry.key, wanted, this.findings) ?? []).map(({ text, place }) => {
      const fault = isTemplate(text)
        ? "holds %u or %c, and a shared id is no one user's; write * for any part"
        : patternFault(text, "client id");
      if (fault !== undefined) this.findings.add(place, entry.key, fault, text);
      return new Pattern(text);
    });
  }

  // ---------------------------------------------------------------------------------------- roles

  *#readRoles(roles: MapEntry): Steps<void> {
    const entries = entriesOf(roles.value, "roles", "role names and their rules", this.findings);
    for (const { key: name, place, value } of drained(entries ?? [])) {
      const path = `roles.${name}`;
      if (name === "" || hasControlCharacter(name)) {
        const says = "is no role name; write one without control characters";
        this.findings.add(place, path, says);
      }
      this.#roles.set(name, { name, rules: yield* this.#readRules(value, path) });
      yield;
    }
  }

  *#readRules(node: DocumentNode, path: string): Steps<readonly Rule[]> {
    if (node.form !== "list") {
      refuseForm(node, path, "a list of rules, or [] for none", this.findings);
      return [];
    }
    const rules: Rule[] = [];
    let number = 0;
    for (const item of drained(node.items)) {
      const rule = this.#rules.read(item, `${path}[${++number}]`);
      if (rule !== undefined) rules.push(rule);
      yield;
    }
    // A copy of an array has no spare capacity.
    return rules.slice();
  }

  // ---------------------------------------------------------------------------------------- users

  *#readUsers(users: MapEntry, path: string): Steps<readonly UserEntry[]> {
    const wanted = "user names or patterns and their roles";
    const entries = entriesOf(users.value, path, wanted, this.findings) ?? [];
    const read: UserEntry[] = [];
    for (const entry of drained(entries)) {
      const fault = patternFault(entry.key, "user name");
      if (fault !== undefined) this.findings.add(entry.place, below(path, entry.key), fault);
      else read.push(this.#readUser(entry, path));
      yield;
    }
    const tied = yield* ties(read.map(({ pattern }) => pattern));
    if (tied.length === 0) return read;
    const places = new Map(read.map(({ pattern, place }) => [pattern, place]));
    for (const { first, second } of tied) {
      const says = `can match a name that ${quoted(first.text)} at ${at(places.get(first)!)} ` +
        "matches too, and has as many literal characters, so that neither would be in force; " +
        "make one of them longer";
      this.findings.add(places.get(second)!, below(path, second.text), says);
    }
    return read;
  }

  #readUser({ key, place, value }: MapEntry, above: string): UserEntry {
    const path = below(above, key);
    const pattern = new Pattern(key);
    const nothing = { pattern, place, roles: [], clientIds: undefined, limits: undefined };
    if (value.form === "list") return { ...nothing, roles: this.#readUserRoles(value, path) };
    if (value.form !== "map") {
      const wanted = "a list of roles, or roles: with client_ids: and limits:";
      refuseForm(value, path, wanted, this.findings);
      return nothing;
    }
    const known = ["roles", "client_ids", "limits"];
    const fields = fieldsOf(value.entries, path, known, this.findings);
    const roles = fields.get("roles");
    if (roles === undefined) {
      const says = "is missing; write a list of roles, or roles: [] to grant nothing";
      this.findings.add(place, below(path, "roles"), says);
    }
    const clientIds = fields.get("client_ids");
    const limits = fields.get("limits");
    return {
      pattern,
      place,
      roles: roles === undefined ? [] : this.#readUserRoles(roles.value, below(path, "roles")),
      clientIds: clientIds && this.#readClientIds(clientIds.value, below(path, "client_ids")),
      limits: limits && this.#readLimits(limits.value, below(path, "limits")),
    };
  }

  #readUserRoles(node: DocumentNode, path: string): readonly Role[] {
    const roles: Role[] = [];
    for (const { text, place } of textsOf(node, path, "a list of roles", this.findings) ?? []) {
      const role = this.#roles.get(text);
      if (role !== undefined) roles.push(role);
      else {
        const says = `is a role that the file does not have; ` +
          suggestion(text, [...this.#roles.keys().take(COMPARED_ROLES)], "role");
        this.findings.add(place, path, says, text);
      }
    }
    return roles.slice();
  }

  #readClientIds(node: DocumentNode, path: string): readonly string[] | undefined {
    const { findings } = this;
    const items: DocumentNode = node.form === "scalar"
      ? { form: "list", place: node.place, items: [node] }
      : node;
    if (items.form === "list" && items.items.length === 0) {
      const says = "is empty and admits nobody; write a pattern, or leave it out for any client id";
      findings.add(node.place, path, says);
      return undefined;
    }
    const wanted = 'a pattern of client ids such as "%u-*", or a list of them';
    for (const { text, place } of textsOf(items, path, wanted, findings) ?? []) {
      const fault = text === ""
        ? "is empty and admits nobody; write a pattern, or leave it out for any client id"
        : text.includes("%c")
        ? "holds %c, which is the client id that the pattern is compared with; write %u or *"
        : patternFault(text, "client id");
      if (fault !== undefined) findings.add(place, path, fault, text);
    }
    return items.form === "list"
      ? items.items.flatMap((item) => item.form === "scalar" ? [item.text] : [])
      : undefined;
  }

  /** The block replaces both broker-wide rates, so a rate that it leaves out is unlimited. */
  #readLimits(node: DocumentNode, path: string): PublishRates | undefined {
    const wanted = "publish_rate: and publish_bytes:";
    const entries = entriesOf(node, path, wanted, this.findings);
    if (entries === undefined) return undefined;
    const fields = fieldsOf(entries, path, Object.keys(LIMIT_KEYS), this.findings);
    return {
      messagesPerSecond: this.#limit(fields.get("publish_rate"), LIMIT_KEYS.publish_rate, path),
      bytesPerSecond: this.#limit(fields.get("publish_bytes"), LIMIT_KEYS.publish_bytes, path),
    };
  }

  #limit(entry: MapEntry | undefined, key: Key, path: string): number | undefined {
    if (entry === undefined) return undefined;
    const { value } = entry;
    if (value.form !== "scalar" || value.include) {
      refuseForm(value, below(path, entry.key), "a figure", this.findings);
      return undefined;
    }
    const reading = readValue(key, value);
    if (!("fault" in reading)) return Number(reading.value);
    this.findings.add(value.place, below(path, entry.key), reading.fault, value.text);
    return undefined;
  }
}

/** Removes the rules with `%u`, because anonymous clients have no name. */
function withoutName(entry: UserEntry): UserEntry {
  const applies = (rule: Rule) => !("written" in rule && rule.written?.includes("%u"));
  const roles = entry.roles.map(({ name, rules }) => ({ name, rules: rules.filter(applies) }));
  return { ...entry, roles };
}

function patternFault(pattern: string, noun: string): string | undefined {
  if (pattern === "") return `is an empty pattern and matches nobody; write a ${noun}`;
  if (hasControlCharacter(pattern)) {
    return `holds a control character, which no ${noun} has; write another pattern`;
  }
  if (pattern.length > LONGEST_PATTERN) {
    return `is longer than ${LONGEST_PATTERN} characters; write a shorter pattern`;
  }
  return undefined;
}
