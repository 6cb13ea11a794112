import type { Log } from "../../../platform/log/log.ts";
import type { FailedChecksums } from "../../contract.ts";

/** So many messages are remembered, which keeps a message that is read again from counting twice. */
const MOST_REMEMBERED = 10_000;
const MOST_LOGGED = 100;
const MOST_NAMED = 3;

/** A message in a log or a queue is found by its number, and any other by a topic or a client id. */
const NUMBERED = /^(offset|position) \d+ of /;

/** Counts and logs the messages of one database that have failed their checksum since the start. */
export class ChecksumFailures implements FailedChecksums {
  count = 0;
  reads = 0;
  newest: readonly string[] = [];
  readonly #known = new Set<string>();

  constructor(private readonly provider: string, private readonly log: Log) {}

  get newestUnnamed(): readonly string[] {
    return this.newest.map((place) =>
      NUMBERED.test(place) ? place : "a message that only the log names"
    );
  }

  add(message: string): void {
    this.reads++;
    if (this.#known.has(message)) return;
    if (this.#known.size === MOST_REMEMBERED) this.#known.clear();
    this.#known.add(message);
    this.newest = [...this.newest, message].slice(-MOST_NAMED);
    if (++this.count > MOST_LOGGED) return;
    const { provider } = this;
    this.log.error("a stored message fails its checksum and is left out", {
      provider,
      at: message,
    });
  }
}
