/** Connects the `SentProgress` of one rule and `append` channel to its log, its note and its peer. */
import {
  recordPrint,
  shortHash,
  type StreamStep,
  type StreamVerdict,
} from "../../broker/peers/progress_format.ts";
import { firstReceivedMs } from "../../broker/first_receipt.ts";
import { Serial } from "../../platform/async/serial.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Problem } from "../../platform/problem.ts";
import { SENT_STREAM } from "../../storage/notes/bridge_kinds.ts";
import type { Offset } from "../../storage/record.ts";
import { orderKeyOf } from "../../topics/presence_order.ts";
import { Note } from "../notes.ts";
import type { Parcel } from "./lane.ts";
import type { LogSource, Readable } from "./log_source.ts";
import type { OutboundRule } from "./rule.ts";
import { type Mover, type ReaderView, SentProgress } from "./sent_progress.ts";
import type { StreamNote } from "./stream_note.ts";
import { streamProblems } from "./stream_problems.ts";

/** How long records that cannot be resent stay a problem. */
const SHOWN_MS = 15 * 60_000;

export class SentStream {
  /** It is set by `load`. */
  progress!: SentProgress;
  readonly #note: Note<StreamNote>;
  readonly #moves = new Serial();
  /** The JSON of the last note that was written. Undefined if that write has failed. */
  #stored: string | undefined;
  #failing = false;
  #shownSince: number;
  /** Set for a while if the note was garbled. It may have named lost records below this offset. */
  #forgottenBelow: Offset | undefined;

  constructor(
    private readonly rule: OutboundRule,
    private readonly log: Readable,
    private readonly reader: LogSource,
  ) {
    this.#note = new Note(
      log.provider,
      SENT_STREAM,
      rule.reader,
      log.channel.store.channel,
      "sent",
    );
    this.#shownSince = rule.deps.context.clock.monotonic();
  }

  /**
   * @param position as it is stored
   * @throws StorageFailure
   */
  async load(position: Offset | undefined): Promise<void> {
    const { rule, log } = this;
    const note = await this.#note.read();
    const text = note && JSON.stringify(note);
    const terms = {
      name: shortHash(
        JSON.stringify([rule.reader, log.channel.store.channel, ...rule.filtersAhead]),
      ),
      resendsLost: rule.settings.resendLost ?? "history" as const,
      newId: () => shortHash(crypto.randomUUID()),
      heldKey: (topic: string) => shortHash(orderKeyOf(topic)),
      owedKey: (topic: string) => shortHash(rule.remoteTopic(topic) ?? ""),
    };
    // Neither a buffer nor a webhook has a peer that could tell it where it was.
    const hasPosition = position !== undefined || log.perishable || !!rule.deps.settings.webhook;
    const start = { hasPosition, takenFrom: log.takenFrom };
    this.progress = new SentProgress(this.#view(), terms, note, start);
    // A new stream needs no note until it has something to say.
    this.#stored = text ?? JSON.stringify({ ...this.progress.note(), unplacedAt: undefined });
    if (position === undefined && log.isOfKnownRule) this.progress.noteLostPosition();
    if (this.#note.garbled && !log.perishable) this.#forgottenBelow = this.reader.position;
    // The reader is about to store its position, which then no longer shows that it was lost.
    await this.save();
  }

  #view(): ReaderView {
    const { reader, log: { channel } } = this;
    return {
      get position() {
        return reader.position;
      },
      get stored() {
        return reader.stored;
      },
      get queuedTo() {
        return reader.queuedTo;
      },
      get done() {
        return reader.doneAhead;
      },
      get floor() {
        return channel.store.floor();
      },
      get end() {
        return channel.store.next();
      },
      get held() {
        return reader.held.all;
      },
    };
  }

  /** Shares its commit with a position that is saved in the same turn. `tick` repeats a failure. */
  async save(): Promise<void> {
    try {
      await this.#write();
      this.#failing = false;
    } catch (cause) {
      const fields = { error: errorText(cause) };
      if (!this.#failing) {
        this.rule.deps.warn("a bridge cannot store what it knows of its peer", fields);
      }
      this.#failing = true;
    }
  }

  /** @throws StorageFailure */
  async #write(): Promise<void> {
    const note = this.progress.note();
    const text = JSON.stringify(note);
    if (text === this.#stored) return;
    this.#stored = text;
    try {
      await this.#note.rewrite(note);
    } catch (error) {
      this.#stored = undefined;
      throw error;
    }
  }

  /**
   * Returns false if the peer must judge a new claim.
   * @param isCurrent returns false once the connection has ended
   * @throws StorageFailure
   */
  async judged(
    index: number,
    address: string,
    verdict: StreamVerdict,
    isCurrent: () => boolean,
  ): Promise<boolean> {
    const { progress } = this;
    const notices = JSON.stringify(progress.notices);
    const judgement = progress.judged(index, address, verdict);
    if (JSON.stringify(progress.notices) !== notices) this.#show();
    if (judgement.next === "prove") await this.#place(address, verdict, isCurrent);
    if (judgement.next !== "linked") return false;
    if (judgement.lost !== undefined) {
      const fields = { ...this.#names, from: judgement.lost };
      this.rule.deps.warn("the peer of a bridge has lost acknowledged records", fields);
      this.#review();
    }
    await this.save();
    // A tick may have begun the seek meanwhile. Until its end the bridge would seem to be up to date.
    await this.#moves.ended();
    await this.#resend();
    return true;
  }

  #place(address: string, verdict: StreamVerdict, isCurrent: () => boolean): Promise<void> {
    return this.#runSeek(async () => {
      const isProved = await this.#hasWitnesses(verdict);
      if (!isCurrent()) return;
      const placement = this.progress.placement(address, verdict, isProved);
      if (placement === undefined) return;
      await this.reader.seek(placement.offset, placement.moving);
      await this.save();
      this.#forgottenBelow = undefined;
      const fields = { ...this.#names, from: placement.offset };
      this.rule.deps.warn("a bridge has lost its position, and goes on where its peer is", fields);
    });
  }

  /** Returns true if the log has the witnesses of the peer's notes. */
  async #hasWitnesses({ found }: StreamVerdict): Promise<boolean> {
    const { store } = this.log.channel;
    let hasAny = false;
    for (const { version, witness } of found?.notes ?? []) {
      if (version === 0 && witness === undefined) continue;
      if (witness === undefined || witness[0] >= store.next()) return false;
      const [offset, print] = witness;
      const page = await store.readFrom(offset, 1, 1);
      // Retention has deleted all that this note could prove.
      if (page.belowFloor) continue;
      hasAny = true;
      const message = page.records.find((record) => record.offset === offset)?.message;
      if (!message || recordPrint(message.messageId, firstReceivedMs(message)) !== print) {
        return false;
      }
    }
    return hasAny;
  }

  wants(topic: string, offset: Offset): boolean {
    return this.progress.wants(topic, offset);
  }

  step(topic: string, offset: Offset, span: number, late: boolean): StreamStep | undefined {
    return this.progress.step(topic, offset, span, late);
  }

  /** @param parcel undefined if the record was not sent */
  finished(offset: Offset, parcel: Parcel | undefined): void {
    this.progress.finished(offset, parcel?.accepted === true && parcel.hasStep === true);
  }

  /**
   * @param isAsked false if the stream moves by itself
   * @throws StorageFailure
   */
  seek(offset: Offset, by: Mover, isAsked = true): Promise<void> {
    return this.#runSeek(async () => {
      this.progress.seeking(isAsked);
      // The seek forgets what is held or in flight, and only a stored loss still names that.
      await (this.progress.loss === undefined ? this.save() : this.#write());
      await this.reader.seek(offset, () => this.progress.moving(offset, by));
      await this.save();
    });
  }

  #runSeek(seek: () => Promise<void>): Promise<void> {
    return this.#moves.run(() => seek().finally(() => this.progress.seekEnded()));
  }

  async #resend(): Promise<void> {
    const due = this.progress.dueSeek;
    if (due === undefined || this.rule.deps.stopped || !this.#moves.idle) return;
    await this.rule.guarded(this.#names.channel, () => this.seek(due.offset, due.by, false));
  }

  tick(): void {
    this.#review();
    void this.#resend();
    if (this.progress.state.name === "unplaced") this.#show();
    if (this.rule.deps.context.clock.monotonic() - this.#shownSince > SHOWN_MS) {
      this.progress.dismiss();
      this.#forgottenBelow = undefined;
    }
    // Otherwise the next write of the position takes the note along.
    if (this.reader.position === this.reader.stored) void this.save();
  }

  #review(): void {
    if (!this.#moves.idle) return;
    const records = this.progress.tick();
    if (records === 0) return;
    this.#show();
    if (this.progress.notices.deleted > records) return;
    const fields = { ...this.#names, records };
    this.rule.deps.warn("retention has deleted records that the peer of a bridge has lost", fields);
  }

  #show(): void {
    this.#shownSince = this.rule.deps.context.clock.monotonic();
  }

  get #names() {
    return { filter: this.rule.filter, channel: this.log.channel.store.channel };
  }

  problems(): Iterable<Problem> {
    const names = { bridge: this.rule.deps.settings.name, ...this.#names };
    return streamProblems(
      names,
      this.progress,
      this.#forgottenBelow,
      this.rule.settings.resendLost,
    );
  }
}
