/** Watches the requests to SQLite's writer, and fails the ones that a step asks for. */
import type { WriterRequest } from "../../../src/storage/sqlite/messaging/file_messages.ts";
import { countersOf } from "../../../src/storage/sqlite/workers/writes/stored_channels.ts";
import type { Facts } from "./facts.ts";

const FAILURE = { kind: "failed", text: "the model fails this write" };

export class Disk {
  /** The kinds of write that fail next time, and those that have failed in the broker's present life. */
  readonly failing = new Set<string>();
  readonly failed = new Set<string>();
  commits = 0;
  /** A crashed broker is closed on files that nobody reads again. */
  watched = true;

  constructor(private readonly facts: Facts) {}

  intercept(request: WriterRequest): unknown {
    if (!this.watched) return;
    const counters = countersOf(new Set());
    if (request.ask === "write") {
      const { writes } = request;
      if (writes.every(({ op }) => op === "changeWindow") && this.#fails("rows")) {
        return { outcomes: writes.map(() => ({ failure: FAILURE })), counters };
      }
      this.#commit(writes.map(({ op }) => op));
    } else if (request.ask === "publish") {
      if (this.#fails("records")) return { failure: FAILURE, counters };
      // The buffer of a pack is new, so it holds nothing of earlier messages.
      const text = request.pack.text + new TextDecoder("latin1").decode(request.pack.buffer);
      const marks = text.match(/<m\d+>/g) ?? [];
      for (const mark of marks) this.facts.messages.get(mark)!.written = true;
      this.#commit(marks);
    }
  }

  #commit(what: readonly string[]): void {
    this.commits++;
    this.facts.tell(`  the disk commits ${what.join(" ")}`);
  }

  #fails(kind: string): boolean {
    if (!this.failing.delete(kind)) return false;
    this.facts.tell(`  the disk fails a write of ${kind}`);
    this.failed.add(kind);
    return true;
  }
}
