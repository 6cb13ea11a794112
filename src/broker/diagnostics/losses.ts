import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { Offset } from "../../storage/record.ts";
import { cutToBytes } from "../refusals/refused_clients.ts";

/** A loss that does not fit in the table is still logged. */
const MOST_LOSSES = 1_000;

/** An event in which retention or damage took records that a reader had not read yet. */
export interface Passing {
  /** The reader's name: `mqtt:<client id>`, `bridge:<rule>` or `group:<name>`. */
  readonly reader: string;
  readonly channel: string;
  readonly kind: "consumer" | "session" | "bridge" | "group";
  readonly cause: "retention" | "damage";
  /** True if the reader was notified. */
  readonly reported: boolean;
  readonly position: Offset;
  readonly floor: Offset;
  readonly at: Nanoseconds;
}

export interface PositionLoss {
  readonly reader: string;
  readonly channel: string;
  /** As of the last loss. */
  kind: Passing["kind"];
  cause: Passing["cause"];
  lastPosition: Offset;
  lastFloor: Offset;
  lastSeen: Nanoseconds;
  /** True if the reader was notified each time. */
  reported: boolean;
  count: number;
  recordsMissed: number;
}

/**
 * A table of the readers whose unread records were deleted or lost. Its size is limited. When
 * it is full, it keeps the readers that lost the most records.
 */
export class PositionLosses {
  readonly #losses = new Map<string, PositionLoss>();
  /**
   * Counts how often a reader was left out of `#losses` because that map was full. Removing a
   * reader to make room for another counts too, so one reader can be counted several times.
   */
  untracked = 0;

  constructor(private readonly most = MOST_LOSSES) {}

  get size(): number {
    return this.#losses.size;
  }

  values(): IterableIterator<PositionLoss> {
    return this.#losses.values();
  }

  /** The reader's name is truncated to `longest` bytes. */
  add(passing: Passing, longest: number): void {
    const { channel, kind, cause, reported, position, floor, at } = passing;
    const reader = cutToBytes(passing.reader, longest);
    const key = `${channel}\0${reader}`;
    const missed = floor - position;
    const known = this.#losses.get(key);
    if (known !== undefined) {
      known.kind = kind;
      known.cause = cause;
      known.lastPosition = position;
      known.lastFloor = floor;
      known.lastSeen = at;
      known.reported &&= reported;
      known.count++;
      known.recordsMissed += missed;
      return;
    }
    if (this.#losses.size >= this.most && !this.#makeRoom(missed)) return;
    this.#losses.set(key, {
      reader,
      channel,
      kind,
      cause,
      lastPosition: position,
      lastFloor: floor,
      lastSeen: at,
      reported,
      count: 1,
      recordsMissed: missed,
    });
  }

  #makeRoom(missed: number): boolean {
    this.untracked++;
    let least: string | undefined;
    let leastMissed = missed;
    for (const [key, { recordsMissed }] of this.#losses) {
      if (recordsMissed >= leastMissed) continue;
      least = key;
      leastMissed = recordsMissed;
    }
    return least !== undefined && this.#losses.delete(least);
  }
}
