/**
 * Keeps the newest birth message of each Sparkplug node and device. It is needed to decode their
 * data messages, which omit metric names and types.
 *
 * Birth messages are stored, because a device behind a bridge does not resend them when this broker
 * restarts. They are stored outside the tables, so retention does not delete them. A compressed
 * copy stays in memory, because a publish cannot wait for a storage read.
 */
import { Buffer } from "node:buffer";
import { errorText, type Log } from "../../platform/log/log.ts";
import { memory } from "../../platform/memory/account.ts";
import type { Provider } from "../../storage/contract.ts";
import type { IngestStore } from "../../storage/ingest.ts";
import { type MessageRecordRow, retainedText, storeRows } from "../../storage/notes.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import {
  BIRTHS_RECALLED,
  type PackedMetric,
  SPARKPLUG_BIRTH,
} from "../../storage/notes/table_kinds.ts";
import { Declarations, packDeclarations } from "./sparkplug_declarations.ts";
import { readSparkplugTopic } from "./sparkplug_topic.ts";

/**
 * The internal store for Sparkplug birth messages has two kinds of entries:
 * - `birth/<topic>` holds one birth message.
 * - `recalled/<table>` marks an SQL table as migrated: the birth messages that earlier saguin
 *   versions kept in it have been copied into this store.
 */
const BIRTH = "birth/";

/** Above this total size of the compressed births, the least recently used one is deleted. */
const MOST_BYTES = 64 * 1024 * 1024;

/** An estimate. The topic and the compressed metrics are counted separately. */
const BYTES_OF_A_BIRTH = 400;

const MOST_CACHED_BYTES = 16 * 1024 * 1024;

const BIRTHS_AT_ONCE = 250;

interface Birth {
  readonly topic: string;
  readonly packed: Uint8Array;
  /** True if the birth is in the database, or is being written to it. */
  saved: boolean;
}

/** These writes become part of the transaction that stores a published message. */
export interface BirthWrites {
  readonly rows: readonly MessageRecordRow[];
  /** Reports a failed transaction. The birth is tried again with the sender's next message. */
  failed(): void;
}

export class Births {
  /** The map is ordered by the senders' last activity, least recent first. */
  readonly #births = new Map<string, Birth>();
  readonly #cache = new Map<string, Declarations>();
  /** The topics of the births that were dropped from memory, but are still in the database. */
  readonly #dropped = new Set<string>();
  #bytes = 0;
  #cachedBytes = 0;
  readonly close = memory.add({
    name: "sparkplug_births",
    measure: (report) => report(this.#bytes + this.#cachedBytes, "broker", "sparkplug"),
    drop: () => {
      this.#cache.clear();
      this.#cachedBytes = 0;
    },
  });

  private constructor(
    private readonly provider: Provider,
    private readonly notes: NoteStore<PackedMetric[]>,
    private readonly log: Log,
    private readonly mostBytes: number,
  ) {}

  static async open(provider: Provider, log: Log, mostBytes = MOST_BYTES): Promise<Births> {
    const notes = await NoteStore.open(provider, SPARKPLUG_BIRTH);
    const births = new Births(provider, notes, log, mostBytes);
    const stored: [offset: number, birth: Birth][] = [];
    for await (const { offset, message: { topic, payload } } of notes.records(`${BIRTH}#`)) {
      const packed = new Uint8Array(payload);
      stored.push([offset, { topic: topic.slice(BIRTH.length), packed, saved: true }]);
    }
    for (const [, birth] of stored.sort(([a], [b]) => a - b)) births.#add(birth);
    return births;
  }

  /**
   * Migrates births from a table into the store. Earlier saguin versions kept them only as table
   * rows. Each table is migrated only once.
   */
  async recall(tables: IngestStore, table: number): Promise<void> {
    const { name } = tables.tables[table];
    const note = `recalled/${name}`;
    const marks = new NoteStore(this.provider, BIRTHS_RECALLED);
    if (await marks.read(note)) return;
    const scan = tables.scan({
      table: name,
      time: "_received_at",
      columns: ["_topic"],
      newestBy: ["_topic"],
      among: new Map(),
      conditions: [],
    });
    const topics = new Set<string>();
    for await (const rows of scan) for (const row of rows) topics.add(row[2] as string);
    const senders: string[] = [];
    for (const topic of topics) {
      const { sender, kind } = readSparkplugTopic(topic);
      if (kind !== "BIRTH" || this.#births.has(sender)) continue;
      const { rows: [row] } = await tables.query({ table, topic, conditions: [], limit: 1 });
      const details = row?.isJson ? JSON.parse(row.doc)?.details : undefined;
      // During a reload, a new birth can arrive while the row is read.
      if (!Array.isArray(details) || this.#births.has(sender)) continue;
      const metrics = details.filter(Boolean).map(({ name, alias, datatype }) => (
        { name, alias, datatype }
      ));
      this.remember(topic, packDeclarations(metrics));
      senders.push(sender);
    }
    await this.#save(senders, marks.row(note, true));
  }

  /**
   * A failure is only logged, so that the broker can start even if the disk is full.
   * @param note a marker that is written last, to record that the migration is complete
   */
  async #save(senders: string[], note: MessageRecordRow): Promise<void> {
    let writes: BirthWrites[] = [];
    try {
      while (senders.length > 0) {
        writes = senders.splice(0, BIRTHS_AT_ONCE).flatMap((sender) => this.#writes(sender) ?? []);
        await storeRows(this.provider, writes.flatMap(({ rows }) => rows));
      }
      await storeRows(this.provider, [note]);
    } catch (error) {
      for (const each of writes) each.failed();
      this.log.warn("cannot store Sparkplug births; the next start tries again", {
        error: errorText(error),
      });
    }
  }

  /** This does not write to storage; use `writesFor` for that. */
  remember(topic: string, packed: Uint8Array): void {
    const known = this.#births.get(readSparkplugTopic(topic).sender);
    if (known?.topic === topic && Buffer.compare(known.packed, packed) === 0) return;
    if (known !== undefined && known.topic !== topic) this.#dropped.add(known.topic);
    // The topic may be a slice of a larger text, which the copy does not keep in memory.
    this.#add({ topic: structuredClone(topic), packed, saved: false });
  }

  /** Also marks the sender as recently used. */
  of(sender: string): Declarations | undefined {
    const birth = this.#births.get(sender);
    if (birth === undefined) return undefined;
    this.#births.delete(sender);
    this.#births.set(sender, birth);
    const cached = this.#cache.get(sender);
    if (cached !== undefined) return cached;
    const metrics = this.notes.parse({ topic: BIRTH + birth.topic, payload: birth.packed });
    if (metrics === undefined) {
      this.#remove(sender);
      this.#dropped.add(birth.topic);
      return undefined;
    }
    const declarations = new Declarations(metrics);
    memory.grew(declarations.bytes);
    const most = memory.short ? MOST_CACHED_BYTES / 8 : MOST_CACHED_BYTES;
    for (const oldest of this.#cache.keys()) {
      if (this.#cachedBytes + declarations.bytes <= most) break;
      this.#uncache(oldest);
    }
    this.#cache.set(sender, declarations);
    this.#cachedBytes += declarations.bytes;
    return declarations;
  }

  /** Returns undefined if there is nothing new to save. */
  writesFor(topic: string): BirthWrites | undefined {
    return this.#writes(readSparkplugTopic(topic).sender);
  }

  #writes(sender: string): BirthWrites | undefined {
    const birth = this.#births.get(sender);
    if (birth === undefined || birth.saved) return undefined;
    birth.saved = true;
    const dropped = [...this.#dropped];
    this.#dropped.clear();
    return {
      rows: [...dropped.map((topic) => this.#row(topic)), this.#row(birth.topic, birth.packed)],
      failed: () => {
        birth.saved = false;
        for (const topic of dropped) {
          const current = this.#births.get(readSparkplugTopic(topic).sender);
          if (current?.topic !== topic) this.#dropped.add(topic);
        }
      },
    };
  }

  /**
   * Deletes the matching births from storage. The copies in memory are kept, so that the metric
   * names are still known if the device keeps publishing. In that case, its birth message is stored
   * again.
   */
  async erase(matches: (topic: string) => boolean): Promise<void> {
    const births = [...this.#births.values()].filter(({ topic }) => matches(topic));
    while (births.length > 0) {
      const some = births.splice(0, BIRTHS_AT_ONCE);
      for (const birth of some) birth.saved = false;
      await storeRows(this.provider, some.map(({ topic }) => this.#row(topic)));
    }
  }

  /** If `packed` is omitted, the write deletes the stored birth. */
  #row(topic: string, packed: Uint8Array = new Uint8Array(0)): MessageRecordRow {
    const message = { ...retainedText(BIRTH + topic, ""), payload: packed };
    return { kind: "retain", store: this.notes.values, message, offset: 0 };
  }

  #add(birth: Birth): void {
    const { sender } = readSparkplugTopic(birth.topic);
    this.#remove(sender);
    this.#dropped.delete(birth.topic);
    this.#bytes += sizeOf(birth);
    memory.grew(sizeOf(birth));
    for (const [silent, { topic }] of this.#births) {
      if (this.#bytes <= this.mostBytes) break;
      this.#remove(silent);
      this.#dropped.add(topic);
      this.log.warn("too many Sparkplug births; deleted the least recently used birth", {
        topic,
      });
    }
    this.#births.set(sender, birth);
  }

  #remove(sender: string): void {
    const birth = this.#births.get(sender);
    if (birth !== undefined) this.#bytes -= sizeOf(birth);
    this.#births.delete(sender);
    this.#uncache(sender);
  }

  #uncache(sender: string): void {
    this.#cachedBytes -= this.#cache.get(sender)?.bytes ?? 0;
    this.#cache.delete(sender);
  }
}

function sizeOf({ topic, packed }: Birth): number {
  return 2 * topic.length + packed.length + BYTES_OF_A_BIRTH;
}
