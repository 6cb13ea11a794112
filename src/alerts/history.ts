import { MOST_GROWTH } from "../broker/deletions/room_watch.ts";
import type { Provider } from "../storage/contract.ts";
import type { NoteOf } from "../storage/notes/kind.ts";
import { NoteStore } from "../storage/notes/store.ts";
import { ENDED_ALERT } from "../storage/notes/table_kinds.ts";
import type { WatchedDevice } from "./device.ts";
import type { AlertJournal } from "./journal.ts";
import type { RunningTime } from "./running_time.ts";

/** The last two bounds keep a storm and a flapping alert from evicting what else has happened. */
const MOST = { inAll: 1_000, ofRule: 200, ofAlert: 20 };

/** A rule has a storm if it ends all the alerts that it may keep within this time. */
const STORM_MS = 10_000;

/** The stored entries take this share of the spare room, and so are gone before a publish is refused. */
const SHARE_OF_SPARE = 1 / 16;

/** A reading that is older than this would be plotted away from its alert. */
export const LATE_MS = 120_000;

const OF_ENDED = "ended/";

/** Its times are Unix milliseconds. */
export type EndedAlert = Readonly<Omit<NoteOf<typeof ENDED_ALERT>, "number">>;

function spanOf(since: number, until: number): Pick<EndedAlert, "since" | "until"> {
  return { since: Math.round(since), until: Math.round(Math.max(since, until)) };
}

/**
 * Returns the times of an alert that ends now.
 * @param isByReading true if a reading has ended it, which may be from a gateway's backlog
 */
export function timesOf(
  device: WatchedDevice,
  time: RunningTime,
  isByReading: boolean,
  keepFiringForMs = 0,
): Pick<EndedAlert, "since" | "until" | "dated"> {
  const wall = time.wall();
  const hasClockFallen = device.since > wall;
  const since = hasClockFallen ? wall - (time.running() - device.beganAt) : device.since;
  const origin = isByReading ? device.changedAtOrigin : undefined;
  const until = Math.min(wall, (origin ?? Infinity) + keepFiringForMs);
  const times = spanOf(since, until);
  const { datedSince = Infinity } = device;
  // A gateway's time of receipt may have dated it already.
  if (datedSince > times.since - LATE_MS) return times;
  return { ...times, dated: spanOf(datedSince, isByReading && device.time || until) };
}

interface HistoryEntry {
  readonly key: string;
  /** Rises with each entry, whatever the clock does. */
  readonly number: number;
  alert: EndedAlert;
  /** False if it is only in memory, for lack of room. */
  isStored: boolean;
  /** The running time at which it was added, if that was in this run. */
  readonly addedAt?: number;
  readonly beganInThisRun?: boolean;
}

/** Keeps the alerts that have ended. A new entry takes over the note of the one that it evicts. */
export class AlertHistory {
  /** Oldest first. */
  #entries: HistoryEntry[] = [];
  readonly #freeKeys = new Set(Array.from({ length: MOST.inAll }, (_, i) => OF_ENDED + i));
  #storedBytes = 0;
  #mostStoredBytes = Infinity;
  #bytesUntilLook = 0;

  constructor(
    private readonly journal: Pick<AlertJournal, "note" | "noteBeside">,
    private readonly time: Pick<RunningTime, "running">,
    /** Returns the bytes that storage can take until it is nearly full. */
    private readonly spareBytes: () => number,
  ) {}

  /** @throws StorageFailure */
  async load(provider: Provider): Promise<void> {
    const notes = new NoteStore(provider, ENDED_ALERT).sound(`${OF_ENDED}+`);
    for await (const { topic: key, note: { number, ...alert } } of notes) {
      this.#entries.push({ key, number, alert, isStored: true });
      this.#storedBytes += bytesOf(alert);
      this.#freeKeys.delete(key);
    }
    this.#entries.sort((a, b) => a.number - b.number);
  }

  /** The one that was added last comes first. */
  get all(): EndedAlert[] {
    return this.#entries.map(({ alert }) => alert).reverse();
  }

  get bytes(): number {
    return this.#entries.reduce((sum, { alert }) => sum + bytesOf(alert), 0);
  }

  /**
   * Deletes notes, or stores them again, as the room allows. Call it every second, and before a write.
   * @param bytes the size of that write
   */
  yieldRoom(bytes = Infinity): void {
    if (bytes < this.#bytesUntilLook) return void (this.#bytesUntilLook -= bytes);
    const spare = this.spareBytes();
    this.#bytesUntilLook = spare > 0 ? spare / MOST_GROWTH : Infinity;
    this.#mostStoredBytes = SHARE_OF_SPARE * spare;
    this.#trim();
    this.#storeAgain();
  }

  /** Fills only half of the share, so that room that comes and goes costs no writes. */
  #storeAgain(): void {
    for (let i = this.#entries.length - 1; i >= 0; i--) {
      const entry = this.#entries[i];
      if (entry.isStored) continue;
      if (this.#storedBytes + bytesOf(entry.alert) > this.#mostStoredBytes / 2) return;
      entry.isStored = true;
      this.#storedBytes += bytesOf(entry.alert);
      this.journal.noteBeside(undefined, entry.key, { ...entry.alert, number: entry.number });
    }
  }

  #trim(): void {
    for (const entry of this.#entries) {
      if (this.#storedBytes <= this.#mostStoredBytes) return;
      this.#deleteNote(entry);
    }
  }

  #deleteNote(entry: HistoryEntry): void {
    if (!entry.isStored) return;
    entry.isStored = false;
    this.#storedBytes -= bytesOf(entry.alert);
    this.journal.note(entry.key, undefined);
  }

  /** @param stateKey that of the note which says that the alert has ended */
  add(alert: EndedAlert, stateKey: string, beganInThisRun: boolean): void {
    const number = (this.#entries.at(-1)?.number ?? 0) + 1;
    const evicted = this.#evictedBy(alert);
    if (evicted) this.#entries.splice(this.#entries.indexOf(evicted), 1);
    const key = evicted?.key ?? this.#freeKeys.values().next().value!;
    this.#freeKeys.delete(key);
    const addedAt = this.time.running();
    const isStored = bytesOf(alert) <= this.#mostStoredBytes;
    this.#entries.push({ key, number, alert, isStored, addedAt, beganInThisRun });
    if (!isStored) return evicted && this.#deleteNote(evicted);
    this.#storedBytes += bytesOf(alert) - (evicted?.isStored ? bytesOf(evicted.alert) : 0);
    // In a storm most entries are evicted at once, so only those that last until a tick are written.
    // A kill before that leaves earlier ones of the same storm in their places.
    const isStorm = evicted?.alert.rule === alert.rule && !isSame(evicted.alert, alert) &&
      addedAt - (evicted.addedAt ?? -Infinity) < STORM_MS;
    this.journal.noteBeside(isStorm ? undefined : stateKey, key, { ...alert, number });
    this.#trim();
  }

  #evictedBy(added: EndedAlert): HistoryEntry | undefined {
    let [ofRule, ofAlert] = [0, 0];
    for (const { alert } of this.#entries) {
      if (alert.rule !== added.rule) continue;
      ofRule++;
      if (isSame(alert, added)) ofAlert++;
    }
    const oldest = (isMeant: (alert: EndedAlert) => boolean) =>
      this.#entries.find(({ alert }) => alert.rule === added.rule && isMeant(alert));
    if (ofAlert >= MOST.ofAlert) return oldest((alert) => isSame(alert, added));
    // The alert that counts others tells how large a storm was, and so it outlasts them.
    if (ofRule >= MOST.ofRule) return oldest(({ topic }) => topic !== "");
    return this.#freeKeys.size === 0 ? this.#entries[0] : undefined;
  }

  /** @param corrected gives a time of this run as it is after a step of the clock */
  followStep(corrected: (ms: number) => number): void {
    for (const entry of this.#entries) {
      const { alert, addedAt, beganInThisRun } = entry;
      const until = addedAt === undefined ? alert.until : corrected(alert.until);
      if (until === alert.until) continue;
      const since = Math.min(until, beganInThisRun ? corrected(alert.since) : alert.since);
      this.#change(entry, { ...alert, since, until });
    }
  }

  /** Takes the topics and client ids out of the broker's own alerts. */
  forgetNames(): void {
    for (const entry of this.#entries) {
      const { text, unnamed = text } = entry.alert;
      if (unnamed !== text) this.#change(entry, { ...entry.alert, text: unnamed });
    }
  }

  #change(entry: HistoryEntry, alert: EndedAlert): void {
    const { key, number, isStored } = entry;
    if (isStored) {
      this.#storedBytes += bytesOf(alert) - bytesOf(entry.alert);
      this.journal.noteBeside(undefined, key, { ...alert, number });
    }
    entry.alert = alert;
  }

  forget(isMeant: (alert: EndedAlert) => boolean): void {
    this.#entries = this.#entries.filter((entry) => {
      if (!isMeant(entry.alert)) return true;
      this.#freeKeys.add(entry.key);
      this.#deleteNote(entry);
    });
  }
}

/** Estimates an entry's size, which is about the same in memory and in storage. */
function bytesOf({ topic, by = "", text, unnamed = "" }: EndedAlert): number {
  return 300 + topic.length + 2 * (by.length + text.length + unnamed.length);
}

function isSame(a: EndedAlert, b: EndedAlert): boolean {
  return a.topic === b.topic && a.by === b.by;
}
