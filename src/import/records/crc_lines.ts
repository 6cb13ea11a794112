/**
 * Finds the lines that 0.5.0 has imported. Its notes have only a CRC-32 of each line (in `marks`), and
 * among many lines some CRCs are equal by chance. So an equal CRC needs a second proof:
 *
 * - the file has the same lines from its beginning as the imported one,
 * - the record that was stored for the CRC has the line's id, time and topic, or
 * - that record is gone, and the line fits the note's witness or stands close to a proven line.
 */
import { hash } from "node:crypto";
import { ERASED_TOPIC } from "../../storage/logs/erased.ts";
import { LINE_CRC_LENGTH, LINE_DIGEST_LENGTH } from "../../storage/notes/broker_kinds.ts";
import type { Message } from "../../storage/record.ts";
import { ImportStopped } from "../reading.ts";
import type { EarlierImportNotes } from "./earlier_notes.ts";
import { type LineHashes, type NotedLines, witnessOf } from "./ledger.ts";
import { isExported, PlaceRange, type RecordLine } from "./line.ts";
import type { ImportTarget } from "./target.ts";

/** Two matches are close if the product of their distances in the file and the note is at most this. */
const CLOSE = 64;

/** The end of a part is compared again with the next, which may have the rest of a note's lines. */
const CARRIED_LINES = 2_000;

/** If chance explains fewer equal CRCs than this, even one is not put down to it. */
const LEAST_CHANCE = 1e-4;

interface CrcLine {
  readonly index: number;
  readonly offset: number;
  readonly crc: number;
  readonly witness: number;
  /** A digest of the id and the topic. */
  readonly heading: string;
  readonly time: Message["timestamp"];
  /** Set if a CRC equals this line's without a proof: alone, or close to another such. */
  doubt: "alone" | "close" | undefined;
}

interface CrcMatch {
  readonly line: CrcLine;
  /** Where the channel stored the record of the CRC. */
  readonly storedAt: number;
  /** Undefined while nothing proves or disproves it. */
  isSame: boolean | undefined;
}

export class CrcLines {
  /** The note that the file has followed from its first line on, and the place in its CRCs. */
  #followed: NotedLines | undefined;
  #at = 0;
  #hasDiverged = false;
  readonly #part: CrcLine[] = [];
  readonly #doubts = {
    alone: { lines: 0, offsets: new PlaceRange() },
    close: { lines: 0, offsets: new PlaceRange() },
  };
  /** The number of equal CRCs that chance alone is expected to cause. */
  #byChance = 0;

  /**
   * @param flags as in `KnownLines`, which this class fills in
   * @param hasRecords false for a `latest` channel, whose import compares each value anyway
   */
  constructor(
    private readonly notes: EarlierImportNotes,
    private readonly target: ImportTarget,
    private readonly flags: Uint8Array,
    private readonly hasRecords: boolean,
  ) {}

  /** Must be given every line in order. */
  async add(line: RecordLine, hashes: LineHashes): Promise<void> {
    const crc = hashes.crc();
    if (!this.#hasDiverged) await this.#follow(crc, hashes);
    if (!this.hasRecords || !isExported(line)) return;
    this.#part.push({
      index: hashes.index,
      offset: hashes.place,
      crc: parseInt(crc, 16) | 0,
      witness: witnessOf(line.message),
      heading: headingOf(line.message),
      time: line.message.timestamp,
      doubt: undefined,
    });
  }

  async #follow(crc: string, hashes: LineHashes): Promise<void> {
    if (!this.#followed?.marks.startsWith(crc, this.#at)) {
      this.#followed = await this.notes.read(hashes.topic());
      this.#at = 0;
      if (this.#followed === undefined || !await this.notes.wasStored(this.#followed)) {
        this.#hasDiverged = true;
        return;
      }
    }
    this.#at += LINE_CRC_LENGTH;
    if (this.#followed.lines === undefined) this.flags[hashes.index] = 1;
  }

  /** Compares the lines since the last call with every note. */
  async compare(isLast: boolean): Promise<void> {
    const part = this.#part;
    const unknown = part.filter(({ index }) => !this.flags[index]).length;
    const byCrc = Map.groupBy(part, ({ crc }) => crc);
    for (const topic of unknown === 0 ? [] : this.notes.withoutDigests) {
      const note = await this.notes.read(topic);
      if (note === undefined) continue;
      this.#byChance += unknown * note.marks.length / LINE_CRC_LENGTH / 2 ** 32;
      const matches = matchesOf(note, byCrc);
      if (matches.every(({ line }) => this.flags[line.index])) continue;
      if (await this.notes.wasStored(note)) await this.#judge(note, matches);
    }
    for (const line of part.splice(0, part.length - (isLast ? 0 : CARRIED_LINES))) {
      if (line.doubt === undefined || this.flags[line.index]) continue;
      this.#doubts[line.doubt].lines++;
      this.#doubts[line.doubt].offsets.add(line.offset);
    }
  }

  async #judge({ end, witness }: NotedLines, all: CrcMatch[]): Promise<void> {
    const records = new Map<number, Pick<CrcLine, "heading" | "time">>();
    const stored = this.target.records(all[0].storedAt, all.at(-1)!.storedAt + 1);
    for await (const { offset, message } of stored) {
      if (message.topic === ERASED_TOPIC) continue;
      records.set(offset, { heading: headingOf(message), time: message.timestamp });
    }
    for (const match of all) {
      const { line, storedAt } = match;
      const record = records.get(storedAt);
      if (record !== undefined) {
        // An earlier time disproves nothing, because a broker corrects stored times of the future.
        if (record.heading !== line.heading || record.time > line.time) match.isSame = false;
        else if (record.time === line.time) match.isSame = true;
      } else if (storedAt === end - 1) match.isSame = witness === line.witness;
      else if (this.flags[line.index]) match.isSame = true;
    }
    for (const run of closeRuns(all.filter(({ isSame }) => isSame !== false))) {
      const isProven = run.some(({ isSame }) => isSame);
      for (const { line } of run) {
        if (isProven) this.flags[line.index] = 1;
        else line.doubt = run.length > 1 ? "close" : line.doubt ?? "alone";
      }
    }
  }

  /**
   * Lines whose CRCs chance explains count as new, or else no large file could be imported.
   * @throws ImportStopped
   */
  refuseDoubts(): void {
    const { alone, close } = this.#doubts;
    const mean = this.#byChance;
    const explained = mean < LEAST_CHANCE ? 0 : mean + 6 * Math.sqrt(mean) + 2;
    if (close.lines === 0 && alone.lines <= explained) return;
    const { lines, offsets: { lowest, highest } } = close.lines > 0 ? close : alone;
    throw new ImportStopped(
      `saguin 0.5.0 has probably imported ${lines} of its lines with offsets from ` +
        `${lowest} to ${highest}, but the channel no longer has the records that would prove it; ` +
        `nothing is stored; leave that whole range out with jq -c 'select(.offset < ${lowest} or ` +
        `.offset > ${highest})', or store every line anew with jq -c '.offset += 1'`,
    );
  }
}

function matchesOf({ marks: crcs, end }: NotedLines, byCrc: Map<number, CrcLine[]>): CrcMatch[] {
  const view = new DataView(Uint8Array.fromHex(crcs).buffer);
  const count = crcs.length / LINE_CRC_LENGTH;
  const matches: CrcMatch[] = [];
  for (let at = 0; at < count; at++) {
    for (const line of byCrc.get(view.getInt32(4 * at)) ?? []) {
      matches.push({ line, storedAt: end - count + at, isSame: undefined });
    }
  }
  return matches;
}

/** Groups the matches that follow each other closely, in both the file and the note. */
function closeRuns(matches: readonly CrcMatch[]): CrcMatch[][] {
  const runs: CrcMatch[][] = [];
  for (const match of matches.toSorted((a, b) => a.line.index - b.line.index)) {
    const last = runs.at(-1)?.at(-1);
    const gap = last ? (match.line.index - last.line.index) * (match.storedAt - last.storedAt) : 0;
    if (gap > 0 && gap <= CLOSE) runs.at(-1)!.push(match);
    else runs.push([match]);
  }
  return runs;
}

function headingOf({ messageId, topic }: Message): string {
  return hash("sha256", `${messageId}\0${topic}`, "base64url").slice(0, LINE_DIGEST_LENGTH);
}
