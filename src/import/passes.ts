/** Knows which lines of a file the earlier runs have stored, and whether they read them alike. */
import type { ImportPass } from "../ingest/maintenance/imported.ts";
import { IMPORTED_ID } from "../storage/contract/ingest.ts";
import type { Documents } from "./documents.ts";
import { cited, type FileReading, type ImportFlags, ImportStopped } from "./reading.ts";
import { shellWord } from "../platform/text/for_shell.ts";
import { type TopicChoice, Topics } from "./topics.ts";

const ruleOf = ({ templates, filters }: TopicChoice) => JSON.stringify([templates, filters]);

export class EarlierPasses {
  /** The flags of this run, but for `--topic`, which may differ. */
  readonly flags: string;
  /** Covers the readings so far. Other flags do no harm if they lead to the same readings. */
  checksum = 0;
  /** `storable` counts the lines of a pass that this run would store. */
  readonly #rules: { pass: ImportPass; topics: Topics; storable: number }[];
  readonly #lastLine: number;
  readonly #unchecked: Set<ImportPass>;
  #otherTopic: string | undefined;

  constructor(
    private readonly all: readonly ImportPass[],
    private readonly ofOtherFiles: readonly ImportPass[],
    { timeColumn, clockColumn, timeZone, dateOrder, decimal, columns = [] }: ImportFlags,
    private readonly table: string,
    private readonly topics: Topics,
    private readonly documents: Documents,
  ) {
    this.flags = [
      timeColumn && `--time-column '${timeColumn}'`,
      clockColumn && `--time-column ${shellWord(clockColumn)}`,
      timeZone && `--time-zone ${timeZone}`,
      dateOrder && `--date-order ${dateOrder}`,
      decimal && `--decimal ${decimal}`,
      ...columns.map(([heading, name]) => `--column '${name}=${heading}'`),
    ].filter(Boolean).join(" ");
    this.#rules = all.map((pass) => ({ pass, topics: new Topics(pass), storable: 0 }));
    this.#lastLine = Math.max(0, ...all.map(({ line }) => line));
    this.#unchecked = new Set(all.filter(({ read }) => read && read.flags !== this.flags));
  }

  /** The most lines that they can have stored. */
  get lines(): number {
    return this.all.reduce((sum, { read }) => sum + (read?.lines ?? Infinity), 0);
  }

  /** True if one of them had the topics and, as far as it has noted them, the flags of this run. */
  get hasSameCommand(): boolean {
    return this.all.some((pass) =>
      (pass.read?.flags ?? this.flags) === this.flags && ruleOf(pass) === ruleOf(this.topics.rule)
    );
  }

  /** True if this run may add lines between theirs, which is before `check` can judge them. */
  get mayHaveGaps(): boolean {
    return this.all.some((pass) => pass.read && ruleOf(pass) !== ruleOf(this.topics.rule));
  }

  /**
   * Must be given every reading in order. Returns its topic if an earlier run has dealt with it.
   * @param isStorable false if its time or its lack of values keeps it out of the table
   */
  advance(
    line: number,
    { at, tags, fields, isShort }: FileReading,
    isStorable: boolean,
  ): string | undefined {
    this.#add(line, "", `${at}`);
    for (const [tag, text] of tags) this.#add(line, this.documents.columnOfTag(tag)?.name, text);
    for (const [name, json] of fields) this.#add(line, this.documents.columnOf(name)?.name, json);
    const rule = this.#rules.find(({ pass, topics }) =>
      line <= pass.line && (pass.read || !isShort) && topics.takes(topics.of(tags))
    );
    if (rule && isStorable) rule.storable++;
    this.check(line);
    const topic = rule?.topics.of(tags);
    if (topic && topic !== (this.topics.of(tags) ?? topic)) this.#otherTopic ??= topic;
    return topic;
  }

  /** Ignores order and quotes, since `--topic` turns a field into a tag. The hash is FNV-1a. */
  #add(line: number, column: string | undefined, cell: string): void {
    const text = `${cell.replaceAll('"', "")} in ${column} of ${line}`;
    let hash = 0x811c9dc5;
    for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
    this.checksum = (this.checksum + hash) | 0;
  }

  /** @throws ImportStopped if a run that ended by `line` has read the file otherwise, or less of it */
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
    if (line < this.#lastLine) return;
    // A note has only the number of stored lines, so the missing ones cannot simply be added.
    let missing = 0;
    for (const { pass, storable } of this.#rules) {
      missing += storable - (pass.read?.lines ?? storable);
    }
    if (missing <= 0) return;
    throw new ImportStopped(
      `an earlier import left out ${missing} of its first ${this.#lastLine} lines, which can be ` +
        "stored now and are still missing. Unless you have imported them from another file, " +
        "take this one back, and then import it again. " +
        `To take the file back, ${this.#undo(this.all)}`,
    );
  }

  /** Returns the sentences that end the summary. */
  advice(own: ImportPass | undefined): string[] {
    const passes = this.all.concat(own ?? []);
    return [
      this.#otherTopic && `The earlier rows keep other topics, such as ${cited(this.#otherTopic)}.`,
      this.lines === Infinity &&
      "The earlier import did not note its flags. With others, it has stored other or fewer rows. " +
        "Lines that it could not read are still missing.",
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
