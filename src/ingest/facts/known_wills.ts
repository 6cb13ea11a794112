/** What is in memory of the Wills of one table. */
import { columnsOf, indexesOf, type IngestTable } from "../../config/ingest/table.ts";
import { adjustForClockStep, type Nanoseconds, toMilliseconds } from "../../platform/time/clock.ts";
import type { Cell } from "../../storage/contract/ingest.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import type { TABLE_WILL } from "../../storage/notes/table_kinds.ts";
import type { BorrowedMessage } from "../../storage/record.ts";
import { crc32c } from "../../storage/hashes/crc32c.ts";
import { RowValues } from "../../storage/tables/column_values.ts";
import { documentOf } from "../../storage/tables/document.ts";
import { LONGEST_READ_BYTES } from "../payloads/decoded.ts";
import { readSparkplugTopic } from "../payloads/sparkplug_topic.ts";

export type WillNote = NoteOf<typeof TABLE_WILL>;

const LONGEST_NOTED_CELL = 200;

const NONE: readonly KnownWill[] = [];

export class KnownWill {
  /** Its row's `_id`, once a query has looked for it. */
  id: number | undefined;
  /** The Will that counts again if storage refuses this one. */
  replaced: KnownWill | undefined;
  isRefused = false;
  /** True if nothing has arrived from its sender since, so that a query need not look for it. */
  isQuiet: boolean;
  /** True until a write is under way that takes `quiet` out of its stored note. */
  isNotedQuiet: boolean;
  readonly note: Omit<WillNote, "quiet">;

  /** @param key a checksum that tells it from the other Wills of its topic, a slash, and the topic */
  constructor(
    readonly key: string,
    { kind, cells, quiet = false }: WillNote,
    readonly stamp: Nanoseconds,
    /** False until storage has answered. */
    public isSettled: boolean,
  ) {
    this.note = { kind, cells };
    this.isQuiet = this.isNotedQuiet = quiet;
  }

  /** A device's next Will replaces its last, but the devices that share a topic each keep theirs. */
  static of(table: IngestTable, row: BorrowedMessage, kind: WillNote["kind"]): KnownWill {
    const cells = kind === "outdated" ? {} : cellsOf(table, row);
    const naming = namingCells(table, kind === "will" ? cells : {});
    const name = kind === "outdated" ? `${row.timestamp}` : `${naming}`;
    // The topic may be a slice of a larger text, which the copy does not keep in memory.
    const key = structuredClone(`${crc32c(new TextEncoder().encode(name))}/${row.topic}`);
    return new KnownWill(key, { kind, cells, quiet: true }, row.timestamp, false);
  }

  get topic(): string {
    return this.key.slice(this.key.indexOf("/") + 1);
  }

  get receivedAt(): number {
    return toMilliseconds(adjustForClockStep(this.stamp));
  }

  /** Returns undefined if the Will has no value for this column of the payload. */
  cell(column: string): string | undefined {
    return Object.hasOwn(this.note.cells, column) ? this.note.cells[column] : undefined;
  }
}

export class TableWills {
  /** By key, oldest first. */
  readonly all = new Map<string, KnownWill>();
  /** By topic, the last one that is not outdated. */
  readonly #last = new Map<string, KnownWill>();
  /** Those of `#last` that are on the topic of a Sparkplug death, by their senders. */
  readonly #deaths = new Map<string, KnownWill>();
  /** The keys of the outdated NDEATHs. */
  readonly outdated = new Set<string>();

  add(will: KnownWill): void {
    this.all.delete(will.key);
    this.all.set(will.key, will);
    if (will.note.kind === "outdated") return void this.outdated.add(will.key);
    this.#last.set(will.topic, will);
    const { kind, sender } = readSparkplugTopic(will.topic);
    if (kind === "DEATH") this.#deaths.set(sender, will);
  }

  /** A refused Will stays if it has replaced none, since alerts go on while storage fails. */
  settle(will: KnownWill, isStored: boolean): void {
    while (will.replaced?.isRefused) will.replaced = will.replaced.replaced;
    will.isSettled = true;
    will.isRefused = !isStored;
    if (isStored) will.replaced = undefined;
    else if (will.replaced && this.all.get(will.key) === will) {
      will.replaced.isQuiet &&= will.isQuiet;
      this.add(will.replaced);
    }
  }

  /** Notes a row. Returns the Wills whose stored notes still say that nothing has followed them. */
  follow(topic: string): readonly KnownWill[] {
    if (this.#last.size === 0) return NONE;
    const last = this.#last.get(topic);
    const wills = followed(NONE, last?.note.kind === "will" ? last : undefined);
    if (this.#deaths.size === 0) return wills;
    const { kind, sender, node } = readSparkplugTopic(topic);
    if (kind !== "BIRTH" && kind !== "DATA") return wills;
    return followed(followed(wills, this.#deaths.get(sender)), this.#deaths.get(node));
  }

  delete(will: KnownWill): void {
    this.all.delete(will.key);
    this.outdated.delete(will.key);
    if (this.#last.get(will.topic) === will) this.#last.delete(will.topic);
    const { sender } = readSparkplugTopic(will.topic);
    if (this.#deaths.get(sender) === will) this.#deaths.delete(sender);
  }

  /** Returns the ids that have been found for the rows of Wills. Sparkplug's deaths are left out. */
  rowIds(): Set<number> {
    return new Set(
      this.all.values().flatMap(({ id, note }) => note.kind === "will" && id ? [id] : []),
    );
  }

  /** Returns when the last Sparkplug death of a topic's sender, or of its node, was received. */
  diedAt(topic: string): number | undefined {
    const will = this.ofSender(topic);
    return will?.note.kind === "death" ? will.receivedAt : undefined;
  }

  /** Returns the last Sparkplug death of a topic's sender itself, whatever its node has done since. */
  ownDeath(topic: string): KnownWill | undefined {
    return this.#deaths.size === 0 ? undefined : this.#deaths.get(readSparkplugTopic(topic).sender);
  }

  /** Returns the last Will that has ended the session of a topic's sender. */
  ofSender(topic: string): KnownWill | undefined {
    if (this.#deaths.size === 0) return this.#last.get(topic);
    const { kind, sender, node } = readSparkplugTopic(topic);
    const own = kind && this.#deaths.get(sender);
    const ofNode = kind && this.#deaths.get(node);
    if (own === undefined || ofNode === undefined) return own ?? ofNode ?? this.#last.get(topic);
    return own.receivedAt > ofNode.receivedAt ? own : ofNode;
  }
}

function followed(others: readonly KnownWill[], will: KnownWill | undefined): readonly KnownWill[] {
  if (!will?.isNotedQuiet) return others;
  will.isQuiet = will.isNotedQuiet = false;
  return [...others, will];
}

/** Returns a value as a note has it. */
export function notedCell(cell: Cell): string | undefined {
  return cell?.toString().slice(0, LONGEST_NOTED_CELL).toWellFormed();
}

function cellsOf(table: IngestTable, { topic, payload }: BorrowedMessage): Record<string, string> {
  const { doc, parsed } = payload.length > LONGEST_READ_BYTES ? { doc: "{}" } : documentOf(payload);
  const values = new RowValues(topic, doc, parsed);
  const cells = columnsOf(table).filter(({ source }) => "path" in source)
    .map((column) => [column.name, notedCell(values.cell(column))]);
  return structuredClone(Object.fromEntries(cells.filter(([, cell]) => cell !== undefined)));
}

/** A number may count the device's messages, so it names a device only if the table looks it up. */
function namingCells(table: IngestTable, cells: Record<string, string>): string[] {
  const keys = [
    ...indexesOf(table).map(({ columns }) => columns),
    table.rollups?.flatMap(({ by }) => by),
  ]
    .flat();
  return columnsOf(table)
    .filter(({ name, type }) => type === "TEXT" || type !== "TIMESTAMP" && keys.includes(name))
    .map(({ name }) => cells[name]);
}
