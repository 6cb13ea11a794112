/**
 * Holds back what a changed configuration or a long gap would delete, for a day of running. It keeps the
 * time, shows the problem, and decides when a wait ends. The owner of the data stores the wait and deletes.
 */
import type { StorageConfiguration } from "../../config/configuration.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { errorText } from "../../platform/log/log.ts";
import { type ProblemWarning, warning } from "../../platform/problem.ts";
import { counted } from "../../platform/text/counted.ts";
import { RunningCountdown } from "../../platform/time/running_time.ts";
import { type Provider, StorageClosed } from "../../storage/contract.ts";
import type { Context } from "../context.ts";
import { topicLevelOf } from "../topic_level.ts";
import { hasGapClosed } from "./long_gap.ts";
import { type BoundedRoom, RoomWatch } from "./room_watch.ts";

export const DELETION_DELAY_MS = 86_400_000;

const HOUR_MS = 3_600_000;

/** A deletion that full storage has brought forward is a problem for so long. */
const EARLY_SHOWN_MS = 86_400_000;

/** How long a start waits to learn whether a disk is full. */
const DISK_WAIT_MS = 2_000;

/** The long gap that a wait follows. */
export interface WaitedGap {
  /** The Unix time in ms at which the broker last ran before it. */
  readonly from: number;
  /** The key that would keep the data. Undefined if a changed configuration would delete it too. */
  readonly key: string | undefined;
  /** Goes on as if there had been no gap, because the clock was put right. The wait is cancelled by then. */
  close(leftMs: number): Promise<void>;
}

export interface DelayedDeletion {
  /** Names the wait in its problem and in the action `delete-now`, such as `channel:events`. */
  readonly subject: string;
  readonly provider: Provider;
  /** True if a reload cannot take the change back. */
  readonly needsRestart?: boolean;
  /** True for an import into a table that is new to the broker, which has no change to take back. */
  readonly isFirstLimit?: boolean;
  readonly gap?: WaitedGap;
  /**
   * Completes "A changed configuration will delete", without topics. Undefined while nothing would be
   * deleted, and there is then no problem. It must not use storage.
   */
  loses(): string | undefined;
  /** True if all that it `loses` goes only as far as its room is needed, and so may well stay. */
  onlyYields?(): boolean;
  /** Estimates the bytes that an end now would free. It may stop counting at `USEFUL_BYTES`. */
  frees(): number | Promise<number>;
  /** The room below a `max_bytes` other than the provider's. */
  room?(): BoundedRoom | undefined;
  /** Stores the time that is left. It is called now and then, and at a stop. */
  checkpoint(leftMs: number): Promise<void>;
  /** Deletes the data, or lets retention do so, and removes the stored wait. */
  end(): Promise<void>;
}

interface RunningWait {
  readonly deletion: DelayedDeletion;
  readonly countdown: RunningCountdown;
}

type WaitEnd = "time" | "operator" | "room" | "switched_off";

const BECAUSE = {
  time: "the day of waiting is over",
  operator: "an operator has chosen Delete now",
  room: "storage is nearly full",
  switched_off: "delay_deletions is off",
} satisfies Record<WaitEnd, string>;

const AFTER_GAP = "after a gap of over 7 days since the broker last ran";

function waitingText(deletion: DelayedDeletion, what: string, left: string): string {
  const { isFirstLimit, gap, needsRestart } = deletion;
  const [event, cure] = isFirstLimit
    ? [`Retention will delete ${what}`, "raise retention_period"]
    : gap?.key !== undefined
    ? [`Retention will delete ${what}, ${AFTER_GAP}`, `correct a wrong clock or raise ${gap.key}`]
    : [`A changed configuration will delete ${what}`, "take the change back"];
  return `${event}. That happens in ${left} of running, or sooner if storage fills up. ` +
    `To keep them, ${cure}${needsRestart ? " and restart the broker" : ""}`;
}

function earlyText({ isFirstLimit, gap }: DelayedDeletion, what: string): string {
  const [cause, cure] = isFirstLimit
    ? ["retention", "To keep older data, make room and raise retention_period"]
    : gap?.key !== undefined
    ? ["retention", `They had grown too old ${AFTER_GAP}, so check the clock`]
    : ["a changed configuration", "If the change was a mistake, take it back"];
  return `Storage was nearly full, so ${cause} began to delete ${what}, without waiting for a day. ` +
    `${cure}. What is deleted can only come from a backup`;
}

export class DelayedDeletions {
  /** The providers on which this start follows a long gap, each with the `from` of that gap. */
  readonly gaps = new Map<Provider, number>();
  readonly #waits = new Map<string, RunningWait>();
  readonly #watches = new Map<Provider, RoomWatch>();
  /** What the last wait of each subject has deleted, and why. */
  readonly #outcomes = new Map<string, string>();
  /** What was deleted early for lack of room, and at which monotonic time. */
  readonly #early = new Map<string, { readonly text: string; readonly at: number }>();
  /** The waits that lack of room has ended, and whose data has not had to yield since. */
  readonly #exposed = new Map<string, { readonly tell: () => void; readonly until: number }>();
  #stopped = false;

  constructor(private readonly context: Context, private storage: StorageConfiguration) {}

  /** If false, owners delete at once, also what an earlier run has left waiting. */
  get isOn(): boolean {
    return this.storage.delayDeletions;
  }

  configure(storage: StorageConfiguration): void {
    this.storage = storage;
    if (this.isOn) return;
    for (const { deletion } of this.#waits.values()) this.#endUnasked(deletion, "switched_off");
  }

  /** Begins or continues a wait, in place of any other of its subject. It stores nothing. */
  begin(deletion: DelayedDeletion, leftMs = DELETION_DELAY_MS): void {
    if (this.#stopped) return;
    const { subject, provider } = deletion;
    this.#waits.get(subject)?.countdown.stop();
    this.#outcomes.delete(subject);
    this.#exposed.delete(subject);
    const countdown = new RunningCountdown(
      this.context,
      Math.min(leftMs, DELETION_DELAY_MS),
      (left) => this.#review(deletion, left),
    );
    this.#waits.set(subject, { deletion, countdown });
    if (!this.#watches.has(provider)) {
      const settings = this.storage.providers.get(provider.name)!;
      const look = () => this.#endIfShort(provider);
      this.#watches.set(provider, new RoomWatch(provider, settings, this.context, look));
    }
    const deletes = deletion.loses();
    if (deletes === undefined) return;
    const { log } = this.context;
    const fields = { subject, deletes, left_ms: countdown.leftMs };
    if (deletion.gap?.key === undefined) {
      log.warn("a changed configuration will delete data after a wait", fields);
    } else {
      log.warn(
        "the broker has not run for over 7 days, so old data is deleted after a wait",
        fields,
      );
    }
  }

  /** Call it when the clock was set. */
  followStep(): void {
    for (const { deletion, countdown } of [...this.#waits.values()]) {
      if (deletion.gap !== undefined) this.#review(deletion, countdown.leftMs);
    }
  }

  /** A board whose clock is wrong at every boot must not use up its day while the clock is right. */
  #review(deletion: DelayedDeletion, leftMs: number): void {
    const { subject, provider, gap } = deletion;
    if (gap !== undefined && hasGapClosed(gap.from, this.context.clock)) {
      this.cancel(subject);
      gap.close(leftMs).catch((error) => this.failed(provider, error));
    } else if (leftMs > 0) void this.#checkpoint(deletion, leftMs);
    else this.#endUnasked(deletion, "time");
  }

  /** Forgets a wait without a call to its owner, as when the change is taken back. */
  cancel(subject: string): void {
    const wait = this.#waits.get(subject);
    if (wait === undefined) return;
    wait.countdown.stop();
    this.#waits.delete(subject);
    const { provider } = wait.deletion;
    if (this.#waits.values().some(({ deletion }) => deletion.provider === provider)) return;
    this.#watches.get(provider)?.stop();
    this.#watches.delete(provider);
  }

  /** Returns undefined if the subject does not wait. */
  leftMs(subject: string): number | undefined {
    return this.#waits.get(subject)?.countdown.leftMs;
  }

  /**
   * Returns false if the subject does not wait.
   * @throws StorageFailure
   */
  async deleteNow(subject: string): Promise<boolean> {
    const wait = this.#waits.get(subject);
    if (wait !== undefined) await this.#end(wait.deletion, "operator");
    return wait !== undefined;
  }

  /** Call it when data has yielded its room. That is early if it would otherwise still be waiting. */
  yielded(subject: string): void {
    const exposed = this.#exposed.get(subject);
    this.#exposed.delete(subject);
    if (exposed && this.context.clock.monotonic() < exposed.until) exposed.tell();
  }

  /** Ends the waits in full storage, so that the sweeps of a start free it for the first client. */
  async lookAtRoom(): Promise<void> {
    const looks = Array.from(this.#watches.values(), (watch) => watch.lookSoon());
    if (looks.length > 0) await endsWithin(Promise.all(looks), DISK_WAIT_MS, this.context.timers);
  }

  *problems(): Iterable<ProblemWarning> {
    for (const [subject, { deletion, countdown: { leftMs } }] of this.#waits) {
      const what = deletion.loses();
      if (what === undefined) continue;
      const left = leftMs > HOUR_MS
        ? counted(Math.round(leftMs / HOUR_MS), "hour")
        : counted(Math.max(1, Math.ceil(leftMs / 60_000)), "minute");
      const { isFirstLimit } = deletion;
      const problem = warning("delayed_deletion", subject, waitingText(deletion, what, left));
      yield { ...problem, alert: {}, ...isFirstLimit && { isFirstLimit } };
    }
    for (const [subject, { text, at }] of this.#early) {
      if (this.context.clock.monotonic() - at >= EARLY_SHOWN_MS) continue;
      yield { ...warning("early_deletion", subject, text), alert: { atOnce: true } };
    }
  }

  /**
   * Words the end of an alert whose data is gone, which must not read as if all were well. The text
   * follows the broker's name. Returns undefined for any other end, and for other alerts.
   * @param topic the alert's kind and subject, as two topic levels
   */
  outcomeOf(topic: string): string | undefined {
    const [kind, subject] = topic.split("/");
    if (kind === "room_needed") {
      return `no longer reports that old data of ${subject} is deleted for its room, which may go on`;
    }
    if (kind === "early_deletion") {
      return `no longer reports the early deletion from ${subject}. What was deleted stays deleted`;
    }
    if (kind !== "delayed_deletion") return undefined;
    if (this.isOn) {
      return this.#outcomes.entries().find(([each]) => topicLevelOf(each, true) === subject)?.[1];
    }
    // The key may have been switched off by a restart, or together with a correction of the limit.
    return `is deleting whatever its configuration does not keep of ${subject}, ` +
      `because ${BECAUSE.switched_off}`;
  }

  /** Stores the time that is left of each wait. No wait ends afterwards. */
  async stop(): Promise<void> {
    this.#stopped = true;
    const waits = [...this.#waits.values()];
    for (const { deletion } of waits) this.cancel(deletion.subject);
    await Promise.all(waits.map((each) => this.#checkpoint(each.deletion, each.countdown.leftMs)));
  }

  async #endIfShort(provider: Provider): Promise<void> {
    const watch = this.#watches.get(provider);
    const waits = [...this.#waits.values()].filter(({ deletion }) =>
      deletion.provider === provider
    );
    for (const wait of waits) if (watch!.isAtLimit(wait.deletion.room?.())) this.#endForRoom(wait);
    const useful = watch?.usefulBytes();
    if (useful === undefined) return;
    const sizes = await Promise.all(
      waits.map(async (it) => [await it.deletion.frees(), it] as const),
    );
    // The smallest deletions go on waiting, as long as they would free too little together.
    let freed = 0;
    for (const [bytes, wait] of sizes.sort(([one], [other]) => one - other)) {
      if ((freed += bytes) >= useful) this.#endForRoom(wait);
    }
  }

  /** The wait may have ended while it was weighed, as when the change was taken back. */
  #endForRoom(wait: RunningWait): void {
    if (this.#waits.get(wait.deletion.subject) === wait) this.#endUnasked(wait.deletion, "room");
  }

  #end(deletion: DelayedDeletion, cause: WaitEnd): Promise<void> {
    const { clock, log } = this.context;
    const { subject } = deletion;
    const deletes = deletion.loses();
    const isCertain = !deletion.onlyYields?.();
    const until = clock.monotonic() + (this.leftMs(subject) ?? 0);
    this.cancel(subject);
    const verb = isCertain ? "is deleting" : "may now delete";
    if (deletes) this.#outcomes.set(subject, `${verb} ${deletes}, because ${BECAUSE[cause]}`);
    const isEarly = cause === "room" && deletes !== undefined;
    if (isEarly && isCertain) this.#tellEarly(deletion, deletes);
    else log.info("a deletion waits no longer", { subject, cause });
    if (isEarly && !isCertain) {
      this.#exposed.set(subject, { tell: () => this.#tellEarly(deletion, deletes), until });
    }
    return deletion.end();
  }

  #tellEarly(deletion: DelayedDeletion, deletes: string): void {
    const { clock, log } = this.context;
    const { subject } = deletion;
    this.#early.set(subject, { text: earlyText(deletion, deletes), at: clock.monotonic() });
    log.warn("storage is nearly full, so a deletion waits no longer", { subject, deletes });
  }

  #endUnasked(deletion: DelayedDeletion, cause: WaitEnd): void {
    this.#end(deletion, cause).catch((error) => this.failed(deletion.provider, error));
  }

  #checkpoint(deletion: DelayedDeletion, leftMs: number): Promise<void> {
    return deletion.checkpoint(leftMs).catch((error) => this.failed(deletion.provider, error));
  }

  /** Logs a failed read or write of a wait. */
  failed({ name }: Provider, error: unknown): void {
    if (error instanceof StorageClosed) return;
    this.context.log.warn("cannot read or store which deletions wait", {
      provider: name,
      error: errorText(error),
    });
  }
}
