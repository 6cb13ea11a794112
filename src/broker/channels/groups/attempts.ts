import { errorText } from "../../../platform/log/log.ts";
import { logAndWait } from "../../../platform/async/retry.ts";
import { storeRows } from "../../../storage/notes/rows.ts";
import type { Offset, StoredRecord } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import type { Session } from "../../session/session.ts";
import type { AppendChannel } from "../append/channel.ts";
import { deadLetter } from "../queue/dead_letter.ts";

export interface AttemptLimit {
  readonly maxAttempts: number;
  readonly into: AppendChannel;
  /** Goes before a failed record's topic to form its dead-letter topic. It ends with a slash. */
  readonly prefix: string;
}

interface RecordAttempts {
  deliveries: number;
  /** The number of deliveries that ended because the member's connection was lost. */
  failures: number;
}

/**
 * Detects poison messages in a consumer group: records that crash or hang the member that receives
 * them. It counts each record's unacknowledged deliveries. The counts cover one channel and are
 * kept only in memory.
 *
 * A member that crashes usually has many records in flight, and any of them may be the cause. If
 * the number of attempts is limited, these records are redelivered one at a time. A record is
 * dead-lettered only if it was the member's only record in flight.
 */
export class GroupAttempts {
  readonly #records = new Map<Offset, RecordAttempts>();
  /**
   * The number of records that may have crashed a member of the group. A record counts if a
   * member's connection was lost while the record was in flight.
   */
  #suspects = 0;
  /**
   * The number of records in flight to each member of the consumer group. `count` is the current
   * number, and `most` is the highest since `count` was last 0.
   */
  readonly #inFlight = new Map<Session, { count: number; most: number }>();
  readonly #holders = new Map<Offset, Session>();

  constructor(private readonly maxAttempts: number | undefined) {}

  /** Returns the number of the next delivery of the record at `offset`, starting at 1. */
  next(offset: Offset): number {
    return this.#records.size === 0 ? 1 : (this.#records.get(offset)?.deliveries ?? 0) + 1;
  }

  admits(session: Session): boolean {
    return this.#suspects === 0 || !this.#inFlight.has(session);
  }

  sent(offset: Offset, session: Session): void {
    if (this.maxAttempts === undefined) return;
    const flight = this.#inFlight.get(session) ?? { count: 0, most: 0 };
    flight.most = Math.max(flight.most, ++flight.count);
    this.#inFlight.set(session, flight);
    this.#holders.set(offset, session);
  }

  /**
   * Returns true if the record was the group member's only in-flight record during the whole
   * delivery.
   */
  #landed(offset: Offset): boolean {
    const session = this.#holders.get(offset);
    if (session === undefined) return false;
    this.#holders.delete(offset);
    const flight = this.#inFlight.get(session)!;
    if (--flight.count === 0) this.#inFlight.delete(session);
    return flight.most === 1;
  }

  /**
   * Counts a delivery that ended without an acknowledgement. Returns true if the record has no
   * attempts left.
   * @param lost true if the member's connection was lost, or was closed because the member hung
   */
  returned(offset: Offset, lost: boolean): boolean {
    const alone = this.#landed(offset);
    const attempts = this.#records.get(offset) ?? { deliveries: 0, failures: 0 };
    this.#records.set(offset, attempts);
    attempts.deliveries++;
    if (!lost || this.maxAttempts === undefined) return false;
    if (attempts.failures++ === 0) this.#suspects++;
    return alone && attempts.failures >= this.maxAttempts;
  }

  finished(offset: Offset): void {
    if (this.#holders.size > 0) this.#landed(offset);
    if (this.#records.size === 0) return;
    if (this.#records.get(offset)?.failures) this.#suspects--;
    this.#records.delete(offset);
  }

  passed(floor: Offset): void {
    for (const offset of this.#records.keys()) {
      if (offset < floor && !this.#holders.has(offset)) this.finished(offset);
    }
  }
}

interface FailedRecord {
  readonly record: StoredRecord;
  readonly channel: AppendChannel;
  readonly group: string;
  readonly attempts: number;
  /**
   * Returns false if copying the record to the dead-letter channel has been cancelled. That happens
   * when the group is closed or its position is moved.
   */
  wanted(): boolean;
}

/**
 * A failed write is retried until it succeeds or the consumer group no longer needs the record.
 * Does not copy a record that is already in the dead-letter channel.
 */
export async function storeDeadRecord(
  { record, channel, group, attempts, wanted }: FailedRecord,
  { into, prefix }: AttemptLimit,
  context: Context,
): Promise<void> {
  const names = { channel: channel.name, group, offset: record.offset, attempts };
  if (channel === into) {
    return context.log.warn("a group skipped a dead letter that made its members fail", names);
  }
  const at = context.clock.wall();
  const job = { ...record, attempts, firstDelivered: 0n, lastDelivered: 0n };
  const failure = { queue: channel.name, filter: "#", reason: "attempts_exhausted", at } as const;
  const { headers, properties, ...rest } = deadLetter(job, failure);
  const message = {
    ...rest,
    topic: prefix + record.message.topic,
    headers: [...headers, ["saguin-dlq-group", group] as const],
    // The dead letter is kept and delivered as a new record, whatever the original's age and QoS.
    properties: { ...properties, messageExpiry: undefined },
    timestamp: at,
    qos: 1 as const,
  };
  while (wanted()) {
    const row = { kind: "append" as const, store: into.store, message, offset: 0 };
    try {
      await storeRows(into.provider, [row]);
    } catch (error) {
      await logAndWait(
        "cannot store a dead letter of a group; it is tried again",
        { ...names, error: errorText(error) },
        context,
      );
      continue;
    }
    into.recorded(row.offset, message);
    return context.log.warn("moved a record of a group to the dead-letter channel", {
      ...names,
      letter: row.offset,
    });
  }
}
