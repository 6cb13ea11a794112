import type { DatabaseSync } from "node:sqlite";
import { matches } from "../../../../topics/filter.ts";
import { after, rangesOf, type TopicRange } from "../../../index/topic_ranges.ts";
import type {
  DueAnswer,
  Read,
  ValuesAnswer,
  ValueScanStep,
  ValueSetsAnswer,
} from "../../../database/requests/messages.ts";
import {
  LARGE_PAYLOAD_BYTES,
  type MessageRow,
  packRows,
  PAGE_PAYLOAD_SQLITE,
  payloadLength,
  TOPIC_COLUMN,
} from "../../../database/requests/packing.ts";
import type { SelectedRow } from "../../../database/columns/row_mappers.ts";
import { prepareAll, type Statements } from "../connection/connection.ts";
import type { ValueOffsets } from "../bookkeeping/counters.ts";
import { arraysOf, iterate } from "../connection/statements.ts";
import { VALUE_CHECKSUM } from "../../checksums/columns.ts";
import { checkedValue, withoutContent } from "../../checksums/rows.ts";
import { COMMON_FIELDS } from "../../../database/columns/message_fields.ts";
import { messageColumns } from "../../../database/columns/message_sql.ts";

/**
 * The length of the longest topic filter that is converted to a GLOB pattern. SQLite refuses very
 * long patterns, so a longer filter is matched only in JavaScript.
 */
const LONGEST_PATTERN = 1024;

/**
 * The limit on rows per topic filter when several filters are read in one batch. A filter that
 * needs more rows is read separately.
 */
const ROWS_PER_SET = 64;
/** The estimated size in bytes of a stored value without its payload. */
const ROW_BYTES = 256;

export const IN_RANGE = "FROM latest_values WHERE channel = ? AND topic >= ? AND topic < ?";

const INTERVAL_SQL = "CASE WHEN json_valid(props) THEN props ->> 'messageExpiry' END";

/**
 * The SQL expression for the time at which a row's Message Expiry Interval ends. It is NULL if the
 * row has none.
 */
export const EXPIRY_SQL = `timestamp + 1000000000 * ${INTERVAL_SQL}`;

/**
 * An upper bound that is greater than every topic in a SQL comparison. It is a blob, and SQLite
 * sorts every blob after every text.
 */
const PAST_EVERY_TOPIC = new Uint8Array(1);

export function boundOf(end: string | undefined): string | Uint8Array {
  return end ?? PAST_EVERY_TOPIC;
}

const COLUMNS = messageColumns(COMMON_FIELDS, PAGE_PAYLOAD_SQLITE);

// The pattern is bound inside an expression, because SQLite would otherwise prepare the
// statement again for each pattern.
const MATCHING = `SELECT offset, ${COLUMNS}, ${VALUE_CHECKSUM} ${IN_RANGE} ` +
  "AND topic GLOB (? || '') AND offset >= ? AND length(payload) >= ? ORDER BY topic";

const OF_TOPICS = "FROM json_each(?) CROSS JOIN latest_values ON channel = ? AND topic = value";

/** Each row ends with the place of its topic in the list. */
const WHOLE_VALUES = `SELECT offset, ${
  messageColumns(COMMON_FIELDS)
}, ${VALUE_CHECKSUM}, key ${OF_TOPICS}`;

const SQL = {
  nth: `SELECT topic ${IN_RANGE} ORDER BY topic LIMIT 1 OFFSET ?`,
  // `%d` gives a number even for a damaged row.
  stamps: `SELECT '[' || coalesce(group_concat(format('%d,%d,"%d",%d,%d', ` +
    `key, offset, timestamp, length(payload), coalesce(${INTERVAL_SQL}, -1))), '') || ']' ` +
    OF_TOPICS,
  due: `SELECT topic, offset, CAST(timestamp AS TEXT) ${IN_RANGE} AND timestamp > 0 AND ` +
    `(timestamp < CASE WHEN length(payload) > 0 THEN ? ELSE ? END OR ${EXPIRY_SQL} <= ?)`,
};

/**
 * Reads the latest value of each topic in given ranges of topics, for `latest` channels and
 * retained messages. The caller manages the transaction.
 */
export class ValueReads {
  readonly #sql: Statements<typeof SQL>;

  constructor(private readonly database: DatabaseSync, private readonly offsets: ValueOffsets) {
    this.#sql = prepareAll(database, SQL, arraysOf);
  }

  matching(channel: string, read: Extract<Read, { op: "values" }>): ValuesAnswer {
    const { found, left } = this.#find(channel, read);
    return { records: packRows(found), left };
  }

  /**
   * One read has size limits, so the result includes only the filters that were read completely.
   */
  sets(
    channel: string,
    { filters, maxBytes }: Extract<Read, { op: "valueSets" }>,
  ): ValueSetsAnswer {
    const sets: MessageRow[][] = [];
    for (const wanted of filters) {
      const step = { ranges: rangesOf(wanted.filter), rows: ROWS_PER_SET, max: ROWS_PER_SET };
      const { found, left } = this.#find(channel, { ...wanted, ...step, maxBytes });
      const lengths = found.map(payloadLength);
      maxBytes -= lengths.reduce((sum, length) => sum + length + ROW_BYTES, 0);
      if (left.length > 0 || maxBytes < 0 || Math.max(...lengths) >= LARGE_PAYLOAD_BYTES) break;
      sets.push(found);
    }
    return { records: packRows(sets.flat()), counts: sets.map(({ length }) => length) };
  }

  #find(
    channel: string,
    read: Omit<Extract<Read, { op: "values" }>, "op" | "store">,
  ): { found: MessageRow[]; left: TopicRange[] } {
    const { filter, from, deletions, toErase, max, maxBytes } = read;
    const pattern = patternOf(filter);
    const found: MessageRow[] = [];
    let bytes = 0;
    const left = this.#step(channel, read, (start, end) => {
      const values = [channel, start, end, pattern, from, deletions ? 0 : 1];
      for (const row of iterate<MessageRow>(this.database, MATCHING, values, "arrays")) {
        const topic = row[TOPIC_COLUMN];
        if (!matches(filter, topic)) continue;
        const value = toErase ? withoutContent(row) : checkedValue(channel, row);
        if (value === undefined) continue;
        bytes += payloadLength(row);
        if (found.length > 0 && bytes > maxBytes) return topic;
        if (found.push(value) >= max) return after(topic);
      }
    });
    return { found: this.offsets.see(channel, found), left };
  }

  stamps(channel: string, { topics, onlySound }: Extract<Read, { op: "stamps" }>): string {
    const wanted: (string | null)[] = [...topics];
    if (onlySound) {
      const values = [JSON.stringify(topics), channel];
      for (const row of iterate<MessageRow>(this.database, WHOLE_VALUES, values, "arrays")) {
        const place = row.pop() as number;
        if (checkedValue(channel, row) !== row) wanted[place] = null;
      }
    }
    return this.#sql.stamps.get(JSON.stringify(wanted), channel)![0] as string;
  }

  due(channel: string, read: Extract<Read, { op: "dueValues" }>): DueAnswer {
    const { valuesBefore, deletionsBefore, expiredAt } = read;
    const values: DueAnswer["values"] = [];
    const left = this.#step(channel, read, (start, end) => {
      const rows = this.#sql.due.all(channel, start, end, valuesBefore, deletionsBefore, expiredAt);
      for (const [topic, offset, timestamp] of rows as unknown as SelectedRow[]) {
        values.push({ topic, offset, timestamp: BigInt(timestamp) });
      }
      return undefined;
    });
    return { values, left };
  }

  /**
   * Reads a limited number of rows from a list of topic ranges, as one step of a longer scan.
   * @param readRange reads one range, and returns the topic to continue from if it stops early
   * @return the ranges that remain to be read
   */
  #step(
    channel: string,
    { ranges, rows }: Pick<ValueScanStep, "ranges" | "rows">,
    readRange: (start: string, end: string | Uint8Array) => string | undefined,
  ): TopicRange[] {
    for (const [at, [start, end]] of ranges.entries()) {
      const cut = this.#sql.nth.get(channel, start, boundOf(end), rows)?.[0] as string | undefined;
      const stop = readRange(start, boundOf(cut ?? end)) ?? cut;
      if (stop !== undefined) return [[stop, end], ...ranges.slice(at + 1)];
    }
    return [];
  }
}

/**
 * Converts an MQTT topic filter to a GLOB pattern, so that SQLite can skip most topics that do not
 * match. The pattern matches every topic of the filter, and possibly some others.
 */
function patternOf(filter: string): string {
  if (filter.length > LONGEST_PATTERN) return "*";
  return filter.replace(/[*?[]/g, "[$&]").replace(/\+|\/?#/g, "*");
}
