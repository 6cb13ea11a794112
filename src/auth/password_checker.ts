/**
 * Checks passwords off the event loop, a few at a time and in arrival order. Hashing a burst of
 * logins all at once would stall the loop and delay publishers.
 */
import { memory, NO_MEMORY, type Reservation } from "../platform/memory/account.ts";
import {
  hashPassword,
  isPassword,
  NEW_ITERATIONS,
  type ReadableHash,
  readHash,
  writeHash,
} from "../passwords/hash.ts";
import type { PasswordFile } from "./password_file.ts";
import { memoryToCheck } from "../passwords/plugin_hashes.ts";

const HOLDER = "password_checks";

export const CHECKS_AT_ONCE = 2;

/**
 * The maximum number of password checks that may wait in the queue. This is twice the largest
 * expected burst of logins. At the default of 1,000 PBKDF2 iterations, checking all of them takes
 * less than a second.
 */
const WAITING_CHECKS = 4_096;

/**
 * The maximum total size of the passwords that wait to be checked. This limit is needed because one
 * password can be almost as large as `limits.max_connect_size`.
 */
const WAITING_BYTES = 8 * 1024 * 1024;

export type PasswordVerdict =
  | "right"
  | "wrong"
  /** The file does not list the name. The client gets the same reply as for a wrong password. */
  | "unknown"
  | "busy"
  /** The password was not checked, because its hash needs more memory than is free. */
  | "no memory"
  | "gone";

/** Why a password was not checked, as the log says it. */
export const NOT_CHECKED = {
  "busy": "too many passwords wait to be checked",
  "gone": "the client left before its password was checked",
  "no memory": `an Argon2id hash cannot be checked, because ${NO_MEMORY}`,
} as const;

interface Check {
  /**
   * The user's password hash. For an unknown user name it is a dummy hash, so that the check takes
   * as long as for a known name.
   */
  readonly hash: ReadableHash;
  readonly known: boolean;
  /** A copy of the password, because the packet's buffer is reused before the check runs. */
  readonly password: Uint8Array;
  readonly gone: () => boolean;
  readonly resolve: (verdict: PasswordVerdict) => void;
  readonly reject: (error: unknown) => void;
}

interface NewPassword extends Pick<Check, "password" | "reject"> {
  readonly hashed: (text: string) => void;
}

/** All listeners of the process share one instance. */
export class PasswordChecker {
  readonly #waiting: (Check | NewPassword)[] = [];
  #waitingBytes = 0;
  #atWork = 0;
  /** A check has begun and has no reservation yet, so the next cannot tell whether it has room. */
  #awaitsMemory = false;

  readonly #most: { readonly checks: number; readonly bytes: number };

  /** The arguments are only for tests. */
  constructor(
    most: { readonly checks?: number; readonly bytes?: number } = {},
    private readonly isRight: typeof isPassword = isPassword,
  ) {
    this.#most = { checks: most.checks ?? WAITING_CHECKS, bytes: most.bytes ?? WAITING_BYTES };
  }

  get outstanding(): number {
    return this.#waiting.length + this.#atWork;
  }

  /**
   * An unknown name takes as long as a known one, so timing does not reveal user names. The check
   * is skipped if the client disconnects while it waits in the queue.
   */
  check(
    file: PasswordFile,
    user: string,
    password: Uint8Array,
    gone: () => boolean = () => false,
  ): Promise<PasswordVerdict> {
    if (!this.#hasRoom(password.length)) return Promise.resolve("busy");
    const credential = file.credentials.get(user);
    return new Promise((resolve, reject) => {
      this.#waiting.push({
        hash: credential === undefined ? decoy(file) : decoded(credential.hash),
        known: credential !== undefined,
        password: password.slice(),
        gone,
        resolve,
        reject,
      });
      this.#waitingBytes += password.length;
      this.#next();
    });
  }

  /**
   * Hashes a new password, in turn with the checks. Resolves to the hash as a password file holds
   * it, or to undefined if the queue is full.
   */
  hash(password: Uint8Array): Promise<string | undefined> {
    if (!this.#hasRoom(password.length)) return Promise.resolve(undefined);
    return new Promise((resolve, reject) => {
      this.#waiting.push({ password: password.slice(), hashed: resolve, reject });
      this.#waitingBytes += password.length;
      this.#next();
    });
  }

  #hasRoom(bytes: number): boolean {
    return this.#waiting.length < this.#most.checks &&
      this.#waitingBytes + bytes <= this.#most.bytes;
  }

  #next(): void {
    while (this.#atWork < CHECKS_AT_ONCE) {
      const [check] = this.#waiting;
      if (check === undefined) return;
      const bytes = "hash" in check && "algorithm" in check.hash ? memoryToCheck(check.hash) : 0;
      if (bytes > 0 && this.#awaitsMemory) return;
      // The check that is running may free the memory, and calls this method again when it ends.
      if (bytes > 0 && this.#atWork > 0 && !memory.hasRoom(bytes, 0)) return;
      this.#waiting.shift();
      this.#waitingBytes -= check.password.length;
      if ("gone" in check && check.gone()) check.resolve("gone");
      else void this.#work(check, bytes);
    }
  }

  async #work(check: Check | NewPassword, bytes: number): Promise<void> {
    let reserved: Reservation | undefined;
    this.#atWork++;
    try {
      if ("hashed" in check) return check.hashed(writeHash(await hashPassword(check.password)));
      if (bytes > 0) {
        // Garbage is no reason to turn a client away.
        this.#awaitsMemory = true;
        await memory.cleanupFor(bytes, 0);
        this.#awaitsMemory = false;
        reserved = memory.reserveKept(HOLDER, bytes, "logins");
        if (reserved === undefined) return check.resolve("no memory");
        this.#next();
      }
      const right = await this.isRight(check.hash, check.password);
      check.resolve(check.known ? right ? "right" : "wrong" : "unknown");
    } catch (error) {
      check.reject(error);
    } finally {
      check.password.fill(0);
      reserved?.release();
      this.#atWork--;
      this.#next();
    }
  }
}

/**
 * Returns a dummy hash to check for unknown users, so that timing does not reveal which users
 * exist. It matches no password, and takes as long to check as the first hash in the file.
 */
function decoy(file: PasswordFile): ReadableHash {
  const [first] = file.credentials.values();
  const hash = first === undefined ? NO_HASH : decoded(first.hash);
  return { ...hash, digest: new Uint8Array(hash.digest.length) };
}

const NO_HASH: ReadableHash = {
  form: "pbkdf2",
  iterations: NEW_ITERATIONS,
  salt: new Uint8Array(12),
  digest: new Uint8Array(64),
};

function decoded(text: string): ReadableHash {
  const hash = readHash(text);
  if ("fault" in hash) throw new Error("a password file holds a hash that was not checked");
  return hash;
}
