/** Remembers what has yielded its room, and raises the alert of the first such deletion. */
import type { Broker } from "../../../broker/broker.ts";
import { StoredWaits } from "../../../broker/deletions/stored_waits.ts";
import { writeSize } from "../../../config/values/units.ts";
import { type ProblemWarning, warning } from "../../../platform/problem.ts";
import { toMilliseconds } from "../../../platform/time/clock.ts";
import type { Provider } from "../../../storage/contract.ts";
import { YIELDED_DATA } from "../../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../../storage/notes/kind.ts";
import type { LimitedData } from "../limited_data.ts";
import { periodKeyOf } from "../limits.ts";
import type { RoomCause } from "./room_meter.ts";

const SHOWN_MS = 86_400_000;

/** After so long without one, a deletion is a first one again. */
const NEW_AFTER_MS = 30 * 86_400_000;

type YieldedEntry = NoteOf<typeof YIELDED_DATA>[string];

function reasonOf({ provider: { name }, place, wanted }: LimitedData, cause: RoomCause): string {
  if (cause === "table") {
    return `Table ${place!.name} exceeds default_retention_bytes ` +
      `(${writeSize(wanted.yieldAboveBytes!)})`;
  }
  return {
    max_bytes: `Storage ${name} is close to its max_bytes`,
    queues: `Sessions' queues need room below the max_bytes of storage ${name}`,
    channel: `Channel ${place!.name} is close to its max_bytes`,
    disk: `The disk of storage ${name} is short of room`,
    backup:
      `The backup disk of storage ${name} is short of room for backup_keep backups and one more`,
    memory: "The broker is short of memory",
  }[cause];
}

export class YieldedData {
  #entries = new Map<string, YieldedEntry>();
  #isChanged = false;
  readonly #note: StoredWaits<YieldedEntry>;

  constructor(provider: Provider, private readonly broker: Broker) {
    const { context: { clock }, deletions } = broker;
    this.#note = new StoredWaits(provider, YIELDED_DATA, "yielded", clock, deletions);
  }

  async load(): Promise<void> {
    this.#entries = await this.#note.load();
    const { yieldedBefore } = this.broker.retention.limits;
    for (const [subject, { before }] of this.#entries) yieldedBefore.set(subject, before);
  }

  /** @param before the Unix time in ms before which the data may be gone */
  add(data: LimitedData, cause: RoomCause, before: number): void {
    const { context: { clock, log }, retention: { limits }, deletions } = this.broker;
    const { subject } = data;
    deletions.yielded(subject);
    const now = toMilliseconds(clock.wall());
    const earlier = this.#entries.get(subject);
    const key = periodKeyOf(data);
    const cure = key === "keep" ? "write a size as its keep" : `write a ${key}, or none`;
    const room = cause === "backup" ? "lower backup_keep or make room," : "make room";
    const text = `${reasonOf(data, cause)}, so the broker has begun to delete the oldest ` +
      `${data.things("yieldAfterMs")}. No ${key} is written, so what is over 7 days old goes ` +
      `whenever its room is needed. To decide yourself, ${room} and ${cure}`;
    const isFirst = earlier === undefined || Math.abs(now - earlier.lastAt) > NEW_AFTER_MS;
    if (isFirst) {
      log.warn("old data is deleted, because its room is needed", { subject, cause, key });
    }
    before = Math.max(before, earlier?.before ?? before);
    this.#entries.set(subject, {
      ...isFirst ? { firstAt: now, text } : earlier,
      before,
      lastAt: now,
    });
    limits.yieldedBefore.set(subject, before);
    this.#isChanged = true;
  }

  /** It never rejects. */
  async store(): Promise<void> {
    if (!this.#isChanged) return;
    this.#isChanged = false;
    await this.#note.store(this.#entries);
  }

  *problems(): Iterable<ProblemWarning> {
    const now = toMilliseconds(this.broker.context.clock.wall());
    for (const [subject, { firstAt, text }] of this.#entries) {
      if (Math.abs(now - firstAt) >= SHOWN_MS) continue;
      yield { ...warning("room_needed", subject, text), alert: { atOnce: true } };
    }
  }
}
