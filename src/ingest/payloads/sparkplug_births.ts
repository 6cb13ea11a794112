/**
 * Keeps the newest birth message of each Sparkplug node and device, because their data messages
 * omit names and types. A device behind a bridge does not repeat its birth when this broker starts.
 *
 * Each birth is stored apart from the table rows, so retention does not delete it. Each birth is
 * also in memory in compressed form, because a publish cannot wait for a read.
 */
import { Buffer } from "node:buffer";
import { errorText, type Log } from "../../platform/log.ts";
import { memory } from "../../platform/memory/account.ts";
import type { LatestStore, Provider } from "../../storage/contract.ts";
import type { IngestStore } from "../../storage/ingest.ts";
import { type MessageRecordRow, noteRow, retainedText, storeRows } from "../../storage/notes.ts";
import { Declarations, packDeclarations } from "./sparkplug_declarations.ts";
import { readSparkplugTopic } from "./sparkplug_topic.ts";

/** The name of the internal store. Its topics are `birth/<topic>` and `recalled/<table>`. */
const BIRTHS = "$saguin/births";
const BIRTH = "birth/";

/** The limit of all compressed births. Above the limit, the least recently used birth is deleted. */
const MOST_BYTES = 64 * 1024 * 1024;

/** The estimated memory of one birth, without its topic and its compressed metrics. */
const BYTES_OF_A_BIRTH = 400;

/** The limit of the cache of uncompressed births. */
const MOST_CACHED_BYTES = 16 * 1024 * 1024;

const BIRTHS_AT_ONCE = 250;

interface Birth {
  readonly topic: string;
  readonly packed: Uint8Array;
  /** True if the birth is in the database, or if a write of the birth has begun. */
  saved: boolean;
}

/** The writes that store a birth. They join the transaction of a publish. */
export interface BirthWrites {
  readonly rows: readonly MessageRecordRow[];
  /** Call this function if the transaction fails. The sender's next message then tries again. */
  failed(): void;
}

export class Births {
  /** The births by sender. The sender that has been silent for the longest time comes first. */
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
    private readonly store: LatestStore,
    private readonly log: Log,
    private readonly mostBytes: number,
  ) {}

  /** Loads the stored births. */
  static async open(provider: Provider, log: Log, mostBytes = MOST_BYTES): Promise<Births> {
    await provider.addStores([{ channel: BIRTHS, kind: "latest" }]);
    const births = new Births(provider, provider.latest(BIRTHS), log, mostBytes);
    const stored: [offset: number, birth: Birth][] = [];
    const scan = births.store.scan(`${BIRTH}#`, 0, false);
    for (let page; (page = await scan.next(BIRTHS_AT_ONCE)).length > 0;) {
      for (const { offset, message: { topic, payload } } of page) {
        const packed = new Uint8Array(payload);
        stored.push([offset, { topic: topic.slice(BIRTH.length), packed, saved: true }]);
      }
    }
    for (const [, birth] of stored.sort(([a], [b]) => a - b)) births.#add(birth);
    return births;
  }

  /**
   * Copies the births from the rows of a table, because earlier releases stored births only as rows.
   * Each table is read only once.
   */
  async recall(tables: IngestStore, table: number): Promise<void> {
    const { name } = tables.tables[table];
    const note = `recalled/${name}`;
    if (await this.store.get(note) !== undefined) return;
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
    await this.#save(senders, noteRow(this.store, note, true));
  }

  /** Stores births and then a note. A failure must not stop the start, as the disk may be full. */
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

  /** Replaces the birth of a sender in memory. `writesFor` then returns the rows that store it. */
  remember(topic: string, packed: Uint8Array): void {
    const known = this.#births.get(readSparkplugTopic(topic).sender);
    if (known?.topic === topic && Buffer.compare(known.packed, packed) === 0) return;
    if (known !== undefined && known.topic !== topic) this.#dropped.add(known.topic);
    // The topic may be a slice of a larger text, which the copy does not keep in memory.
    this.#add({ topic: structuredClone(topic), packed, saved: false });
  }

  /** Returns the metrics of a sender's birth, and notes that the sender is active. */
  of(sender: string): Declarations | undefined {
    const birth = this.#births.get(sender);
    if (birth === undefined) return undefined;
    this.#births.delete(sender);
    this.#births.set(sender, birth);
    const cached = this.#cache.get(sender);
    if (cached !== undefined) return cached;
    const declarations = Declarations.unpack(birth.packed);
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

  /** Returns the writes that store the birth of a topic's sender, or undefined if it is stored. */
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
   * Deletes the stored births whose topics match, when an operator deletes a device. The births stay
   * in memory, so a device that goes on sending keeps its names and is stored again.
   */
  async erase(matches: (topic: string) => boolean): Promise<void> {
    const births = [...this.#births.values()].filter(({ topic }) => matches(topic));
    while (births.length > 0) {
      const some = births.splice(0, BIRTHS_AT_ONCE);
      for (const birth of some) birth.saved = false;
      await storeRows(this.provider, some.map(({ topic }) => this.#row(topic)));
    }
  }

  /** Returns the write that stores a birth. Without `packed`, the write deletes the birth. */
  #row(topic: string, packed: Uint8Array = new Uint8Array(0)): MessageRecordRow {
    const message = { ...retainedText(BIRTH + topic, ""), payload: packed };
    return { kind: "retain", store: this.store, message, offset: 0 };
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
