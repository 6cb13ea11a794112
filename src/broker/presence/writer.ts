import { errorText } from "../../platform/log/log.ts";
import { retryLater } from "../../platform/async/retry.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { type Provider, StorageFailure } from "../../storage/contract.ts";
import type { CLIENT_PRESENCE } from "../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import type { NoteStore } from "../../storage/notes/store.ts";
import { NO_PROPERTIES } from "../../storage/record.ts";
import { otherEventOf } from "../../topics/presence_order.ts";
import { eraseValues } from "../channels/erasing.ts";
import type { Context } from "../context.ts";
import { type AttachedNote, OwnPublish } from "../publishing/own_publish.ts";
import type { Publisher } from "../publishing/publish.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import {
  eventPayloadOf,
  eventTopicOf,
  isOnline,
  type PresenceReport,
  statePayloadOf,
} from "./reports.ts";
import { endsWithin } from "../../platform/async/waiting.ts";

/** The most clients whose writes wait for storage at once, so that a storm leaves room for others. */
const MOST_WRITING = 512;
/** How many failed clients are tried each second. Each success brings on two more at once. */
const TRIED_FIRST = 8;

/**
 * In each period of `GATHER_MS`, this many changes are written at once. Further ones wait for the
 * end of the period, so that a storm of connects shares its commits.
 */
const WRITTEN_AT_ONCE = 8;
const GATHER_MS = 50;

/** How long a stop waits for storage. The next start reports whoever is left. */
const STOP_MS = 5_000;

const EMPTY = new Uint8Array();

/** Stands for a stored state or note that exists, but has to be written again or removed. */
export const OUTDATED = Symbol("outdated");

/** What is to be published for one client id, and what storage has of it. */
export class ClientRecord {
  /** The last connect or disconnect. Undefined if the client is to be forgotten. */
  newest: PresenceReport | undefined;
  /** The events that have yet to be published, oldest first. */
  events: PresenceReport[] = [];
  /** The publish of the first of `events`, once it has been attempted. */
  attempted: OwnPublish | undefined;
  /** What the retained state says. */
  shown: PresenceReport | typeof OUTDATED | undefined;
  /** What the note says, from which the next start learns who was online. */
  noted: PresenceReport | typeof OUTDATED | undefined;
  step: "idle" | "ready" | "writing" | "failed" = "idle";

  /** @param topic the topic of the retained state, and of the note */
  constructor(readonly topic: string) {}
}

export interface PresenceStorage {
  readonly publisher: Publisher;
  readonly provider: Provider;
  readonly notes: NoteStore<NoteOf<typeof CLIENT_PRESENCE>>;
  /** True if one transaction can hold a note together with everything that an event writes. */
  readonly atomic: boolean;
}

/**
 * Publishes the events and the retained state of each client. It does not decide who is online.
 *
 * A client has at most one publish under way, and its state is written only when none of its events
 * waits. So nothing older can follow anything newer, however storage delays or refuses writes.
 *
 * ```
 * idle --changed--> ready --> writing --> idle, or ready if more is due
 *                     ^          |
 *                     +- failed <+
 * ```
 */
export class PresenceWriter {
  /** Every client that has a state, or for which something has yet to be written. */
  readonly records = new Map<string, ClientRecord>();
  /** False while presence is switched off. The states are then removed, and the notes stay. */
  showing = false;
  waitingEvents = 0;
  readonly published = { connected: 0, disconnected: 0 };
  readonly dropped = { refused: 0, backlog: 0 };
  /** The monotonic time at which an event was last dropped. */
  droppedAt = -Infinity;
  /** The clients whose last write has failed, in the order in which they are tried again. */
  readonly failed = new Set<ClientRecord>();
  /** These are sets, so that a client that is forgotten leaves them even while storage hangs. */
  readonly #ready = new Set<ClientRecord>();
  readonly #gathered = new Set<ClientRecord>();
  #period = { endsAt: 0, changes: 0 };
  #writing = 0;
  #pumpIsDue = false;
  #retry: Timer | undefined;
  #onceQuiet: (() => void)[] = [];
  #stopped = false;

  constructor(private readonly context: Context, private readonly storage: PresenceStorage) {}

  recordOf(topic: string): ClientRecord {
    let record = this.records.get(topic);
    if (record === undefined) this.records.set(topic, record = new ClientRecord(topic));
    return record;
  }

  report(record: ClientRecord, report: PresenceReport): void {
    record.newest = report;
    record.events.push(report);
    this.waitingEvents++;
    this.changed(record);
  }

  /**
   * Drops the last two events, a connect and its disconnect, unless the connect is already on its
   * way. The remaining events still alternate, and the last one still tells the truth.
   */
  dropLastConnection(record: ClientRecord): void {
    const begun = record.step === "writing" || record.attempted?.partlyStored === true;
    if (record.events.length < (begun ? 3 : 2)) return;
    record.events.length -= 2;
    if (record.events.length === 0) record.attempted = undefined;
    this.waitingEvents -= 2;
    this.#countDropped("backlog", 2, "too many events wait for storage");
    this.changed(record);
  }

  /** Schedules whatever has to be written after a change of `record`. */
  changed(record: ClientRecord): void {
    if (!this.#needsTurn(record)) return;
    const { clock, timers } = this.context;
    const now = clock.monotonic();
    if (now >= this.#period.endsAt) this.#period = { endsAt: now + GATHER_MS, changes: 0 };
    if (++this.#period.changes <= WRITTEN_AT_ONCE) return this.#enqueue(record);
    this.failed.delete(record);
    record.step = "ready";
    if (this.#gathered.add(record).size > 1) return;
    timers.after(this.#period.endsAt - now, () => this.#releaseGathered());
  }

  #releaseGathered(): void {
    for (const record of this.#gathered) this.#enqueue(record);
    this.#gathered.clear();
  }

  /** Returns true if `record` has to be queued. Removes it if nothing is left of its client. */
  #needsTurn(record: ClientRecord): boolean {
    if (record.step === "writing") return false;
    if (!this.#isDue(record)) {
      if (record.newest === undefined) this.records.delete(record.topic);
      for (const queue of [this.failed, this.#ready, this.#gathered]) queue.delete(record);
      record.step = "idle";
      return false;
    }
    // Only an event that has not been tried is worth an attempt before the next round of retries.
    const untried = record.events.length > 0 && record.attempted === undefined;
    return record.step === "idle" || (record.step === "failed" && untried);
  }

  /** Resolves when everything that is due has been written or has failed. */
  quiet(): Promise<void> {
    this.#releaseGathered();
    this.#pumpSoon();
    return new Promise((resolve) => this.#onceQuiet.push(resolve));
  }

  /** Makes a last attempt at what is due, and starts no write afterwards. */
  async stop(): Promise<void> {
    this.#retryFailed(TRIED_FIRST);
    await endsWithin(this.quiet(), STOP_MS, this.context.timers);
    this.#stopped = true;
    this.#retry?.cancel();
  }

  #isDue({ events, newest, shown, noted }: ClientRecord): boolean {
    return events.length > 0 || noted !== newest || shown !== (this.showing ? newest : undefined);
  }

  #enqueue(record: ClientRecord): void {
    this.failed.delete(record);
    record.step = "ready";
    this.#ready.add(record);
    this.#pumpSoon();
  }

  #retryFailed(most: number): void {
    for (const record of this.failed) {
      if (most-- === 0) return;
      this.#enqueue(record);
    }
  }

  /** Publishing in a later turn keeps it out of the middle of a takeover. */
  #pumpSoon(): void {
    if (this.#pumpIsDue) return;
    this.#pumpIsDue = true;
    setImmediate(() => {
      this.#pumpIsDue = false;
      for (const record of this.#ready) {
        if (this.#stopped || this.#writing >= MOST_WRITING) break;
        this.#ready.delete(record);
        void this.#write(record);
      }
      if (this.#writing === 0) this.#onceQuiet.splice(0).forEach((resolve) => resolve());
    });
  }

  async #write(record: ClientRecord): Promise<void> {
    record.step = "writing";
    this.#writing++;
    const writesState = record.events.length === 0;
    let failure: string | undefined;
    try {
      failure = (await (writesState ? this.#writeState(record) : this.#writeEvent(record)))?.reason;
    } catch (error) {
      failure = errorText(error);
    }
    this.#writing--;
    record.step = "idle";
    if (failure !== undefined) this.#fail(record, failure);
    else this.#retryFailed(2);
    if (this.#needsTurn(record)) this.#enqueue(record);
    this.#pumpSoon();
  }

  #fail(record: ClientRecord, reason: string): void {
    record.step = "failed";
    this.failed.add(record);
    if (this.#retry !== undefined) return;
    this.context.log.warn("presence waits for its storage; it is tried again every second", {
      topic: record.topic,
      reason,
    });
    this.#retryLater();
  }

  #retryLater(): void {
    this.#retry = retryLater(this.context.timers, () => {
      if (this.failed.size === 0) return void (this.#retry = undefined);
      this.#retryFailed(TRIED_FIRST);
      this.#retryLater();
    });
  }

  /** Publishes the client's oldest event. Returns a refusal if it has to be tried again. */
  async #writeEvent(record: ClientRecord): Promise<Refusal | undefined> {
    const [report] = record.events;
    const topic = eventTopicOf(report, this.context.refusesControlCharacters);
    const publish = record.attempted ??= this.#publishOf(topic, eventPayloadOf(report), false);
    const channel = this.storage.publisher.destinations.routes.holder(topic);
    // A new subscriber gets the values of a `latest` channel in no particular order.
    if (channel?.kind === "latest") await eraseValues(channel.store, otherEventOf(topic)!);
    const refusal = publish.noRoom() ?? await this.#attemptEvent(record, publish, report);
    if (refusal?.storageAway) return refusal;
    record.events.shift();
    // An emptied array would keep its capacity for as long as the client has a state.
    if (record.events.length === 0) record.events = [];
    record.attempted = undefined;
    this.waitingEvents--;
    // A configured limit may refuse for ever, and the event must not hold up the state.
    if (refusal !== undefined) this.#countDropped("refused", 1, refusal.reason);
    else this.published[isOnline(report) ? "connected" : "disconnected"]++;
    return undefined;
  }

  async #attemptEvent(
    record: ClientRecord,
    publish: OwnPublish,
    report: PresenceReport,
  ): Promise<Refusal | undefined> {
    // A note must not say "offline" before the event is stored, or a kill would lose the event.
    if (this.storage.atomic || isOnline(report)) {
      const refusal = await publish.attempt(this.#noteOf(record, report));
      if (refusal === undefined) return void (record.noted = report);
    }
    // Connected subscribers can get the event even if there is no room for the note.
    return await publish.attempt(undefined);
  }

  async #writeState(record: ClientRecord): Promise<Refusal | undefined> {
    const { newest, topic } = record;
    const state = this.showing ? newest : undefined;
    const refusal = await this.#publishOf(topic, state ? statePayloadOf(state) : EMPTY, true)
      .attempt(record.noted === newest ? undefined : this.#noteOf(record, newest));
    if (refusal === undefined) {
      record.shown = state;
      record.noted = newest;
    } else if (refusal.code === Reason.QuotaExceeded) {
      await this.#removeWrongState(record, state);
    }
    return refusal;
  }

  /** Full storage still takes a removal, and no state is better than a wrong one. */
  async #removeWrongState(record: ClientRecord, state: PresenceReport | undefined): Promise<void> {
    const { topic, shown } = record;
    if (shown === undefined || shown === state) return;
    const { retained } = this.storage.publisher.destinations;
    try {
      const stored = await retained.get(topic);
      if (stored !== undefined) await retained.removeMany([{ topic, offset: stored.offset }]);
      // Subscribers have not heard of this removal, so a removal that is due is still published.
      if (state !== undefined) record.shown = undefined;
    } catch (error) {
      // The caller reports the failed write, and the next attempt comes here again.
      if (!(error instanceof StorageFailure)) throw error;
    }
  }

  #publishOf(topic: string, payload: Uint8Array, retain: boolean): OwnPublish {
    const request = { topic, payload, qos: 1, retain, properties: NO_PROPERTIES } as const;
    return new OwnPublish(this.storage.publisher, request);
  }

  #noteOf({ topic }: ClientRecord, report: PresenceReport | undefined): AttachedNote {
    const { provider, notes } = this.storage;
    if (report === undefined) return { provider, row: notes.deletion(topic) };
    return { provider, row: notes.row(topic, report, this.context.clock.wall()) };
  }

  #countDropped(cause: keyof PresenceWriter["dropped"], events: number, reason: string): void {
    this.dropped[cause] += events;
    this.droppedAt = this.context.clock.monotonic();
    this.context.log.warn("presence events were dropped; make room in storage or memory", {
      reason,
    });
  }
}
