import { readHash, writeHash } from "../auth/hash.ts";
import { readLine, userNameFault } from "../auth/password_lines.ts";
import { quoted } from "../config/finding.ts";
import { type MosquittoImport, readText, type Remark } from "./move.ts";

/**
 * Copies mosquitto's password files. Lines that would prevent the broker from starting are left
 * out.
 */
export class Passwords {
  /** The path of each copied password file, by the path of mosquitto's original. */
  readonly #copies = new Map<string | undefined, string>();

  constructor(private readonly move: MosquittoImport) {}

  /**
   * Copies a mosquitto password file, and returns the path of the copy. If the original is missing
   * or unreadable, creates a password file with which nobody can log in.
   * @param at the mosquitto.conf line that names the password file
   */
  copy(at: Remark | undefined): string {
    const original = at && this.move.path(at);
    let path = this.#copies.get(original);
    if (path === undefined) {
      const lines = at &&
        this.move.read(at, "its users are not let in", (file) => this.#usable(file));
      const number = this.#copies.size === 0 ? "" : `-${this.#copies.size + 1}`;
      path = this.move.write(`users${number}.passwd`, lines?.join("") || nobody());
      this.#copies.set(original, path);
    }
    return path;
  }

  #usable(file: string): string[] {
    const users = new Map<string, string>();
    const hashes = new Map<string, string>();
    for (const [i, written] of readText(file).split("\n").entries()) {
      const read = readLine(written.trim());
      if (read === undefined) continue;
      const at = { file, line: i + 1, key: "the line", value: "" };
      if (read === "no colon") {
        this.move.note(at, "has no colon and is left out; add the user with saguin --passwd add");
        continue;
      }
      const hash = readHash(read.hash);
      const earlier = hashes.get(read.user) ?? read.hash;
      hashes.set(read.user, earlier === read.hash ? earlier : "");
      if (earlier !== read.hash) users.delete(read.user);
      const fault = earlier !== read.hash
        ? "repeats a user with another password, and versions of mosquitto differ in which one counts, so neither does; set one with saguin --passwd add"
        : userNameFault(read.user) ?? ("fault" in hash ? hash.fault : undefined);
      if (fault === undefined) users.set(read.user, `${read.user}:${read.hash}\n`);
      else this.move.note(at, `of ${quoted(read.user)} is left out: it ${fault}`);
    }
    return [...users.values()];
  }
}

/**
 * Returns a password file line for a placeholder user, whose random hash matches no password. The
 * line is needed because the broker rejects a password file without users.
 */
function nobody(): string {
  const [salt, digest] = [12, 64].map((bytes) => crypto.getRandomValues(new Uint8Array(bytes)));
  return `nobody:${writeHash({ form: "pbkdf2", iterations: 1_000, salt, digest })}\n`;
}
