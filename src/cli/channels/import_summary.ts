/** The sentences with which an import into a channel, or its dry run, ends. */
import type { ChannelConfiguration, Configuration } from "../../config/configuration.ts";
import type { ImportBatches } from "../../import/records/batches.ts";
import { type EarlierRecords, RetentionForecast } from "../../import/records/retention.ts";
import {
  fromMilliseconds,
  isFromTheFuture,
  type Nanoseconds,
  systemClock,
} from "../../platform/time/clock.ts";
import { type Message, recordSize } from "../../storage/record.ts";
import { moment } from "../../storage/snapshot/encoding/file_header.ts";
import { intersects } from "../../topics/filter.ts";
import { counted } from "../../platform/text/counted.ts";
import { type ListedReader, readersOf } from "./readers.ts";

const MOST_NAMED = 10;

/** A time in seconds is read as one of that year. */
const END_OF_1970 = fromMilliseconds(Date.UTC(1971, 0));

export class ImportSummary {
  records = 0;
  bytes = 0;
  #times: [oldest: Nanoseconds, newest: Nanoseconds] | undefined;
  readonly #retention: RetentionForecast;

  constructor(
    private readonly configuration: Configuration,
    private readonly channel: ChannelConfiguration,
    most: number,
  ) {
    this.#retention = new RetentionForecast(channel, systemClock.wall(), most);
  }

  add(messages: readonly Message[]): void {
    for (const message of messages) {
      const time = message.timestamp;
      const times = this.#times ??= [time, time];
      if (time < times[0]) times[0] = time;
      if (time > times[1]) times[1] = time;
      this.records++;
      this.bytes += recordSize(message);
      this.#retention.add(message);
    }
  }

  outcome(verb: string, { counts: { repeated, outdated }, known }: ImportBatches): string[] {
    const records = (count: number) => counted(count, "record", "records");
    const range = this.#times &&
      `: ${this.bytes} bytes, from ${this.#times.map(moment).join(" to ")}`;
    const sentences = [`${verb} ${records(this.records)} into ${this.channel.name}${range ?? ""}.`];
    if (repeated > 0) {
      const earlier = known.isSameFile ? "an earlier import of this file" : "an earlier import";
      sentences.push(`Skipped ${records(repeated)} that ${earlier} has stored.`);
    }
    if (outdated > 0) {
      sentences.push(`Skipped ${records(outdated)}, because the same or a newer value stays.`);
    }
    return sentences;
  }

  async consequences(earlier: EarlierRecords): Promise<string[]> {
    if (this.#times === undefined) return [];
    const { channel, configuration: { ingest } } = this;
    const [oldest, newest] = this.#times;
    const { sentences, earlierFloor } = await this.#retention.outcome(earlier);
    const { data, floor, next } = earlier;
    if (channel.type === "append" && data !== undefined) {
      const readers = earlierFloor > floor ? await readersOf(data, earlier) : [];
      sentences.push(...overtaken(readers.filter(({ position }) => position < earlierFloor)));
      // The times of a file are whole milliseconds.
      const newer = await data.firstAtOrAfter(earlier, oldest + 1_000_000n, floor);
      if (newer < next) {
        sentences.push(
          "The channel has newer records before these, at which a search by time stops. " +
            `Read these from offset ${next}.`,
        );
      }
    }
    if (isFromTheFuture(newest, systemClock.wall())) {
      sentences.push("Some of their times lie in the future of this machine's clock.");
    }
    if (oldest < END_OF_1970) {
      sentences.push(
        "Some of their times lie in 1970. If no clock was unset, write time in milliseconds.",
      );
    }
    const fed = (ingest?.routes ?? []).filter((route) =>
      channel.type !== "queue" && channel.filters.some((filter) => intersects(filter, route.filter))
    );
    for (const table of new Set(fed.map(({ table }) => table))) {
      sentences.push(`Table ${table} gets no rows of them, because only a publish makes a row.`);
    }
    return sentences;
  }
}

function overtaken(readers: readonly ListedReader[]): string[] {
  if (readers.length === 0) return [];
  const names = readers.slice(0, MOST_NAMED).map(({ kind, name }) => `${kind} ${name}`);
  if (readers.length > MOST_NAMED) names.push(`and ${readers.length - MOST_NAMED} more`);
  return [
    `Retention will delete earlier records that these have not read: ${names.join(", ")}.`,
  ];
}
