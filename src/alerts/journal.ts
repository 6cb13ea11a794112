import type { Context } from "../broker/context.ts";
import type { ReaderLossNote } from "../broker/drops/passed_readers.ts";
import type { SubscriberLossNote } from "../broker/drops/tally.ts";
import { UrgentPublish } from "../broker/publishing/urgent_publish.ts";
import type { Publisher } from "../broker/publishing/publish.ts";
import { BROKER_RULE } from "../config/checks/alerts.ts";
import { errorText } from "../platform/log/log.ts";
import { failureOfWrite, isAtBound, type LatestStore, type Provider } from "../storage/contract.ts";
import { type MessageRecordRow, retainedText, storeRows } from "../storage/notes/rows.ts";
import type { NoteOf } from "../storage/notes/kind.ts";
import { NoteStore, type WrittenNote } from "../storage/notes/store.ts";
import {
  ALERT_CHANGE,
  ALERT_DEVICE,
  ALERT_PROBE,
  ALERT_SIGNATURE,
  ALERT_TIME,
} from "../storage/notes/table_kinds.ts";
import { NO_PROPERTIES } from "../storage/record.ts";
import { type NotedChange, storeInReserve } from "./reserve_notes.ts";
import type { TimeNote } from "./running_time.ts";
import { SideNotes } from "./side_notes.ts";
import { ALERTS } from "../topics/filter.ts";
import { type DeviceNote, isWell } from "./device.ts";
import { type AlertMessage, alertPayloadOf, alertTopicOf } from "./messages.ts";

/** While this many changes wait, alerts stay as they were last announced, and catch up later. */
const MOST_WAITING = 10_000;

/** The most notes in one transaction, and the most publishes that wait for storage at once. */
const AT_ONCE = 256;

const OF_DEVICE = "device/";
export const OF_LOSSES = "losses/";
const PROBE = "probe";
export const TIME_NOTE = "time";

/** Storage counts as away when it has taken none of the waiting changes for so many seconds. */
const TIMEOUT_TICKS = 4;

const OF_STORAGE = `${ALERTS}${BROKER_RULE}/storage/`;

/** What earlier runs have left. */
export interface StoredAlerts {
  readonly time: TimeNote | undefined;
  readonly devices: DeviceNote[];
  /** By the key of the note. */
  readonly signatures: Map<string, string>;
}

type AlertNote =
  | SubscriberLossNote
  | ReaderLossNote
  | readonly string[]
  | WrittenNote<
    NoteOf<typeof ALERT_DEVICE | typeof ALERT_SIGNATURE | typeof ALERT_TIME | typeof ALERT_PROBE>
  >;

interface AlertChange extends NotedChange {
  readonly publish: UrgentPublish;
  refused?: true;
  /** Set while storage has the publish. It is overdue if it keeps changes from going out from memory. */
  attempt?: { isOverdue: boolean };
}

/**
 * Stores the notes of alerts and publishes their changes. It does not decide what fires.
 *
 * A change is first stored as a note, in one transaction with the alert's new state. Its publish
 * deletes that note, again in one transaction. So a kill neither loses a change nor repeats it.
 * While storage refuses either step or does not answer, the change also goes out from memory.
 */
export class AlertJournal {
  /** The number of changes that have yet to be published. */
  waiting = 0;
  /** True from a write that storage has refused until one that it takes. */
  failing = false;
  /** The monotonic time at which a change was last refused. */
  refusedAt = -Infinity;
  /** Returns true if another broker may have taken over, and so knows better what fires. */
  mayBeReplaced = () => false;
  /** The changes of each topic, oldest first. Only the first is being published. */
  readonly #changes = new Map<string, AlertChange[]>();
  /** The keys of the notes to write. */
  readonly #due = new Set<string>();
  /** The newest content of each note that is not yet stored, so that a retry writes no older one. */
  readonly #newest = new Map<string, { readonly content: unknown }>();
  /** The changes that go into the next write of each note. */
  readonly #unnoted = new Map<string, AlertChange[]>();
  /** The keys of the unstored notes that say more than when a device was last heard. */
  readonly #forReserve = new Set<string>();
  /** The keys whose last write went to the reserve. */
  readonly #inReserve = new Set<string>();
  readonly #sideNotes = new SideNotes();
  #isAtBound = false;
  #reserveRefusals = 0;
  #reserveWrite: Promise<void> | undefined;
  readonly #writes = new Set<Promise<void>>();
  /** What bridges are sending from memory. */
  #deliveries: Promise<unknown> | undefined;
  #idleTicks = 0;
  #lastNumber = 0;
  #publishing = false;
  #stopping = false;
  #round: Promise<void> | undefined;

  /** @param atomic true if no other database than `provider` can take part in a publish */
  private constructor(
    private readonly context: Context,
    private readonly publisher: Publisher,
    private readonly provider: Provider,
    private readonly notes: LatestStore,
    private readonly atomic: boolean,
  ) {}

  /**
   * Returns the journal, and the notes that earlier runs have left.
   * @throws StorageFailure
   */
  static async open(context: Context, publisher: Publisher, provider: Provider, atomic: boolean) {
    const unpublished = await NoteStore.open(provider, ALERT_CHANGE);
    const journal = new AlertJournal(context, publisher, provider, unpublished.values, atomic);
    const changes = await Array.fromAsync(
      unpublished.sound("change/+"),
      ({ topic, note }) => [Number(topic.split("/")[1]), note] as const,
    );
    const devices = new NoteStore(provider, ALERT_DEVICE).sound("device/#");
    const notes: StoredAlerts = {
      time: await new NoteStore(provider, ALERT_TIME).read(TIME_NOTE),
      devices: await Array.fromAsync(devices, ({ note }) => note),
      signatures: new Map(),
    };
    for (const filter of ["rule/#", "matched/#"]) {
      for await (const { topic, note } of new NoteStore(provider, ALERT_SIGNATURE).sound(filter)) {
        notes.signatures.set(topic, note);
      }
    }
    for (const [number, message] of changes.sort(([a], [b]) => a - b)) {
      Object.assign(journal.#queue(number, message), { noted: true, hasRow: true });
    }
    if (await new NoteStore(provider, ALERT_PROBE).find(PROBE)) journal.note(PROBE, undefined);
    return { journal, notes };
  }

  /** A number that rises with each change. */
  get count(): number {
    return this.#lastNumber;
  }

  get hasRoom(): boolean {
    return this.waiting < MOST_WAITING;
  }

  /** Returns true if a change of the alert on `topic` has yet to be published. */
  isBusy(topic: string): boolean {
    return this.#changes.has(topic);
  }

  /**
   * Schedules a note for the next `flush`.
   * @param content what the note says, or undefined to delete it
   * @param message a change to publish once it is stored together with the note
   */
  note(key: string, content: AlertNote | undefined, message?: AlertMessage): void {
    this.#due.add(key);
    this.#newest.set(key, { content });
    this.#sideNotes.cancel(key);
    if (key.startsWith(OF_DEVICE)) {
      const isRoutine = !message && content !== undefined && isWell(content as DeviceNote);
      if (!isRoutine || this.#inReserve.has(key)) this.#forReserve.add(key);
    } else if (key.startsWith(OF_LOSSES)) this.#forReserve.add(key);
    if (message === undefined) return;
    const change = this.#queue(this.#lastNumber + 1, message);
    this.#unnoted.set(key, [...this.#unnoted.get(key) ?? [], change]);
  }

  /**
   * Schedules a note that full storage may lose.
   * @param owner the note whose transaction is to store it, or undefined if it may wait for a `retry`
   */
  noteBeside(owner: string | undefined, key: string, content: object): void {
    this.#due.delete(key);
    this.#newest.delete(key);
    this.#sideNotes.add({ key, content }, owner);
  }

  #queue(number: number, message: AlertMessage): AlertChange {
    const topic = alertTopicOf(message.rule, message);
    const payload = alertPayloadOf(message);
    const request = { topic, payload, qos: 1, retain: true, properties: NO_PROPERTIES } as const;
    const publish = new UrgentPublish(this.publisher, request);
    this.#lastNumber = number;
    const change = { key: `change/${number}`, message, publish, noted: false };
    this.#changes.getOrInsert(topic, []).push(change);
    this.waiting++;
    return change;
  }

  /**
   * Hands the scheduled notes to storage before it returns. Storage commits in order, so the notes
   * that a reading has caused are stored by the time that the reading is acknowledged.
   */
  flush(): void {
    while (this.#due.size > 0) {
      // Storage may take readings again before the next retry, so one small write tries it now.
      if (this.failing && (this.#writes.size > 0 || this.waiting > AT_ONCE)) return;
      this.#write();
    }
  }

  /** Flushes, and resolves to false if storage has refused the notes for now. */
  async stored(): Promise<boolean> {
    this.flush();
    const isFirstTry = !this.failing;
    await Promise.all(this.#writes);
    // A write that had no room for its side notes is repeated without them.
    if (isFirstTry) await Promise.all(this.#writes);
    return !this.failing;
  }

  /** Like `stored`, but the side notes do not wait for a `retry`. */
  storedWithSideNotes(): Promise<boolean> {
    this.#writePostponed();
    return this.stored();
  }

  /** Like `stored`, but it is enough if the reserve has the states of the devices. */
  async statesStored(): Promise<boolean> {
    const refusals = this.#reserveRefusals;
    if (await this.stored()) return true;
    this.#writeInReserve();
    while (this.#reserveWrite !== undefined) await this.#reserveWrite;
    return this.#isAtBound && this.#forReserve.size === 0 && this.#reserveRefusals === refusals;
  }

  /** Tries again what has failed. Call it every second. */
  retry(): void {
    if (this.#writes.size === 0 && this.#due.size === 0) this.#writePostponed();
    if (this.provider.failing) this.note(PROBE, this.context.clock.monotonic());
    if (this.#writes.size === 0 && this.#due.size > 0) this.#write();
    this.#idleTicks = this.waiting === 0 ? 0 : this.#idleTicks + 1;
    this.#passOn();
    this.#publish();
  }

  /** Offers the changes that storage holds up. Each receiver takes a change once, when it can. */
  #passOn(topics: Iterable<[string, AlertChange[]]> = this.#changes): void {
    if (!this.#publishing) return;
    const isSilent = this.provider.unconfirmed || this.#idleTicks >= TIMEOUT_TICKS;
    const isAway = this.failing || isSilent;
    const mayBeReplaced = this.mayBeReplaced();
    for (const [topic, changes] of topics) {
      const [{ refused, attempt }] = changes;
      if (mayBeReplaced ? !topic.startsWith(OF_STORAGE) : !isAway && !refused) continue;
      // If that publish succeeds, subscribers would get its change after the newer ones.
      if (attempt !== undefined && !isSilent && !this.#stopping) {
        attempt.isOverdue = true;
        continue;
      }
      const begun = changes.flatMap(({ publish }) => publish.passOn());
      if (begun.length > 0) {
        this.#deliveries = Promise.all([this.#deliveries, ...begun]).then(() => {});
      }
    }
  }

  #write(): void {
    const due = [...this.#due.values().take(AT_ONCE)].map((key) =>
      [key, this.#newest.get(key)!] as const
    );
    const changes = due.map(([key]) => this.#unnoted.get(key) ?? []);
    const offered = due.flatMap(([key]) => this.#sideNotes.takeFor(key));
    const beside = this.failing ? [] : offered;
    if (this.failing) this.#sideNotes.postpone(offered);
    const rows = [
      ...due.map(([key, { content }]) => this.#row(key, content)),
      ...changes.flat().map(({ key, message }) => this.#row(key, message)),
      ...beside.map(({ key, content }) => this.#row(key, content)),
    ];
    for (const [key] of due) {
      this.#due.delete(key);
      this.#unnoted.delete(key);
    }
    const write = storeRows(this.provider, rows).then(() => {
      for (const change of changes.flat()) change.noted = change.hasRow = true;
      for (const [key, note] of due) {
        if (this.#newest.get(key) !== note || this.#due.has(key)) continue;
        this.#newest.delete(key);
        this.#forReserve.delete(key);
        this.#inReserve.delete(key);
      }
      this.#sideNotes.finish(beside);
      this.failing = this.#isAtBound = false;
      this.flush();
    }, (error) => {
      for (const [i, [key, note]] of due.entries()) {
        this.#due.add(key);
        if (!this.#newest.has(key)) this.#newest.set(key, note);
        this.#unnoted.set(key, [...changes[i], ...this.#unnoted.get(key) ?? []]);
      }
      this.#sideNotes.postpone(beside);
      // There may be room without them.
      if (beside.length > 0 && isAtBound(error) && !this.failing) return this.flush();
      this.failing = true;
      this.#isAtBound = isAtBound(error);
      this.#warn(errorText(error));
    }).finally(() => {
      this.#writes.delete(write);
      this.#writeInReserve();
      this.#publish();
    });
    this.#writes.add(write);
  }

  #writePostponed(): void {
    const notes = this.#sideNotes.takePostponed();
    if (notes.length === 0) return;
    const rows = notes.map(({ key, content }) => this.#row(key, content));
    const write = failureOfWrite(storeRows(this.provider, rows)).then((failure) => {
      this.#writes.delete(write);
      const newest = this.#sideNotes.finish(notes);
      if (failure !== undefined) {
        this.context.log.warn("storage has refused ended alerts; a restart forgets them", {
          alerts: notes.length,
          reason: errorText(failure),
        });
        // What they were to replace must not come back.
        for (const { key } of newest) this.note(key, undefined);
      }
      this.flush();
      this.#writeInReserve();
    });
    this.#writes.add(write);
  }

  /** Each state of a device gets one attempt, so a reserve that is used up costs no more work. */
  #writeInReserve(): void {
    if (!this.#isAtBound || this.#writes.size > 0 || this.#reserveWrite !== undefined) return;
    const keys = [...this.#forReserve.values().take(AT_ONCE)];
    if (keys.length === 0) return;
    this.#reserveWrite = Promise.all(keys.map((key) => {
      this.#forReserve.delete(key);
      this.#inReserve.add(key);
      const state = this.#row(key, this.#newest.get(key)!.content);
      const changes = this.#changes.get(key.slice(OF_DEVICE.length)) ?? [];
      return storeInReserve(this.provider, state, changes, (...note) => this.#row(...note));
    })).then((stored) => {
      if (stored.includes(false)) this.#reserveRefusals++;
      this.#reserveWrite = undefined;
      this.#writeInReserve();
    });
  }

  #row(key: string, content: unknown): MessageRecordRow {
    const text = content === undefined ? "" : JSON.stringify(content);
    const message = retainedText(key, text, this.context.clock.wall());
    // Unlike `set`, `retain` leaves no marker behind when it deletes.
    return { kind: "retain", store: this.notes, message, offset: 0 };
  }

  /** Begins to publish. Call it once sessions and bridges can take the messages. */
  start(): void {
    this.#publishing = true;
    this.#publish();
  }

  /**
   * Call it before `stop`. Resolves when all that is due has been written, or has failed and gone out
   * from memory.
   */
  async quiet(): Promise<void> {
    this.#stopping = true;
    this.#passOn();
    // Storage may have recovered since the last try.
    await Promise.all(this.#writes);
    this.retry();
    while (this.#writes.size > 0 || this.#round || this.#reserveWrite) {
      await Promise.all([...this.#writes, this.#round, this.#reserveWrite]);
    }
    this.#passOn();
    await this.#deliveries;
  }

  /** Later changes are still stored, and the next start publishes them. */
  stop(): void {
    this.#publishing = false;
  }

  #publish(): void {
    if (!this.#publishing || this.#round !== undefined) return;
    const ready = [...this.#changes.entries().filter(([, [{ noted }]]) => noted).take(AT_ONCE)];
    if (ready.length === 0) return;
    this.#round = Promise.all(ready.map(([topic, changes]) => this.#publishFirst(topic, changes)))
      .then((published) => {
        this.#round = undefined;
        if (published.includes(true)) this.#publish();
      });
  }

  async #publishFirst(topic: string, changes: AlertChange[]): Promise<boolean> {
    const { provider, atomic } = this;
    const [change] = changes;
    change.publish.superseded = changes.length > 1;
    const deletion = atomic ? { provider, row: this.#row(change.key, undefined) } : undefined;
    const attempt = change.attempt = { isOverdue: false };
    const refusal = await change.publish.attempt(deletion);
    change.attempt = undefined;
    // The topic goes to the end, so that one that is always refused holds up no other.
    this.#changes.delete(topic);
    if (refusal !== undefined) {
      change.refused = true;
      this.#warn(refusal.reason);
      if (attempt.isOverdue) this.#passOn([[topic, changes]]);
    } else {
      this.#idleTicks = 0;
      changes.shift();
      this.waiting--;
      if (!atomic) this.note(change.key, undefined);
      this.flush();
    }
    if (changes.length > 0) this.#changes.set(topic, changes);
    return refusal === undefined;
  }

  #warn(reason: string): void {
    if (this.waiting === 0) return;
    this.refusedAt = this.context.clock.monotonic();
    this.context.log.warn("alerts wait for their storage; they are tried again every second", {
      changes: this.waiting,
      reason,
    });
  }
}
