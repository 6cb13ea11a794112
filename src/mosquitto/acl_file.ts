/** Parses one mosquitto ACL file. Lines that saguin cannot express are reported to the user. */
import { LONGEST_PATTERN } from "../auth/acl/pattern.ts";
import { hasControlCharacter } from "../passwords/lines.ts";
import { filterFault, isSystem } from "../topics/filter.ts";
import { linesOf, type MosquittoImport, readText, type Remark } from "./move.ts";

export interface AclLine {
  readonly at: Remark;
  readonly filter: string;
  readonly deny: boolean;
  readonly verbs: readonly string[];
}

const VERBS: ReadonlyMap<string, readonly string[]> = new Map([
  ["read", ["read"]],
  ["write", ["write"]],
  ["readwrite", ["read", "write"]],
  ["deny", ["read", "write"]],
]);

/** The reserved topics of AWS IoT and Azure IoT, which `#` does not match. */
export const CLOUD_FILTERS = ["$aws/#", "$iothub/#", "$dps/#"];

export class AclFile {
  /** The rules before the first `user` line. They apply only to anonymous clients. */
  readonly anonymous: AclLine[] = [];
  /** These apply to all clients, regardless of their position in the file. */
  readonly patterns: AclLine[] = [];
  readonly users = new Map<string, AclLine[]>();
  /**
   * The rules of users whose names acl.yaml cannot hold. Their deny rules must still apply, or the
   * `pattern` rules would give them more access than they had in mosquitto.
   */
  readonly unnamed: AclLine[] = [];

  /**
   * For mosquitto-go-auth, a `topic` line before the first `user` line is a pattern. Throws if the
   * file cannot be read.
   */
  constructor(
    path: string,
    private readonly move: MosquittoImport,
    private readonly systemTopics: boolean,
    private readonly dialect: "mosquitto" | "go-auth" = "mosquitto",
  ) {
    let open = dialect === "go-auth" ? this.patterns : this.anonymous;
    for (const line of linesOf(readText(path), path)) {
      if (line.key === "user") open = this.#user(line);
      else if (line.key === "topic" || line.key === "pattern") {
        const lines = line.key === "topic" ? open : this.patterns;
        const rule = this.#rule(line, lines === this.patterns);
        if (rule !== undefined) lines.push(rule);
      } else {
        // The line may be a misspelt `user` line. The topics below it must not be granted to the
        // previous user.
        open = [];
        move.note(
          line,
          "is none of user, topic and pattern: it and the topics below it are left out; fix the line",
        );
      }
    }
  }

  #user(line: Remark): AclLine[] {
    const name = line.value;
    if (!isEntryName(name)) {
      this.move.note(
        line,
        "has no name that acl.yaml can hold, where * is any text: its grants are left out, and its denials hold for all users without an entry; rename the user",
      );
      return this.unnamed;
    }
    return this.users.getOrInsert(name, []);
  }

  #rule(at: Remark, isPattern: boolean): AclLine | undefined {
    const leftOut = (why: string) => this.move.note(at, `is left out: ${why}`);
    const [, access = "readwrite", written] = /^(?:(\S+)\s+)?(.*)/s.exec(at.value)!;
    const verbs = VERBS.get(access);
    if (access === "subscribe" && this.dialect === "go-auth") {
      return leftOut("whoever may read a topic may subscribe to it here; nothing is needed");
    }
    if (verbs === undefined) {
      return leftOut("write read, write, readwrite or deny before the topic");
    }
    const fault = hasControlCharacter(written)
      ? "it holds a control character"
      : filterFault(written);
    if (fault !== undefined) return leftOut(`${fault}; fix the filter`);
    if (/^\$(share|saguin)(\/|$)/.test(written) || (isSystem(written) && !this.systemTopics)) {
      return leftOut("no message has such a topic here; nothing is needed");
    }
    const deny = access === "deny";
    const special = isPattern ? /[{}]/ : /[{}]|%[uc]/;
    if (!special.test(written)) return { at, filter: written, deny, verbs };
    const why = "braces, %u and %c are never plain text in acl.yaml; write there what is meant";
    if (!deny) return leftOut(why);
    this.move.note(at, `denies more than it did: ${why}`);
    const filter = written.split("/").map((level) => special.test(level) ? "+" : level).join("/");
    return { at, filter, deny, verbs };
  }
}

/** Returns true if an entry of acl.yaml can stand for exactly this user name. */
export function isEntryName(name: string): boolean {
  return name !== "" && !name.includes("*") && !hasControlCharacter(name) &&
    name.length <= LONGEST_PATTERN;
}

export function ruleOf({ filter, deny, verbs }: AclLine): object {
  return { topic: filter, [deny ? "deny" : "allow"]: verbs };
}
