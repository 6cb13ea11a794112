import { createHash } from "node:crypto";

/** Their note must fit into the reserve of full storage. The others are told again after a restart. */
const MOST_STORED = 2_000;

/** The subscribers or readers that are away, and whose losses have raised an alert. */
export class ToldAbsences {
  readonly #digestOfName = new Map<string, string>();
  /** The digests of the last run, until the sessions are restored. */
  #stored: Set<string> | undefined;
  /** It rises with each change. */
  version = 0;

  get isEmpty(): boolean {
    return this.#digestOfName.size === 0;
  }

  get digests(): string[] {
    const all = new Set([...this.#stored ?? [], ...this.#digestOfName.values().take(MOST_STORED)]);
    return [...all].slice(0, MOST_STORED);
  }

  names(): Iterable<string> {
    return this.#digestOfName.keys();
  }

  has(name: string): boolean {
    return this.#digestOfName.has(name);
  }

  /** Returns false if this absence was told before. */
  add(name: string): boolean {
    if (this.#digestOfName.has(name)) return false;
    const digest = digestOf(name);
    this.#digestOfName.set(name, digest);
    if (this.#stored?.has(digest)) return false;
    this.version++;
    return true;
  }

  /** Returns false if the absence was not told. */
  end(name: string): boolean {
    const wasTold = this.#digestOfName.delete(name);
    if (wasTold) this.version++;
    return wasTold;
  }

  load(digests: readonly string[]): void {
    this.#digestOfName.clear();
    this.#stored = digests.length > 0 ? new Set(digests) : undefined;
  }

  /** Forgets the loaded absences of all but `names`. Returns true if there were such. */
  keepOnly(names: Iterable<string>): boolean {
    const stored = this.#stored;
    if (stored === undefined) return false;
    this.#stored = undefined;
    for (const name of names) {
      const digest = digestOf(name);
      if (stored.delete(digest)) this.#digestOfName.set(name, digest);
    }
    this.version += stored.size;
    return stored.size > 0;
  }
}

/** A client id can be long, and the note must stay small. */
export function digestOf(name: string): string {
  return createHash("sha256").update(name).digest("base64url").slice(0, 8);
}
