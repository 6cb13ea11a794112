/**
 * What a saguin peer has of one rule and `append` channel, as a pure state machine. `sent_stream.ts`
 * connects it to the log, the note and the link.
 *
 * ```text
 *  no position          the peer proves what it has, and the reader moves
 * ------------> unplaced ------------------------------------------------.
 *                  | no proof, or a seek                                 |
 *                  v          the peer is behind            a seek       v
 *               current ---------------------------> waiting ------> resending
 *                ^ | ^  <---------------------------    ^    <------     |
 *                | | |   retention has deleted all      |  behind again  |
 *                | | '----------------------------------|----------------'
 *  nothing lost  | v  back at a former peer             |      caught up
 *              returning -------------------------------'
 *                             that peer is behind
 * ```
 *
 * A move to a peer that does not know the stream begins a new one, in the state `current`.
 */
import { invariant } from "../../platform/invariant.ts";
import {
  inRanges,
  type OffsetRanges,
  sizeOf,
  subtract,
  unite,
} from "../../storage/logs/offset_ranges.ts";
import {
  impliedVersion,
  MOST_RANGES,
  shortHash,
  StepKind,
  type StreamClaim,
  type StreamStep,
  type StreamVerdict,
  type VersionAnchor,
  type VersionReport,
} from "../../broker/peers/progress_format.ts";
import { FIRST_OFFSET, type Offset } from "../../storage/record.ts";
import { firstProgress, type StreamStart } from "./first_progress.ts";
import { firstOf, inFullOf, lower, type PeerLoss } from "./peer_loss.ts";
import { isAt, isSalvaged, newStream, type PeerStream, remembered } from "./peer_stream.ts";
import { placementBy } from "./placement.ts";
import type { StreamNote } from "./stream_note.ts";

/** This is more than the commits that the peer can have made without the bridge hearing of them. */
const VERSION_GAP = 100_000;

/** A claim must fit into one packet. The peer notes further held topics when it refuses them again. */
const MOST_CLAIMED_TOPICS = 32;

/** The rule's reader and its log, as they are now. */
export interface ReaderView {
  /** The lowest unacknowledged offset, apart from those of held topics. */
  readonly position: Offset;
  /** The position as it is stored. */
  readonly stored: Offset;
  /** The offset after the last record that was queued for sending. */
  readonly queuedTo: Offset;
  /** The records beyond `position` that need no more sending. */
  readonly done?: OffsetRanges;
  readonly floor: Offset;
  readonly end: Offset;
  /** The first unsent record of each refused topic. */
  readonly held: readonly { readonly topic: string; readonly offset: Offset }[];
}

export interface StreamTerms {
  /** The `name` of the claims. */
  readonly name: string;
  /** With `history`, the rule refills only a peer that can keep the records from its consumers. */
  readonly resendsLost: boolean | "history";
  newId(): string;
  /** The key of a topic in `PeerLoss.held`. */
  heldKey(topic: string): string;
  /** The key of a topic in `PeerLoss.owed`. */
  owedKey(topic: string): string;
}

export type Mover = "rule" | "operator";

export type StreamState =
  /**
   * The position was lost or is new, so the peer may have records that lie ahead of it. `held` is as
   * the note had it.
   */
  | { readonly name: "unplaced"; readonly held: StreamNote["held"] }
  | { readonly name: "current" }
  /** The bridge asks a peer that it had left whether that peer still has the stream `former`. */
  | { readonly name: "returning"; readonly former: PeerStream }
  | { readonly name: "waiting"; readonly loss: PeerLoss }
  | { readonly name: "resending"; readonly loss: PeerLoss; readonly by: Mover };

/**
 * - `linked`: the peer takes labels now. `lost` is the first offset of a loss that it has shown.
 * - `again`: the stream has changed, so the peer must judge a new claim.
 * - `prove`: the caller must test the witnesses of the verdict, and call `placement`.
 */
export type Judgement =
  | { readonly next: "linked"; readonly lost?: Offset }
  | { readonly next: "again" | "prove" };

/**
 * ```text
 * none --seeking--> begun --note--> ready --moving--> moved --seekEnded--> none
 * ```
 *
 * A `placement` begins at `ready`. A seek that fails ends at any stage.
 */
type SeekStage = "none" | "begun" | "ready" | "moved";

const CURRENT = { name: "current" } as const;

export class SentProgress {
  state: StreamState = CURRENT;
  /** What cannot be sent again. It stays until `dismiss`. */
  notices: Pick<StreamNote, "deleted" | "unknownBelow" | "salvaged" | "skippedBelow">;
  #stream: PeerStream;
  /** The streams of the peers that the bridge has left, the last one first. */
  #former: readonly PeerStream[];
  /** The rule has read on from here without a seek. */
  #start: Offset;
  #replay: StreamNote["replay"];
  #soughtBelow: Offset | undefined;
  /** Set while the peer takes labels. `anchors` are by provider. */
  #link: { index: number; base: number; anchors: (VersionAnchor | undefined)[] } | undefined;
  /** True if the peer's last verdict has said that it knows the label of a refill. */
  #takesHistory = false;
  /** Only invariants read this and `#seekStage`. */
  #awaitsVerdict = false;
  #seekStage: SeekStage = "none";

  /** @param note as it is stored */
  constructor(
    private readonly reader: ReaderView,
    private readonly terms: StreamTerms,
    note: StreamNote | undefined,
    start: StreamStart,
  ) {
    const first = firstProgress(reader, note, start, terms.newId());
    this.#stream = first.stream;
    this.#start = first.start;
    this.#replay = first.replay;
    this.#soughtBelow = note?.soughtBelow;
    this.#former = note?.former ?? [];
    const { deleted = 0, unknownBelow, salvaged, skippedBelow } = note ?? {};
    this.notices = { deleted, unknownBelow, salvaged, skippedBelow };
    if (first.isUnplaced) this.state = { name: "unplaced", held: note?.held };
    else if (this.#stream.loss !== undefined) this.#takeLoss();
    // The rule reads the rest of the loss again, but not the earlier records of its held topics.
    if (start.takenFrom !== undefined && this.loss && note?.held) this.#doubtBelow(reader.end);
  }

  /** Moves a stored loss from the stream into the state. */
  #takeLoss(): void {
    const { resending: by, ...loss } = this.#stream.loss!;
    this.#stream = { ...this.#stream, loss: undefined };
    this.state = by === undefined ? { name: "waiting", loss } : { name: "resending", loss, by };
  }

  get loss(): PeerLoss | undefined {
    return "loss" in this.state ? this.state.loss : undefined;
  }

  /** Returns the stream, with what the reader has passed since the last call. */
  #current(): PeerStream {
    const stream = this.#stream;
    if (stream.peer === "" || this.state.name === "unplaced") return stream;
    const { position } = this.reader;
    stream.sent = unite(stream.sent, [[this.#start, position]]).slice(-MOST_RANGES);
    stream.top = Math.max(stream.top, position);
    if (position >= (this.#replay?.[1] ?? 0)) this.#replay = undefined;
    if (this.#replay === undefined) this.#soughtBelow = undefined;
    return stream;
  }

  note(): StreamNote {
    if (this.#seekStage === "begun") this.#seekStage = "ready";
    const { state, loss } = this;
    const stream = this.#current();
    const resending = state.name === "resending" ? state.by : undefined;
    return {
      ...stream,
      loss: loss ? { ...loss, resending } : stream.loss,
      ...this.notices,
      start: stream.peer === "" ? undefined : this.#start,
      unplacedAt: state.name === "unplaced" ? stream.top : undefined,
      held: state.name === "unplaced" ? state.held : this.#heldSummary,
      replay: this.#replay,
      soughtBelow: this.#soughtBelow,
      former: this.#former.length > 0 ? this.#former : undefined,
    };
  }

  get #heldSummary(): StreamNote["held"] {
    const held = this.#stream.peer === "" ? [] : this.reader.held;
    return held.length === 0 ? undefined : [held.length, this.#lowestUnsent];
  }

  // ------------------------------------------------------------------------------------- the peer

  claim(): StreamClaim {
    this.#awaitsVerdict = true;
    const { state, reader: { position, end } } = this;
    const stream = state.name === "returning" ? state.former : this.#current();
    const { id, sent, top, versions, highest, salvages } = stream;
    const loss = this.loss ?? stream.loss;
    const held = this.reader.held.slice(0, MOST_CLAIMED_TOPICS)
      .map(({ topic, offset }) => [this.terms.owedKey(topic), offset] as const);
    const owed = [...Object.entries(loss?.owed ?? {}), ...held];
    const settled = subtract(sent, loss?.ranges ?? []).slice(-MOST_RANGES);
    // A kill can leave the position behind `sent`, and what follows then is an ordinary resend.
    const replayBelow = this.#soughtBelow ?? position;
    return {
      id,
      name: this.terms.name,
      implies: true,
      resumes: state.name === "unplaced" || undefined,
      salvages,
      settled,
      replayBelow: replayBelow === (settled.at(-1)?.[1] ?? FIRST_OFFSET) ? undefined : replayBelow,
      owed: owed.length > 0 ? owed.slice(0, MOST_RANGES) : undefined,
      top,
      versions,
      // An implied version grows with the offset, also over records that are not sent.
      base: highest + VERSION_GAP + Math.max(0, end - position),
    };
  }

  /** @param index the place of the stream's claim in the query */
  judged(index: number, address: string, verdict: StreamVerdict): Judgement {
    invariant(this.#awaitsVerdict, "a verdict answers a claim of its own connection");
    this.#awaitsVerdict = false;
    this.#takesHistory = verdict.takesHistory === true;
    const peer = shortHash(address + verdict.sender);
    const { state } = this;
    const isBack = state.name === "returning";
    if (isBack ? !this.#goesOnWith(state.former, verdict) : this.#leavesFor(peer, verdict)) {
      return { next: "again" };
    }
    if (state.name === "unplaced") return { next: "prove" };
    if (this.#asksForRestoredNotes(verdict)) return { next: "again" };
    this.#meet(peer);
    this.#link = { index, base: verdict.base, anchors: [] };
    return { next: "linked", lost: this.#take(verdict, isBack) };
  }

  /** A broker without a note is another peer, unless the stream has been at its address. */
  #leavesFor(peer: string, { versions }: StreamVerdict): boolean {
    if (isAt(this.#stream, peer) || versions.some(([, version]) => version > 0)) return false;
    const former = this.#former.find((each) => isAt(each, peer));
    if (this.#stream.peer === "" && former === undefined) return false;
    this.leavePeer();
    if (former !== undefined) this.state = { name: "returning", former };
    return true;
  }

  /**
   * A peer that had started empty may since have been restored from a backup. It shows what that backup
   * lacks only if the claim has a higher version than its note.
   */
  #asksForRestoredNotes({ versions }: StreamVerdict): boolean {
    if (this.loss === undefined) return false;
    const stream = this.#stream;
    const found = new Map(versions);
    const isRestored = ([name, known]: StreamClaim["versions"][number]) => {
      const version = found.get(name) ?? 0;
      return known === 0 && version > 0 && version < stream.highest;
    };
    if (!stream.versions.some(isRestored)) return false;
    stream.versions = stream.versions.map((each) =>
      isRestored(each) ? [each[0], stream.highest] : each
    );
    return true;
  }

  /** A former stream goes on only if it has a loss, so that its ranges do not grow with each move. */
  #goesOnWith(former: PeerStream, { behind, salvages = [] }: StreamVerdict): boolean {
    this.#former = this.#former.filter(({ id }) => id !== former.id);
    this.state = CURRENT;
    if (isSalvaged(former, salvages)) this.notices.salvaged = true;
    if (behind.length === 0 && former.loss === undefined) return false;
    this.#stream = { ...former };
    this.#start = this.reader.position;
    if (former.loss !== undefined) this.#takeLoss();
    return true;
  }

  #meet(peer: string): void {
    const stream = this.#current();
    if (stream.peer === "") this.#start = this.reader.position;
    else if (stream.peer !== peer) {
      stream.aliases = remembered([stream.peer, ...stream.aliases ?? []]);
    }
    stream.peer = peer;
  }

  /** Returns the first offset of a new loss. */
  #take(verdict: StreamVerdict, isBack: boolean): Offset | undefined {
    const stream = this.#current();
    const { behind, salvages = [] } = verdict;
    if (isSalvaged(stream, salvages)) this.notices.salvaged = true;
    // The peer has been restored from a backup, which has no note of that salvage.
    else if (behind.length > 0 && salvages.every(({ id }) => id !== stream.salvages?.[0])) {
      this.notices.salvaged = undefined;
    }
    if (salvages.length > 0) {
      stream.salvages = remembered([...salvages.map(({ id }) => id), ...stream.salvages ?? []]);
    }
    stream.versions = verdict.versions;
    this.#noteLossBeforeTakeover(verdict);
    const needsSeek = isBack || this.loss?.needsSeek;
    const loss = behind.length > 0 ? this.#lossWith(behind) : undefined;
    if (loss === undefined) return undefined;
    this.state = { name: "waiting", loss: { ...loss, needsSeek } };
    if (behind.some(({ version }) => version === 0)) this.#noteEarlierLoss();
    return loss.ranges[0]?.[0] ?? this.refillFrom;
  }

  /** A peer that has lost the whole stream may also have lost what was sent before it began. */
  #noteEarlierLoss(): void {
    this.#doubtBelow(this.#stream.sent[0]?.[0] ?? this.reader.position);
  }

  /**
   * A note from before the rule took topics over covers records that it had only passed over, so the
   * peer may lack them. A peer without a note gets everything again, but a rule that is still reading
   * the inherited records skips the earlier ones of its held topics.
   */
  #noteLossBeforeTakeover({ behind, versions, base }: StreamVerdict): void {
    if (this.#stream.tookOver === undefined) return;
    const { end, trusted = versions.map(([name]) => [name, base + 1] as const) } =
      this.#stream.tookOver;
    this.#stream.tookOver = { end, trusted };
    const lowest = new Map(trusted);
    const older = behind.filter(({ provider, version }) => version < (lowest.get(provider) ?? 0));
    if (older.some(({ version }) => version > 0 || this.#replay)) this.#doubtBelow(end);
  }

  #doubtBelow(offset: Offset): void {
    if (offset <= this.reader.floor) return;
    this.notices.unknownBelow = Math.max(this.notices.unknownBelow ?? 0, offset);
  }

  /** Joins what the notes lack to the part of an earlier loss that is still missing. */
  #lossWith(behind: StreamVerdict["behind"]): PeerLoss | undefined {
    const { sent, top } = this.#stream;
    const { position } = this.reader;
    const owed = { ...this.loss?.owed };
    const held = { ...this.loss?.held };
    let ranges = this.#missing;
    for (const note of behind) {
      ranges = unite(ranges, subtract(unite(sent, [[position, top]]), note.has));
      for (const [key, [from]] of Object.entries(note.owed)) lower(owed, key, from);
    }
    if (ranges.length + Object.keys(owed).length === 0) return undefined;
    let inFull = this.loss && inFullOf(this.loss);
    if (this.state.name === "resending") {
      // What has been sent since the last move back is no longer new to the peer.
      for (const key in held) held[key] = Math.max(held[key], position);
      inFull = subtract(inFull!, [[0, position]]);
    }
    return { ranges, owed, until: top, held, end: this.loss?.end ?? 0, inFull };
  }

  /** Begins a new stream, because the records now go to a broker that does not know this one. */
  leavePeer(): void {
    const { loss } = this;
    const stream = this.#current();
    if (stream.peer !== "") {
      const waits = loss && { ...loss, ranges: this.#missing, held: {}, end: 0, needsSeek: true };
      const left = { ...stream, loss: waits };
      this.#former = remembered([left, ...this.#former]);
      this.#stream = newStream(this.terms.newId());
    }
    this.#replay = undefined;
    this.state = CURRENT;
    this.#link = undefined;
  }

  unlinked(): void {
    this.#awaitsVerdict = this.#takesHistory = false;
    this.#link = undefined;
    if (this.state.name === "returning") this.state = CURRENT;
  }

  reported([provider, writes, from]: VersionReport): void {
    const link = this.#link;
    if (link === undefined || this.#stream.versions[provider] === undefined) return;
    const version = link.base + writes;
    link.anchors[provider] = from === undefined ? undefined : { version, from };
    this.#raise(provider, version);
  }

  /** @param isNoted true if the peer has accepted the record, and the record had a label */
  finished(offset: Offset, isNoted: boolean): void {
    if (this.#link === undefined) return;
    this.#stream.top = Math.max(this.#stream.top, offset + 1);
    if (!isNoted) return;
    this.#link.anchors.forEach((anchor, at) => this.#raise(at, impliedVersion(anchor, offset)));
  }

  #raise(provider: number, version: number): void {
    const stream = this.#stream;
    const [name, known] = stream.versions[provider];
    if (version <= known) return;
    stream.versions = stream.versions.with(provider, [name, version]);
    stream.highest = Math.max(stream.highest, version);
  }

  // ---------------------------------------------------------------------------------- the records

  /** Returns false for a record that a refill passes over. */
  wants(topic: string, offset: Offset): boolean {
    const { loss, state } = this;
    if (loss === undefined || offset >= loss.end) return true;
    if (inRanges(loss.ranges, offset) || this.#wasHeld(loss, topic, offset)) return true;
    // An earlier seek has passed over this record, and only another one brings it back.
    if (!inRanges(this.#stream.sent, offset)) {
      return state.name === "resending" && state.by === "operator";
    }
    return offset >= this.#owedFrom(loss, topic) && offset < loss.until;
  }

  /** @param late true if more records of a refused topic follow this one */
  step(topic: string, offset: Offset, span: number, late: boolean): StreamStep | undefined {
    if (this.#link === undefined) return undefined;
    const { state } = this;
    const { index } = this.#link;
    const kind = this.#kindOf(topic, offset, late);
    if (state.name !== "waiting") return [index, offset, span, kind];
    // The peer must go on lacking the lost records, both by its ranges and by its owed topics.
    const spanAfterLoss = Math.max(1, Math.min(span, offset + 1 - state.loss.until));
    const isOwed = this.#owedFrom(state.loss, topic) < Infinity;
    return [index, offset, spanAfterLoss, isOwed ? StepKind.Ahead : kind];
  }

  #kindOf(topic: string, offset: Offset, late: boolean): number {
    const { loss } = this;
    if (loss === undefined || offset >= loss.end) return late ? StepKind.Late : StepKind.Next;
    return this.#wasHeld(loss, topic, offset) ? StepKind.Late : StepKind.Again;
  }

  /** Returns true if the record must reach only the peer's `append` channels and tables. */
  isHistory(topic: string, offset: Offset): boolean {
    const { loss } = this;
    return loss !== undefined && this.terms.resendsLost === "history" && offset < loss.end &&
      !inRanges(inFullOf(loss), offset) && !this.#wasHeld(loss, topic, offset);
  }

  #owedFrom({ owed }: PeerLoss, topic: string): Offset {
    // The topic is hashed only if any topic is owed.
    for (const _ in owed) return owed[this.terms.owedKey(topic)] ?? Infinity;
    return Infinity;
  }

  #wasHeld({ held }: PeerLoss, topic: string, offset: Offset): boolean {
    return offset >= (held[this.terms.heldKey(topic)] ?? Infinity);
  }

  // ---------------------------------------------------------------------------------------- moves

  /**
   * Ends the state `unplaced` if nothing is proved. Otherwise it returns where the reader must move,
   * and the function to call as it does.
   * @param isProved true if the log has the witnesses of the verdict
   */
  placement(
    address: string,
    verdict: StreamVerdict,
    isProved: boolean,
  ): { readonly offset: Offset; readonly moving: () => void } | undefined {
    const { reader, terms, state } = this;
    if (state.name !== "unplaced") return undefined;
    const held = reader.held.map(({ topic, offset }) => [terms.heldKey(topic), offset] as const);
    // If held topics were lost with the position, any record from the first of them on may be unsent.
    const heldFrom = state.held && state.held[0] > held.length ? state.held[1] : Infinity;
    const doubtFrom = Math.min(heldFrom, this.#replay?.[0] ?? Infinity);
    const own = {
      stream: this.#stream,
      start: this.#start,
      asNew: reader.position,
      held,
      doubtFrom,
    };
    const placed = placementBy(own, verdict, isProved);
    if (placed === undefined) {
      // The peer knows the rule, so it is not a new one.
      if (verdict.versions.some(([, version]) => version > 0)) this.noteLostPosition();
      return void (this.state = CURRENT);
    }
    const { stream, loss, isGone } = placed;
    const offset = Math.max(reader.floor, firstOf(loss, loss.end));
    this.#beginSeek("ready");
    const moving = () => {
      this.#beginMove(offset);
      this.#stream = { ...stream, peer: stream.peer || shortHash(address + verdict.sender) };
      this.#start = stream.top;
      this.notices.skippedBelow = undefined;
      if (isGone) this.#noteEarlierLoss();
      this.state = { name: "resending", loss, by: "rule" };
    };
    return { offset, moving };
  }

  /** Like a new reader, the rule may have begun at the end of its channel, and so behind unsent records. */
  noteLostPosition(): void {
    const { position, floor } = this.reader;
    if (position > floor) this.notices.skippedBelow ??= position;
  }

  /** The seek that a loss calls for, if the rule makes it by itself. */
  get dueSeek(): { readonly offset: Offset; readonly by: Mover } | undefined {
    if (this.state.name !== "waiting") return undefined;
    const offset = this.refillFrom;
    // An operator may have moved the rule back before it has heard of the loss.
    if (offset >= this.reader.position) return { offset, by: "operator" };
    const { resendsLost } = this.terms;
    const resends = resendsLost === "history" ? this.#takesHistory : resendsLost;
    return resends && !this.state.loss.needsSeek ? { offset, by: "rule" } : undefined;
  }

  /** The offset at which a refill must begin. */
  get refillFrom(): Offset {
    invariant(this.loss !== undefined, "only a loss is refilled");
    return Math.max(this.reader.floor, firstOf(this.loss!, this.#lowestUnsent));
  }

  /** @param isAsked true if an operator asks for the seek now */
  seeking(isAsked = false): void {
    this.#beginSeek("begun");
    if (this.isRefilled) this.state = CURRENT;
    this.#keepUnsent();
    if (isAsked && this.loss) this.loss.inFull = [[0, this.loss.end]];
  }

  /** The reader is about to move to `offset`. */
  moving(offset: Offset, by: Mover): void {
    this.#beginMove(offset);
    this.#keepUnsent();
    if (by === "operator") this.notices.salvaged = this.notices.skippedBelow = undefined;
    if (this.state.name === "unplaced") this.#stream = { ...this.#stream, loss: undefined };
    const { loss } = this;
    this.#start = by === "rule" ? this.#stream.top : offset;
    if (loss !== undefined) return void (this.state = { name: "resending", loss, by });
    if (this.state.name === "unplaced") this.state = CURRENT;
    const end = Math.max(this.#stream.top, this.reader.queuedTo);
    this.#replay = this.#stream.peer !== "" && offset < end ? [offset, end] : undefined;
    this.#soughtBelow = this.#replay?.[1];
  }

  /** The seek or placement has succeeded or failed. */
  seekEnded(): void {
    this.#seekStage = "none";
  }

  #beginSeek(stage: SeekStage): void {
    invariant(this.#seekStage === "none", "a rule makes one seek at a time");
    this.#seekStage = stage;
  }

  #beginMove(offset: Offset): void {
    invariant(this.#seekStage === "ready", "a rule moves once, after its seek is in the note");
    invariant(this.reader.stored === offset, "a rule moves after its new position is stored");
    this.#seekStage = "moved";
  }

  /** A seek forgets the held topics and the records in flight, so they join the loss, if there is one. */
  #keepUnsent(): void {
    const stream = this.#current();
    const { loss, reader: { held, position, queuedTo, done = [] } } = this;
    if (loss === undefined) return;
    for (const { topic, offset } of held) lower(loss.held, this.terms.heldKey(topic), offset);
    stream.top = Math.max(stream.top, queuedTo);
    const open = [[Math.max(position, loss.end), stream.top]] as const;
    stream.sent = unite(stream.sent, open);
    loss.ranges = unite(loss.ranges, open);
    loss.inFull = unite(inFullOf(loss), subtract(open, done));
    loss.end = stream.top;
  }

  /** Ends a loss that is over, and returns how many of its records retention has newly deleted. */
  tick(): number {
    invariant(this.#seekStage === "none", "a loss is not reviewed during a seek");
    const { loss, state, reader: { floor, stored } } = this;
    if (loss === undefined) return 0;
    const deleted = sizeOf(subtract(this.#missing, [[floor, Infinity]]));
    if (deleted > 0) loss.ranges = subtract(loss.ranges, [[0, floor]]);
    this.notices.deleted += deleted;
    const isOver = state.name === "resending"
      ? Math.min(stored, this.#lowestUnsent) >= loss.end
      : floor >= Math.max(loss.until, loss.end);
    if (isOver) this.state = CURRENT;
    return deleted;
  }

  dismiss(): void {
    this.notices = { deleted: 0 };
  }

  get isRefilled(): boolean {
    return this.state.name === "resending" && this.reader.position >= this.state.loss.end;
  }

  /** The lost offsets that may not have been sent again. */
  get #missing(): OffsetRanges {
    const ranges = this.loss?.ranges ?? [];
    return this.state.name === "resending" ? subtract(ranges, [[0, this.#lowestUnsent]]) : ranges;
  }

  get #lowestUnsent(): Offset {
    const { position, held } = this.reader;
    return held.reduce((lowest, { offset }) => Math.min(lowest, offset), position);
  }
}
