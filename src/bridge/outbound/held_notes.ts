/**
 * Reads the notes of the held topics of one bridge and log. The read position has passed the records
 * of such a topic, so a garbled note is rebuilt from the log: its name is the hash of the topic.
 */
import { createHash } from "node:crypto";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { Pace } from "../../platform/async/pace.ts";
import { HELD_TOPIC } from "../../storage/notes/bridge_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { type FoundNote, NoteStore } from "../../storage/notes/store.ts";
import type { StoredRecord } from "../../storage/record.ts";
import { otherEventOf } from "../../topics/presence_order.ts";
import type { Readable } from "./log_source.ts";
import type { OutboundRule } from "./rule.ts";

const PAGE_RECORDS = 1_024;
const PAGE_BYTES = 256 * 1024;

type HeldTopicNote = NoteOf<typeof HELD_TOPIC>;

/** A note's name leaves out the rule, so that a held topic survives an edit of its rule. */
export function heldPrefix(bridge: string, log: string): string {
  return `held/${encodeURIComponent(bridge)}/${encodeURIComponent(log)}/`;
}

export class HeldNotes {
  readonly store: NoteStore<HeldTopicNote>;
  readonly #prefix: string;

  constructor(private readonly rule: OutboundRule, private readonly log: Readable) {
    this.store = new NoteStore(log.provider, HELD_TOPIC);
    this.#prefix = heldPrefix(rule.deps.settings.name, log.channel.store.channel);
  }

  nameOf(topic: string): string {
    return this.#prefix + createHash("sha256").update(topic).digest("base64url").slice(0, 22);
  }

  /** @throws StorageFailure */
  async *all(): AsyncGenerator<HeldTopicNote> {
    const doubted = new Map<string, FoundNote<HeldTopicNote>>();
    for await (const found of this.store.scan(`${this.#prefix}+`)) {
      const note = found.note && this.#fitsLog(found.note) ? found.note : undefined;
      if (note && this.nameOf(note.topic) === found.topic) yield note;
      else doubted.set(found.topic, { ...found, note });
    }
    if (doubted.size > 0) yield* this.#rebuild(doubted);
  }

  /** A changed digit leaves a note well-formed, but may name offsets that it cannot have had. */
  #fitsLog({ offset, last, accepted }: HeldTopicNote): boolean {
    const { store } = this.log.channel;
    return [last, ...accepted].every((each) => each < store.next()) &&
      offset <= Math.max(last + 1, store.floor());
  }

  async *#rebuild(doubted: Map<string, FoundNote<HeldTopicNote>>): AsyncGenerator<HeldTopicNote> {
    const { rule, log: { channel: { store: { channel } } } } = this;
    for await (const { message: { topic } } of this.#records()) {
      const name = this.nameOf(topic);
      if (!doubted.delete(name)) continue;
      const note = await this.#noteOfAll(topic);
      const fields = { channel, topic, records: note.records };
      rule.deps.warn("a bridge has lost its place in a refused topic, and sends it again", fields);
      // The topic may belong to another rule of the bridge, which then needs no search.
      await rule.guarded(channel, () => this.store.write(name, note));
      yield note;
      if (doubted.size === 0) return;
    }
    for (const found of doubted.values()) {
      const { note } = found;
      await rule.guarded(channel, async () => {
        if (note !== undefined) await this.store.write(this.nameOf(note.topic), note);
        await this.store.remove([found]);
      });
      // If only the name is garbled, the note still says what is unsent.
      if (note !== undefined) yield note;
      else {
        // The number of the records was in the note. There was at least one.
        rule.deps.lostToDamage(rule.filter, 1);
        rule.deps.losses.add("damage", rule.filter);
      }
    }
  }

  /** Returns the note of a topic whose stored records are all unsent. */
  async #noteOfAll(topic: string): Promise<HeldTopicNote> {
    const note = { topic, offset: 0, last: 0, accepted: [], records: 0, publishedMs: 0 };
    const other = otherEventOf(topic);
    const topics = other && this.rule.carries(other) ? [topic, other] : [topic];
    for await (const { offset, message } of this.#records(topics)) {
      if (!topics.includes(message.topic)) continue;
      note.last = offset;
      if (note.records++ > 0) continue;
      note.offset = offset;
      note.publishedMs = toMilliseconds(message.timestamp);
    }
    return note;
  }

  /** Yields the records of `topics`, or all. */
  async *#records(topics?: readonly string[]): AsyncGenerator<StoredRecord> {
    const { store } = this.log.channel;
    const pace = new Pace(this.rule.deps.context.clock);
    for (let from = store.floor(), end = store.next(); from < end; await pace.yieldIfDue()) {
      const page =
        await (topics === undefined
          ? store.readFrom(from, PAGE_RECORDS, PAGE_BYTES)
          : store.readMatching(from, topics, PAGE_RECORDS, PAGE_BYTES));
      if (page.belowFloor) {
        from = page.floor;
      } else {
        yield* page.records;
        const next = "next" in page ? Number(page.next) : (page.records.at(-1)?.offset ?? end) + 1;
        from = Math.max(from + 1, next);
      }
    }
  }
}
