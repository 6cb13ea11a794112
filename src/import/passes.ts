/** Knows which lines of a file the earlier runs have stored, and whether they read them alike. */
import type { ImportPass } from "../ingest/maintenance/imported.ts";
import { IMPORTED_ID } from "../storage/ingest.ts";
import type { Documents } from "./documents.ts";
import { cited, type FileReading, type ImportFlags, ImportStopped } from "./reading.ts";
import { Topics } from "./topics.ts";

export class EarlierPasses {
  /** The flags of this run, but for `--topic`, which may differ. */
  readonly flags: string;
  /** Covers the readings so far. Other flags do no harm if they lead to the same readings. */
  checksum = 0;
  readonly #rules: { pass: ImportPass; topics: Topics }[];
  readonly #unchecked: Set<ImportPass>;
  #otherTopic: string | undefined;

  constructor(
    private readonly all: readonly ImportPass[],
    private readonly ofOtherFiles: readonly ImportPass[],
    { timeColumn, timeZone, dateOrder, decimal, columns = [] }: ImportFlags,
    private readonly table: string,
    private readonly topics: Topics,
    private readonly documents: Documents,
  ) {
    this.flags = [
      timeColumn && `--time-column '${timeColumn}'`,
      timeZone && `--time-zone ${timeZone}`,
      dateOrder && `--date-order ${dateOrder}`,
      decimal && `--decimal ${decimal}`,
      ...columns.map(([heading, name]) => `--column '${name}=${heading}'`),
    ].filter(Boolean).join(" ");
    this.#rules = all.map((pass) => ({ pass, topics: new Topics(pass) }));
    this.#unchecked = new Set(all.filter(({ read }) => read && read.flags !== this.flags));
  }

  /** The most lines that they can have stored. */
  get lines(): number {
    return this.all.reduce((sum, { read }) => sum + (read?.lines ?? Infinity), 0);
  }

  /** Must be given every reading in order. Returns true if an earlier run has dealt with it. */
  advance(line: number, { at, tags, fields, isShort }: FileReading): boolean {
    this.#add(line, "", `${at}`);
    for (const [tag, text] of tags) this.#add(line, this.documents.columnOfTag(tag)?.name, text);
    for (const [name, json] of fields) this.#add(line, this.documents.columnOf(name)?.name, json);
    this.check(line);
    const topic = this.#rules.find(({ pass, topics }) =>
      line <= pass.line && (pass.read || !isShort) && topics.takes(topics.of(tags))
    )?.topics.of(tags);
    if (topic && topic !== (this.topics.of(tags) ?? topic)) this.#otherTopic ??= topic;
    return topic !== undefined;
  }

  /** Ignores order and quotes, since `--topic` turns a field into a tag. The hash is FNV-1a. */
  #add(line: number, column: string | undefined, cell: string): void {
    const text = `${cell.replaceAll('"', "")} in ${column} of ${line}`;
    let hash = 0x811c9dc5;
    for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
    this.checksum = (this.checksum + hash) | 0;
  }

  /** @throws ImportStopped if a run that ended by `line` has read the file otherwise */
  check(line: number): void {
    for (const pass of this.#unchecked) {
      if (line < pass.line) continue;
      this.#unchecked.delete(pass);
      const { checksum, lines, flags } = pass.read!;
      if (checksum === this.checksum) continue;
      throw new ImportStopped(
        `an earlier import has stored ${lines} of its lines, and read them otherwise, with ` +
          `${flags || "no flags"}. To keep them, use the same flags. To correct them, ` +
          `${this.#undo(this.all)}, and import the file again. ` +
          "To store its lines a second time, add an empty line to it",
      );
    }
  }

  /** Returns the sentences that end the summary. */
  advice(own: ImportPass | undefined): string[] {
    const passes = this.all.concat(own ?? []);
    return [
      this.#otherTopic && `The earlier rows keep other topics, such as ${cited(this.#otherTopic)}.`,
      this.lines === Infinity &&
      "The earlier import did not note its flags. With others, it has stored other or fewer rows.",
      passes.some(({ ids }) => !ids || ids[0] <= ids[1]) &&
      `To take the file back, ${this.#undo(passes)}`,
    ].filter((text) => typeof text === "string");
  }

  #undo(passes: readonly ImportPass[]): string {
    const request = (ids: string) =>
      `DELETE /v1/operations/ingest/${this.table}${ids}?_message_id=${IMPORTED_ID}`;
    if (passes.some(({ ids }) => !ids)) {
      return `undo all imports into the table with ${request("")}`;
    }
    const ranges = passes.map(({ ids }) => ids!);
    const first = ranges[0][0];
    const last = ranges.at(-1)![1];
    // Only a single request can empty a bucket in which the rows of two runs have expired.
    const isOtherBetween = this.ofOtherFiles.some(({ ids, read }) =>
      ids ? ids[0] <= last && ids[1] >= first : read !== undefined
    );
    const joined = isOtherBetween || ranges.some(([from, to]) => to < from)
      ? ranges
      : [[first, last]];
    return `send the broker ${joined.map((ids) => request(`/${ids.join("-")}`)).join(" and ")}`;
  }
}
