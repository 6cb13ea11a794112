/**
 * Remembers what a saguin peer has acknowledged of one rule and `append` channel, and what it has lost.
 *
 * ```text
 * no loss --the peer is behind--> waiting --`resend_lost` or a seek--> resending --caught up--> no loss
 * ```
 */
import { inRanges, type OffsetRanges, subtract, unite } from "../../broker/peers/offset_ranges.ts";
import {
  MOST_RANGES,
  shortHash,
  StepKind,
  type StreamClaim,
  type StreamStep,
  type StreamVerdict,
} from "../../broker/peers/progress_format.ts";
import { Serial } from "../../platform/async/serial.ts";
import { errorText } from "../../platform/log/log.ts";
import { critical, type Problem, warning } from "../../platform/problem.ts";
import { some } from "../../platform/text/some.ts";
import { SENT_STREAM } from "../../storage/notes/bridge_kinds.ts";
import type { Offset } from "../../storage/record.ts";
import { orderKeyOf } from "../../topics/presence_order.ts";
import { Note } from "../notes.ts";
import type { LogSource, Readable } from "./log_source.ts";
import type { OutboundRule } from "./rule.ts";

/** This is more than the versions that the peer can have stored without the bridge hearing of them. */
const VERSION_GAP = 100_000;
/** How long records that cannot be resent stay a problem. */
const SHOWN_MS = 15 * 60_000;

interface PeerLoss {
  ranges: OffsetRanges;
  /** The peer also lacks the records of these remote topics, from these offsets up to `until`. */
  readonly owed: Record<string, Offset>;
  readonly until: Offset;
  /** Where the topics began that were held when the rule moved back. The peer has never had those. */
  readonly held: Record<string, Offset>;
  /** How far the rule had come when it moved back. */
  end: Offset;
  resending?: "rule" | "operator";
}

interface StreamNote extends Pick<StreamClaim, "id"> {
  /** The address of the last connection, and who the bridge was there. */
  peer: string;
  sent: OffsetRanges;
  top: Offset;
  versions: StreamClaim["versions"];
  highest: number;
  loss?: PeerLoss;
  /** How many lost offsets retention has deleted here. */
  deleted: number;
  /** Set if a loss may reach back beyond the start of the stream, which is this offset. */
  unknownBelow?: Offset;
}

export class SentStream {
  /** Set while the peer takes labels. */
  link: { readonly index: number; readonly base: number } | undefined;
  #state = newStream();
  readonly #note: Note<StreamNote>;
  readonly #moves = new Serial();
  #saved = "";
  #failing = false;
  /** The rule has read on from here without a seek. */
  #start: Offset;
  #shownSince: number;
  /** Set for a while if the note was garbled. It may have named lost records below this offset. */
  #forgottenBelow: Offset | undefined;

  constructor(
    private readonly rule: OutboundRule,
    private readonly log: Readable,
    private readonly reader: LogSource,
  ) {
    const { channel } = log.channel.store;
    this.#note = new Note<StreamNote>(log.provider, SENT_STREAM, rule.reader, channel, "sent");
    this.#start = reader.position;
    this.#shownSince = rule.deps.context.clock.monotonic();
  }

  /** @throws StorageFailure */
  async load(): Promise<void> {
    this.#state = await this.#note.read() ?? this.#state;
    this.#saved = JSON.stringify(this.#state);
    if (this.#note.garbled && !this.log.perishable) this.#forgottenBelow = this.reader.position;
  }

  /** Shares its commit with a position that is saved in the same turn. `tick` repeats a failure. */
  async save(): Promise<void> {
    const text = JSON.stringify(this.#current());
    if (text === this.#saved) return;
    this.#saved = text;
    try {
      await this.#note.rewrite(this.#state);
      this.#failing = false;
    } catch (cause) {
      const fields = { error: errorText(cause) };
      if (!this.#failing) {
        this.rule.deps.warn("a bridge cannot store what it knows of its peer", fields);
      }
      this.#saved = "";
      this.#failing = true;
    }
  }

  #current(): StreamNote {
    const [state, { position }] = [this.#state, this.reader];
    if (state.peer === "") return state;
    state.sent = unite(state.sent, [[this.#start, position]]).slice(-MOST_RANGES);
    state.top = Math.max(state.top, position);
    return state;
  }

  claim(): StreamClaim {
    const { id, sent, top, versions, highest, loss } = this.#current();
    const settled = subtract(sent, loss?.ranges ?? []).slice(-MOST_RANGES);
    return { id, settled, top, versions, base: highest + VERSION_GAP };
  }

  /** Begins a new stream, because the records now go to a broker that does not know this one. */
  forget(): void {
    if (this.#state.peer !== "") this.#state = newStream();
  }

  /** An empty broker at another address is another peer, and has lost nothing. */
  isStranger(address: string, { sender, versions }: StreamVerdict): boolean {
    const { peer } = this.#state;
    return peer !== "" && peer !== shortHash(address + sender) &&
      versions.every(([, version]) => version === 0);
  }

  async judged(index: number, address: string, verdict: StreamVerdict): Promise<void> {
    const state = this.#current();
    if (state.peer === "") this.#start = this.reader.position;
    state.peer = shortHash(address + verdict.sender);
    state.versions = verdict.versions;
    this.link = { index, base: verdict.base };
    if (verdict.behind.length > 0) this.#addLoss(verdict);
    await this.save();
    await this.#resend();
  }

  #addLoss({ behind }: StreamVerdict): void {
    const { sent, top, loss } = this.#state;
    const { position } = this.reader;
    const { owed = {}, held = {}, end = 0 } = loss ?? {};
    let ranges = this.#missing;
    for (const note of behind) {
      ranges = unite(ranges, subtract(unite(sent, [[position, top]]), note.has));
      for (const [topic, [from]] of Object.entries(note.owed)) lower(owed, topic, from);
    }
    if (ranges.length + Object.keys(owed).length === 0) return;
    // What has been sent since the last move back is no longer new to the peer.
    for (const topic in loss?.resending ? held : {}) held[topic] = Math.max(held[topic], position);
    this.#state.loss = { ranges, owed, until: top, held, end };
    this.rule.deps.warn("the peer of a bridge has lost acknowledged records", {
      ...this.#names,
      from: ranges[0]?.[0] ?? this.#from,
    });
    const first = sent[0]?.[0] ?? position;
    if (first > this.log.channel.store.floor() && behind.some(({ version }) => version === 0)) {
      this.#state.unknownBelow = first;
      this.#shownSince = this.rule.deps.context.clock.monotonic();
    }
    this.#dropDeleted();
  }

  reported(provider: number, writes: number): void {
    const state = this.#state;
    if (this.link === undefined || !state.versions[provider] || !(writes > 0)) return;
    const version = this.link.base + writes;
    state.versions = state.versions.with(provider, [state.versions[provider][0], version]);
    state.highest = Math.max(state.highest, version);
  }

  acknowledged(offset: Offset): void {
    if (this.link !== undefined) this.#state.top = Math.max(this.#state.top, offset + 1);
  }

  /** Returns false for a record that a refill passes over. */
  wants(topic: string, offset: Offset): boolean {
    const { loss, sent } = this.#state;
    if (loss === undefined || offset >= loss.end) return true;
    if (inRanges(loss.ranges, offset) || wasHeld(loss, topic, offset)) return true;
    if (!inRanges(sent, offset)) return loss.resending === "operator";
    const owedFrom = loss.owed[shortHash(this.rule.remoteTopic(topic) ?? "")] ?? Infinity;
    return offset >= owedFrom && offset < loss.until;
  }

  step(topic: string, offset: Offset, span: number, late: boolean): StreamStep | undefined {
    const { loss } = this.#state;
    let kind: number = late ? StepKind.Late : StepKind.Next;
    if (loss !== undefined && offset < loss.end) {
      kind = wasHeld(loss, topic, offset) ? StepKind.Late : StepKind.Again;
    } else if (loss !== undefined && !loss.resending && !late) {
      kind = StepKind.Ahead;
      span = Math.max(1, Math.min(span, offset + 1 - loss.until));
    }
    return this.link && [this.link.index, offset, span, kind];
  }

  /** @throws StorageFailure */
  seek(offset: Offset, by: "rule" | "operator"): Promise<void> {
    return this.#moves.run(async () => {
      if (this.#isRefilled) this.#state.loss = undefined;
      if (this.#keepUnsent()) await this.#note.rewrite(this.#state);
      await this.reader.seek(offset, () => {
        const loss = this.#keepUnsent();
        this.#start = by === "rule" ? this.#state.top : offset;
        if (loss !== undefined) loss.resending = by;
      });
      await this.save();
    });
  }

  /** A seek forgets the held topics and the records in flight, so they join the loss, if there is one. */
  #keepUnsent(): PeerLoss | undefined {
    const state = this.#current();
    const [{ loss }, { held, position, queuedTo }] = [state, this.reader];
    if (loss === undefined) return undefined;
    for (const { topic, offset } of held.all) lower(loss.held, heldKey(topic), offset);
    state.top = Math.max(state.top, queuedTo);
    const open = [[Math.max(position, loss.end), state.top]] as const;
    state.sent = unite(state.sent, open);
    loss.ranges = unite(loss.ranges, open);
    loss.end = state.top;
    return loss;
  }

  async #resend(): Promise<void> {
    const { loss } = this.#state;
    if (!loss || loss.resending || this.rule.deps.stopped || !this.#moves.idle) return;
    // An operator may have moved the rule back before it has heard of the loss.
    const by = this.#from < this.reader.position ? "rule" : "operator";
    if (by === "rule" && !this.rule.settings.resendLost) return;
    await this.rule.guarded(this.#names.channel, () => this.seek(this.#from, by));
  }

  tick(): void {
    const state = this.#state;
    const { loss } = state;
    if (loss !== undefined && this.#moves.idle) {
      this.#dropDeleted();
      const isOver = loss.resending
        ? Math.min(this.reader.stored, this.#lowestUnsent) >= loss.end
        : this.log.channel.store.floor() >= Math.max(loss.until, loss.end);
      if (isOver) state.loss = undefined;
      void this.#resend();
    }
    const shownMs = this.rule.deps.context.clock.monotonic() - this.#shownSince;
    if (shownMs > SHOWN_MS) {
      state.deleted = 0;
      state.unknownBelow = this.#forgottenBelow = undefined;
    }
    // Otherwise the next write of the position takes the note along.
    if (this.reader.position === this.reader.stored) void this.save();
  }

  #dropDeleted(): void {
    const [state, floor] = [this.#state, this.log.channel.store.floor()];
    const records = sizeOf(subtract(this.#missing, [[floor, Infinity]]));
    if (records === 0) return;
    if (state.deleted === 0) {
      const fields = { ...this.#names, records };
      this.rule.deps.warn(
        "retention has deleted records that the peer of a bridge has lost",
        fields,
      );
    }
    state.loss!.ranges = subtract(state.loss!.ranges, [[0, floor]]);
    state.deleted += records;
    this.#shownSince = this.rule.deps.context.clock.monotonic();
  }

  get #names() {
    return { filter: this.rule.filter, channel: this.log.channel.store.channel };
  }

  get #isRefilled(): boolean {
    const { loss } = this.#state;
    return loss?.resending !== undefined && this.reader.position >= loss.end;
  }

  /** The lost offsets that have not been sent again. */
  get #missing(): OffsetRanges {
    const { ranges = [], resending } = this.#state.loss ?? {};
    return resending ? subtract(ranges, [[0, this.reader.position]]) : ranges;
  }

  get #lowestUnsent(): Offset {
    return Math.min(this.reader.position, ...this.reader.held.all.map(({ offset }) => offset));
  }

  /** The offset at which a refill must begin. */
  get #from(): Offset {
    const { ranges, owed, held } = this.#state.loss!;
    const starts = [ranges[0]?.[0] ?? Infinity, ...Object.values(owed), ...Object.values(held)];
    return Math.max(this.log.channel.store.floor(), Math.min(this.#lowestUnsent, ...starts));
  }

  *problems(): Iterable<Problem> {
    const { loss, deleted, unknownBelow } = this.#state;
    const bridge = this.rule.deps.settings.name;
    const lost = (what: string, next: string) =>
      `The peer of bridge ${bridge} has lost ${what} of ${this.#names.channel}. ${next}`;
    if (loss !== undefined && !loss.resending) {
      const seek = JSON.stringify({ bridge, ...this.#names, to: String(this.#from) });
      const remedy = `Set resend_lost on the rule, or run the action seek-bridge with ${seek}`;
      yield critical("bridge", bridge, lost("acknowledged records", remedy));
    } else if (loss !== undefined && !this.#isRefilled) {
      yield warning("bridge", bridge, lost("acknowledged records", "They are being sent again"));
    }
    if (unknownBelow !== undefined) {
      const remedy =
        `It may also lack some below offset ${unknownBelow}, which only seek-bridge sends`;
      yield critical("bridge", bridge, lost("records", remedy));
    }
    if (this.#forgottenBelow !== undefined) {
      const text = `Bridge ${bridge} has lost its note of what the peer has of ` +
        `${this.#names.channel}. If the peer has lost records below offset ` +
        `${this.#forgottenBelow}, only seek-bridge sends them`;
      yield { ...warning("bridge", bridge, text), alert: {} };
    }
    if (deleted === 0) return;
    const why = "They cannot be sent again, because retention has deleted them here";
    yield critical("bridge", bridge, lost(`up to ${some(deleted, "record")}`, why));
  }
}

function newStream(): StreamNote {
  const id = shortHash(crypto.randomUUID());
  return { id, peer: "", sent: [], top: 0, versions: [], highest: 0, deleted: 0 };
}

function heldKey(topic: string): string {
  return shortHash(orderKeyOf(topic));
}

function wasHeld({ held }: PeerLoss, topic: string, offset: Offset): boolean {
  return offset >= (held[heldKey(topic)] ?? Infinity);
}

function lower(offsets: Record<string, Offset>, key: string, offset: Offset): void {
  offsets[key] = Math.min(offsets[key] ?? Infinity, offset);
}

function sizeOf(ranges: OffsetRanges): number {
  return ranges.reduce((sum, [from, to]) => sum + to - from, 0);
}
