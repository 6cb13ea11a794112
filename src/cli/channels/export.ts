/** `--export`: writes the records of a stored channel as JSON Lines. */
import { readRecordRange, type RecordRange } from "../../http/records/parameters.ts";
import { recordJson } from "../../http/records/record_json.ts";
import { ReadRefusal } from "../../http/records/refusals.ts";
import { bufferCollector } from "../../platform/memory/garbage.ts";
import { visible } from "../../platform/text/visible.ts";
import { systemClock as clock } from "../../platform/time/clock.ts";
import {
  type ChannelCounters,
  type ChannelData,
  isOwnStore,
  OvertakenByRetention,
} from "../../storage/channels/channel_data.ts";
import { ERASED_TOPIC, isLost } from "../../storage/logs/erased.ts";
import { matchesAny } from "../../storage/index/selector.ts";
import { CLOSED_DEAD_LETTERS } from "../../storage/notes/broker_kinds.ts";
import { parseNote } from "../../storage/notes/kind.ts";
import type { Offset, StoredRecord } from "../../storage/record.ts";
import { DEAD_LETTER_SUFFIX } from "../../topics/dead_letter.ts";
import { counted } from "../../platform/text/counted.ts";
import type { OutputStreams } from "../streams.ts";
import type { ExportCommand } from "./arguments.ts";
import { type ExportRange, exportRange, wereHandled } from "./range.ts";
import { readChannels, type ReadingStreams, snapshotAge } from "./reading.ts";

/** The output is written in pieces of about this many characters. */
const PIECE_LENGTH = 64 * 1024;
const MOST_NAMED = 20;

/** JSON escapes only the control characters below the space, and a terminal obeys others too. */
const BEYOND_ASCII = /[\x7f-\uffff]/;

export async function exportChannel(command: ExportCommand, on: OutputStreams): Promise<number> {
  let wanted: RecordRange;
  try {
    wanted = readRecordRange(command, Infinity, clock.wall(), "--");
  } catch (error) {
    if (!(error instanceof ReadRefusal)) throw error;
    on.stderr(`saguin: ${visible(error.message)}\n`);
    return 1;
  }
  return await readChannels(command.source, on, async (source, streams) => {
    const channel = isOwnStore(command.channel) ? undefined : await source.channel(command.channel);
    if (channel === undefined) {
      const known = (await source.names()).join(", ") || "none";
      throw new Error(`it has no channel ${command.channel}; it has ${known}`);
    }
    if (source.savedAt !== undefined) streams.note(snapshotAge(source.savedAt));
    const range = await exportRange(source, channel, wanted).catch((error) => {
      if (!(error instanceof ReadRefusal)) throw error;
      throw new Error(error.message.replace(/\. Start again.*/, `; ${extentOf(channel)}`));
    });
    if (range.from >= range.end && wanted.from?.kind === "time" && range.from < channel.next) {
      streams.note(
        `the record at offset ${range.from} is already later than that range; records that were ` +
          "imported behind it, or stored after the clock went back, are found only by their offsets",
      );
    }
    if (range.deletedUntil !== undefined) {
      const until = new Date(range.deletedUntil).toISOString();
      streams.note(
        `the export may lack records, because some with times up to ${until} are deleted`,
      );
    }
    const closed = await closedLetters(source, channel);
    const work = new ChannelExport(channel, range, wanted.filters, closed, streams);
    return await work.run(source, (wanted.from?.kind ?? "floor") === "floor");
  });
}

function extentOf({ name, floor, next }: ChannelCounters): string {
  const has = floor === next ? "is empty" : `has the offsets ${floor} to ${next - 1}`;
  return `channel ${name} ${has}, and --from 0 starts at its oldest record`;
}

/** Returns the ranges of the dead letters that an operator has retried or purged. */
async function closedLetters(source: ChannelData, { name, next }: ChannelCounters) {
  if (!name.endsWith(DEAD_LETTER_SUFFIX)) return [];
  const note = await source.value(CLOSED_DEAD_LETTERS.store, `closed/${name}`);
  const ranges = (note && parseNote(CLOSED_DEAD_LETTERS, note.message)) ?? [];
  // The broker also ignores a list that reaches beyond the log, which is of earlier data.
  const end = (await source.channel(name))?.next ?? next;
  return ranges.every((range) => range[1] <= end) ? ranges : [];
}

class ChannelExport {
  #piece = "";
  readonly #counts = { written: 0, faults: 0, lost: 0, closed: 0 };

  constructor(
    private readonly channel: ChannelCounters,
    private readonly range: ExportRange,
    private readonly filters: readonly string[] | undefined,
    private readonly closed: readonly (readonly [from: Offset, end: Offset])[],
    private readonly streams: ReadingStreams,
  ) {}

  /**
   * Goes on behind damage, so that all that is sound is saved. Returns the exit code.
   * @param atFloor true if the oldest record was asked for, whichever that is at the first read
   */
  async run(source: ChannelData, atFloor: boolean): Promise<number> {
    try {
      for (let from = this.range.from; from < this.range.end;) {
        try {
          await this.#copy(source, from);
          break;
        } catch (error) {
          if (!(error instanceof OvertakenByRetention)) throw error;
          const wereWanted = !atFloor || this.#counts.written > 0;
          if (wereWanted && !await wereHandled(source, this.channel.name, error.from)) {
            this.#fault(error.message);
          }
          from = error.floor;
        }
      }
    } finally {
      this.#flush();
    }
    this.#sayWhatIsLeftOut();
    return this.#counts.faults === 0 ? 0 : 1;
  }

  async #copy(source: ChannelData, from: Offset): Promise<void> {
    const { channel, range: { end }, filters } = this;
    const collectBuffers = bufferCollector();
    for await (const page of source.pages(channel, { from, end, filters })) {
      for (const found of page) {
        if ("damage" in found) this.#fault(found.damage);
        else if (this.#takes(found)) this.#write(found);
      }
      const last = page.at(-1);
      const place = channel.kind !== "latest" && last !== undefined && "offset" in last
        ? `, at offset ${last.offset} of ${end - 1}`
        : "";
      this.streams.progress(`exported ${this.#counts.written} records${place}`);
      if (collectBuffers()) await new Promise((resolve) => setTimeout(resolve));
    }
  }

  #takes({ offset, message }: StoredRecord): boolean {
    const { topic, timestamp } = message;
    const { since = 0n, before } = this.range;
    if (isLost(message)) this.#counts.lost++;
    if (this.channel.kind === "append" && topic === ERASED_TOPIC) return false;
    if (timestamp < since || before !== undefined && timestamp >= before) return false;
    if (this.filters !== undefined && !matchesAny(this.filters, topic)) return false;
    const isClosed = this.closed.some(([from, end]) => offset >= from && offset < end);
    if (isClosed) this.#counts.closed++;
    return !isClosed;
  }

  #write(record: StoredRecord): void {
    for (const part of recordJson(record, clock)) {
      if (this.#piece.length >= PIECE_LENGTH) this.#flush();
      this.#piece += BEYOND_ASCII.test(part) ? visible(part) : part;
    }
    this.#piece += "\n";
    this.#counts.written++;
  }

  #flush(): void {
    const piece = this.#piece;
    this.#piece = "";
    if (piece !== "") this.streams.write(piece);
  }

  #fault(sentence: string): void {
    this.#flush();
    if (++this.#counts.faults <= MOST_NAMED) this.streams.note(sentence);
  }

  #sayWhatIsLeftOut(): void {
    const { written, faults, lost, closed } = this.#counts;
    const { note } = this.streams;
    const records = (count: number) => counted(count, "record", "records");
    if (closed > 0) note(`left out ${records(closed)} that an operator has retried or purged`);
    if (lost > 0) note(`an earlier salvage has lost ${records(lost)} of this range`);
    if (faults === 0) return;
    const places = counted(faults, "place", "places");
    note(`the export is incomplete: it has ${records(written)}, and lacks others in ${places}`);
  }
}
