/** Reads the rows that a topic or a Sparkplug sender got last, for the list of devices. */
import type { Column } from "../../config/ingest/table.ts";
import { type SparkplugSender, sparkplugSender } from "../../ingest/facts/sender.ts";
import { movedValuesOf } from "../../ingest/payloads/invalid_values.ts";
import {
  isBacklogRow,
  isHistoricalRow,
  isOutdatedRow,
} from "../../ingest/payloads/sparkplug_marks.ts";
import type { IngestQuery, IngestStore } from "../../storage/contract/ingest.ts";
import { RowValues } from "../../storage/tables/column_values.ts";
import { FIRST_VALID_TIME } from "../../storage/tables/times.ts";

/** The most rows that are read of one birth. */
const ROWS_OF_A_BIRTH = 500;
/** The most rows that are read in a search for a death or a value. */
const FEW_ROWS = 20;

export interface RecentRow {
  readonly id: number;
  readonly receivedAt: number;
  /** The value of the query's time column, or else the time of receipt. */
  readonly at: number;
  readonly doc: string;
  readonly values: RowValues;
  /** Those that are implausible or of bad quality, if it has any. */
  readonly invalid?: RowValues;
}

export interface RecentRows {
  /** The row whose values count most comes first. */
  readonly rows: readonly RecentRow[];
  /** False if a higher limit would give more. */
  readonly isAll: boolean;
  /** The rows of the last birth, if data that was not read came after it. */
  readonly distantBirth?: readonly RecentRow[];
  /** False for a sender with only births and deaths, of which nothing more is due. */
  readonly reports?: boolean;
  /** When the death arrived that ended the sender's last session. */
  readonly diedAt?: number;
}

const SENT_AT = { path: ["timestamp"], decimalComma: false };

const has = ({ values }: RecentRow, key: string) =>
  values.found({ path: [key], decimalComma: false }) !== null;

const isDecoded = (row: RecentRow) => !has(row, "payload_b64");

/** As in alerts, a time that is ahead or from an unset clock counts as the time of receipt. */
const plausibleTime = ({ at, receivedAt }: RecentRow) =>
  at < FIRST_VALID_TIME ? receivedAt : Math.min(at, receivedAt);

export class RecentReader {
  /** Births and deaths by their topics, since the devices of a node share its death. */
  readonly #known = new Map<string, Promise<RecentRow[]>>();

  constructor(
    private readonly store: IngestStore,
    private readonly table: number,
    private readonly time: Column | undefined,
    private readonly bySender: boolean,
  ) {}

  async of(topic: string, limit: number): Promise<RecentRows> {
    const { rows, next } = await this.#read({ topic, limit });
    const isAll = next === undefined;
    const sender = this.bySender ? sparkplugSender(topic) : undefined;
    if (sender === undefined) return { rows: rows.sort((a, b) => b.at - a.at), isAll };
    return await this.#ofSender(sender, rows.filter(isDecoded), isAll);
  }

  /**
   * Looks for a value in the data that came after a birth. Returns null if there is none, and
   * undefined if the search was too long.
   */
  async changeAfter(birth: RecentRow, topic: string, { name, type }: Column) {
    const least = type === "TEXT" ? "" : Number.MIN_SAFE_INTEGER;
    const conditions = [{ column: name, is: ">=", value: least } as const];
    const from = birth.receivedAt;
    const { rows, next } = await this.#read({ topic, conditions, from, limit: FEW_ROWS });
    const later = rows.filter(({ id, doc }) => id > birth.id && !isHistoricalRow(doc));
    return later.sort((a, b) => plausibleTime(b) - plausibleTime(a)).at(0) ??
      (next === undefined ? null : undefined);
  }

  /** A birth outranks all that arrived before it, and so does a death, whatever their times are. */
  async #ofSender(sender: SparkplugSender, data: RecentRow[], isAll: boolean): Promise<RecentRows> {
    const birth = await this.#known.getOrInsertComputed(
      sender.topicOf("BIRTH"),
      (topic) => this.#lastBirth(topic),
    );
    const bornId = birth.at(-1)?.id ?? 0;
    const isDistant = !isAll && data.every(({ id }) => id > bornId);
    const births = new Set(birth);
    // A node may send the history of an outage after its birth, and date its data by another clock.
    const rank = (row: RecentRow) =>
      row.id < bornId ? 0 : isHistoricalRow(row.doc) ? 1 : births.has(row) ? 2 : 3;
    const rows = (isDistant ? data.filter((row) => rank(row) === 3) : [...data, ...birth])
      .sort((a, b) => rank(b) - rank(a) || plausibleTime(b) - plausibleTime(a) || b.id - a.id);
    const deaths = await Promise.all(
      sender.deaths.map((each) =>
        this.#known.getOrInsertComputed(each, (topic) => this.#deaths(topic))
      ),
    );
    const live = data.filter(({ doc }) => !isBacklogRow(doc));
    const heardId = Math.max(birth[0]?.id ?? 0, ...live.map(({ id }) => id));
    const [death] = deaths.flat().filter(({ id }) => id > heardId).sort((a, b) => a.id - b.id);
    return {
      rows,
      isAll,
      distantBirth: isDistant ? birth : undefined,
      reports: data.length > 0,
      diedAt: death?.receivedAt,
    };
  }

  /** A birth can be large, so older ones are read only if the last is a repeat or cannot be decoded. */
  async #lastBirth(topic: string): Promise<RecentRow[]> {
    for (const limit of [2, FEW_ROWS]) {
      const { rows, next } = await this.#read({ topic, limit });
      const last = rows.find(isDecoded);
      const isDated = last && Number(last.values.found(SENT_AT)) >= FIRST_VALID_TIME;
      const first = isDated ? rows.findLast(({ doc }) => doc === last.doc) : last;
      const isWhole = next === undefined || limit === FEW_ROWS;
      if (!isWhole && (first === undefined || first !== last)) continue;
      if (first === undefined) break;
      const at = { from: first.receivedAt, to: first.receivedAt + 1 };
      return (await this.#read({ topic, ...at, limit: ROWS_OF_A_BIRTH })).rows.filter(isDecoded);
    }
    return [];
  }

  async #deaths(topic: string): Promise<RecentRow[]> {
    const { rows } = await this.#read({ topic, limit: FEW_ROWS });
    return rows.filter((row) => isDecoded(row) && !isOutdatedRow(row.doc));
  }

  /** The rows begin with the one that arrived last. */
  async #read(query: Partial<IngestQuery> & { topic: string; limit: number }) {
    const { table, time } = this;
    const answer = await this.store.query({ table, conditions: [], ...query });
    const rows = answer.rows.filter(({ isJson }) => isJson).map(({ id, receivedAt, doc }) => {
      const parsed = JSON.parse(doc);
      const values = new RowValues(query.topic, doc, parsed);
      const part = movedValuesOf(parsed);
      const invalid = part && new RowValues(query.topic, JSON.stringify(part), part);
      const at = Number((time && values.cell(time)) ?? receivedAt);
      return { id, receivedAt, doc, values, invalid, at };
    });
    return { rows, next: answer.next };
  }
}
