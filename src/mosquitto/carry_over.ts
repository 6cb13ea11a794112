/** Finds mosquitto.db, and selects the retained messages and sessions that saguin can import. */
import { existsSync } from "node:fs";
import { isAbsolute, join } from "node:path/posix";
import { quoted } from "../platform/text/visible.ts";
import { type Nanoseconds, toMilliseconds } from "../platform/time/clock.ts";
import { utf8Length } from "../storage/record.ts";
import { filterFault, isSystem, matches, topicFault } from "../topics/filter.ts";
import { isLocalId } from "./bridges.ts";
import { type MessageNumber, type SavedSession, SavedState, unpack } from "./database.ts";
import { NoMosquittoDatabase } from "./database_file.ts";
import type { Installation, Section } from "./installation.ts";
import type { MosquittoImport, Remark } from "./move.ts";
import type { SavedMessage } from "./saved_message.ts";

/** The report lists this many losses one by one, and only counts the others. */
const NAMED_LOSSES = 100;

const QUEUED_OVERHEAD_BYTES = 256;

const FINISH = "let mosquitto finish them, then run the command again";

/**
 * Returns undefined if there is no readable mosquitto.db. The result holds the file open, so the
 * caller must dispose of it.
 */
export function readCarried(
  { broker, bridges }: Installation,
  move: MosquittoImport,
  now: Nanoseconds,
): ImportedState | undefined {
  const at = databaseLine(broker);
  if (at === undefined) {
    return broker.note(
      "persistence",
      "is always on in saguin.yaml; write a provider of type memory to keep nothing",
    );
  }
  const lost = "no retained message and no session comes over";
  if (!existsSync(move.path(at))) {
    return move.note(
      at,
      `has no ${
        move.path(at)
      } that this account can see: ${lost}; stop mosquitto first, which writes it`,
    );
  }
  const saved = move.read(at, lost, (path) => {
    try {
      return new SavedState(path);
    } catch (error) {
      move.databaseIncomplete = !(error instanceof NoMosquittoDatabase);
      throw error;
    }
  });
  return saved && new ImportedState(saved, bridges, move, at, now);
}

/** Returns the line `persistence` with the database's path as its value, if that line is true. */
export function databaseLine(broker: Section): Remark | undefined {
  if (!broker.flag("persistence")) return undefined;
  const name = broker.get("persistence_file")?.value ?? "mosquitto.db";
  const value = isAbsolute(name)
    ? name
    : join(broker.get("persistence_location")?.value ?? "", name);
  return { ...broker.get("persistence")!, value };
}

export class ImportedState implements Disposable {
  readonly retained: readonly MessageNumber[];
  readonly sessions: readonly SavedSession[];
  /** In bytes. The limits in the generated saguin.yaml must be at least this high. */
  readonly largest = { message: 0, topic: 0, clientId: 0, queue: 0 };
  #losses = 0;

  /** Notes about the database cite the line `at` of mosquitto.conf. */
  constructor(
    readonly saved: SavedState,
    private readonly bridges: readonly Section[],
    private readonly move: MosquittoImport,
    private readonly at: Remark,
    private readonly now: Nanoseconds,
  ) {
    // An empty payload means that the topic has no retained message.
    this.retained = saved.retained.filter((number) => this.#usable(number)?.payload.length);
    this.sessions = [...saved.sessions.values()].filter((session) => this.#current(session))
      .flatMap((session) => this.#session(session) ?? []);
    for (const position of saved.skipped) {
      this.#lose(`a damaged record at byte ${position}`, "check the storage device");
    }
    if (this.#losses > NAMED_LOSSES) {
      move.note(at, `leaves behind more of these kinds (${this.#losses - NAMED_LOSSES})`);
    }
    if (saved.damagedAt === undefined) return;
    move.databaseIncomplete = true;
    move.note(
      at,
      `names a database that is cut or damaged at byte ${saved.damagedAt}: only the data before that byte comes over; use a backup if you have one`,
    );
  }

  get waiting(): number {
    return this.sessions.reduce(
      (sum, { waiting, exchanges }) =>
        sum + waiting.length + exchanges.filter(({ stage }) => stage === "sent").length,
      0,
    );
  }

  [Symbol.dispose](): void {
    this.saved[Symbol.dispose]();
  }

  #session(session: SavedSession): SavedSession | undefined {
    const { largest } = this;
    const id = quoted(session.clientId);
    const behind = (count: number, what: string, remedy: string) => {
      if (count > 0) this.#lose(`${what} (${count})`, remedy);
    };
    if (this.bridges.some((bridge) => isLocalId(bridge, session.clientId))) {
      const count = session.waiting.length + session.exchanges.length;
      return void behind(count, `messages that wait for the bridge ${id}`, FINISH);
    }
    const subscriptions = session.subscriptions.filter(({ filter }) =>
      filterFault(filter) === undefined && !/^\$(share|saguin)(\/|$)/.test(filter)
    );
    behind(
      session.subscriptions.length - subscriptions.length,
      `shared or reserved filters of ${id}`,
      "let it subscribe again",
    );
    let unmatched = 0;
    let bytes = 0;
    const waiting = session.waiting.filter((entry) => {
      const message = this.#usable(unpack(entry).message);
      if (message === undefined) return false;
      const matched = subscriptions.some(({ filter }) => matches(filter, message.topic));
      if (matched) bytes += message.bytes + QUEUED_OVERHEAD_BYTES;
      else unmatched++;
      return matched;
    });
    behind(unmatched, `messages for ${id} that none of its own filters matches`, FINISH);
    // The client knows the packet identifier of an open exchange, so the exchange must be completed
    // even if its message has expired.
    const exchanges = session.exchanges.filter(({ entry }) => {
      const message = this.#valid(unpack(entry).message);
      if (message !== undefined) bytes += message.bytes + QUEUED_OVERHEAD_BYTES;
      return message !== undefined;
    });
    largest.queue = Math.max(largest.queue, bytes);
    largest.clientId = Math.max(largest.clientId, utf8Length(session.clientId));
    for (const { filter } of subscriptions) {
      largest.topic = Math.max(largest.topic, utf8Length(filter));
    }
    return { ...session, subscriptions, waiting, exchanges };
  }

  #current({ expiresAt }: { readonly expiresAt: number }): boolean {
    return expiresAt <= 0 || expiresAt > secondsOf(this.now);
  }

  #usable(number: MessageNumber): SavedMessage | undefined {
    const message = this.#valid(number);
    return message && this.#current(message) ? message : undefined;
  }

  /** Returns the message if saguin can store it, even if it has expired. */
  #valid(number: MessageNumber): SavedMessage | undefined {
    const message = this.saved.message(number);
    if (message === undefined || isSystem(message.topic)) return undefined;
    const { topic } = message;
    const fault = topicFault(topic) ??
      (/^\$(share|saguin)\//.test(topic) ? "the topic is reserved" : undefined);
    if (fault !== undefined) return this.#lose(`a message of ${quoted(topic)}`, fault);
    if (message.lostProperty) {
      this.#lose(`a property of a message of ${quoted(topic)}`, "MQTT forbids its value");
    }
    this.largest.message = Math.max(this.largest.message, message.bytes);
    this.largest.topic = Math.max(this.largest.topic, utf8Length(topic));
    return message;
  }

  #lose(what: string, remedy: string): undefined {
    const says = `leaves behind ${what}; ${remedy}`;
    if (this.move.hasNote(this.at, says)) return;
    if (++this.#losses <= NAMED_LOSSES) this.move.note(this.at, says);
  }
}

export function secondsOf(time: Nanoseconds): number {
  return Math.floor(toMilliseconds(time) / 1_000);
}
