/** One ACL file of mosquitto, as far as its lines can be said here. */
import { LONGEST_PATTERN } from "../auth/acl/pattern.ts";
import { hasControlCharacter } from "../auth/password_lines.ts";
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

export class AclFile {
  /** What stands before the first `user`. It is for clients without a name, and for nobody else. */
  readonly anonymous: AclLine[] = [];
  /** These hold for everybody, wherever they stand. */
  readonly patterns: AclLine[] = [];
  readonly users = new Map<string, AclLine[]>();

  /** @throws what the system says of the file */
  constructor(
    path: string,
    private readonly move: MosquittoImport,
    private readonly systemTopics: boolean,
  ) {
    let open = this.anonymous;
    for (const line of linesOf(readText(path), path)) {
      if (line.key === "user") open = this.#user(line);
      else if (line.key === "topic" || line.key === "pattern") {
        const rule = this.#rule(line);
        if (rule !== undefined) (line.key === "topic" ? open : this.patterns).push(rule);
      } else {
        // It may be a misspelt user, whose topics must not go to the one before.
        open = [];
        move.note(
          line,
          "is none of user, topic and pattern: it and the topics below it are left out; mend the line",
        );
      }
    }
  }

  #user(line: Remark): AclLine[] {
    const name = line.value;
    if (
      name === "" || name.includes("*") || hasControlCharacter(name) ||
      name.length > LONGEST_PATTERN
    ) {
      this.move.note(
        line,
        "has no name that acl.yaml can hold, where * is any text: its topics are left out; rename the user",
      );
      return [];
    }
    if (!this.users.has(name)) this.users.set(name, []);
    return this.users.get(name)!;
  }

  #rule(at: Remark): AclLine | undefined {
    const leftOut = (why: string) => this.move.note(at, `is left out: ${why}`);
    const [, access = "readwrite", written] = /^(?:(\S+)\s+)?(.*)/s.exec(at.value)!;
    const verbs = VERBS.get(access);
    if (verbs === undefined) {
      return leftOut("write read, write, readwrite or deny before the topic");
    }
    const fault = hasControlCharacter(written)
      ? "it holds a control character"
      : filterFault(written);
    if (fault !== undefined) return leftOut(`${fault}; mend the filter`);
    if (/^\$(share|saguin)(\/|$)/.test(written) || (isSystem(written) && !this.systemTopics)) {
      return leftOut("no message has such a topic here; nothing is needed");
    }
    const deny = access === "deny";
    const special = at.key === "topic" ? /[{}]|%[uc]/ : /[{}]/;
    if (!special.test(written)) return { at, filter: written, deny, verbs };
    const why = "braces, %u and %c are never plain text in acl.yaml; write there what is meant";
    if (!deny) return leftOut(why);
    this.move.note(at, `denies more than it did: ${why}`);
    const filter = written.split("/").map((level) => special.test(level) ? "+" : level).join("/");
    return { at, filter, deny, verbs };
  }
}
