import {
  type AmqpMessageRow,
  type AmqpRead,
  packMessages,
} from "../../database/requests/amqp_messages.ts";
import type { ChannelState } from "../../database/stores/channel_state.ts";
import type { MatchingAnswer, Read, WindowAnswer } from "../../database/requests/messages.ts";
import { TOPIC_COLUMN } from "../../database/requests/packing.ts";
import {
  channelPositionOf,
  HOLD_COLUMNS,
  holdOf,
  jobsOf,
  POSITION_COLUMNS,
  positionOf,
  SKETCH_COLUMNS,
  sketchOf,
} from "../../database/columns/row_mappers.ts";
import { SUMMARY_JOBS } from "../../index/job_ages.ts";
import { matchesAny, type Wanted } from "../../index/selector.ts";
import { NEVER } from "../../index/value_summary.ts";
import {
  keyed,
  type ResultRow,
  rowsOf,
  type Runner,
  type Statement,
  type Value,
} from "../client/statement.ts";
import { cutAt, MESSAGE, packed, page, PAGE_RECORD, RECORD } from "./messages.ts";
import { ofChannel } from "../bookkeeping/generations.ts";
import { THIS_SCHEMA } from "../schema/schema.ts";
import { ON_DISK } from "../bookkeeping/usage.ts";
import { type PostgresqlSegments, WORK_A_READ } from "./segments.ts";
import type { ValueAges } from "./value_ages.ts";
import { valueSets } from "./value_sets.ts";
import { dueValues, matchingValues, STAMPS } from "./values.ts";
import { readDeletedTimes } from "../bookkeeping/deleted_times.ts";
import { WHOLE_POSITIONS, wholePositionOf } from "../../database/columns/progress_column.ts";

const ROWS_PER_PAGE = 1024;

const STRETCH = 'channel = $1 AND "offset" >= $4 AND "offset" < $5';
const JOB = `${MESSAGE}, attempts, first_delivered, last_delivered`;
const POSITIONS = `SELECT ${POSITION_COLUMNS} FROM positions`;

const SQL = {
  // This query runs after the messages are read. The floor only rises, so the result always shows
  // whether messages were deleted during the read.
  floor: `SELECT ${ofChannel("floor")}`,
  window: page("records", PAGE_RECORD, STRETCH),
  records: `SELECT "offset", ${RECORD} FROM records WHERE ` +
    keyed("records", 'channel = $1 AND "offset" = one', "$2::bigint[]"),
  chosen: page(
    "records",
    PAGE_RECORD,
    keyed("records", 'channel = $1 AND "offset" = one', "$4::bigint[]"),
  ),
  oldest:
    'SELECT timestamp FROM records WHERE channel = $1 AND "offset" >= $2 ORDER BY "offset" LIMIT 1',
  position: `${WHOLE_POSITIONS} WHERE channel = $1 AND reader = $2`,
  lowestPositions: `${POSITIONS} WHERE channel = $1 ORDER BY 2, 1 LIMIT $2`,
  tableNames: `SELECT relname::text FROM pg_class WHERE relnamespace = ${THIS_SCHEMA}`,
  sessionPositions: `${POSITIONS} WHERE (channel, reader) > ($1, $2) AND left(reader, 5) = 'mqtt:'
    ORDER BY channel, reader LIMIT ${ROWS_PER_PAGE}`,
  hold:
    `SELECT 0, ${MESSAGE} FROM held_publishes WHERE channel = $1 AND client = $2 AND packet = $3`,
  holds: `SELECT ${HOLD_COLUMNS} FROM held_publishes
    WHERE (channel, client, packet) > ($1, $2, $3) ORDER BY 1, 2, 3 LIMIT ${ROWS_PER_PAGE}`,
  value: `SELECT "offset", ${MESSAGE} FROM latest_values WHERE channel = $1 AND topic = $2`,
  topics:
    "SELECT topic FROM latest_values WHERE channel = $1 AND topic > $2 AND length(payload) > 0 ORDER BY 1 LIMIT $3",
  jobs: page("queue_items", JOB, STRETCH),
  overdueJobs: page(
    "queue_items",
    JOB,
    `${STRETCH} AND (timestamp > 0 AND timestamp < $6 OR attempts >= $7::float8)`,
  ),
  jobSummary:
    `SELECT count(*), coalesce(max("offset"), 0), coalesce(max(attempts), 0), min(nullif(timestamp, 0))
    FROM (SELECT * FROM queue_items WHERE channel = $1 AND "offset" >= $2 AND "offset" < $3
      ORDER BY "offset" LIMIT ${SUMMARY_JOBS}) AS stretch`,
  worstJobs: `SELECT ${SKETCH_COLUMNS} FROM queue_items
    WHERE channel = $1 ORDER BY attempts DESC, 1 LIMIT $2`,
  amqpIndex: `SELECT queue_id, seq, CASE WHEN body_id IS NULL THEN length(body)
      ELSE coalesce((SELECT length(body) FROM saguin_amqp_body WHERE id = body_id), 0) END,
    priority, coalesce(ttl_ms, -1), enqueued_at / 1000000, deliveries
    FROM amqp_msg WHERE (queue_id, seq) > ($1, $2) ORDER BY 1, 2 LIMIT $3`,
  amqpMessages: "SELECT seq, exchange, rkey, props, body, body_id FROM amqp_msg WHERE " +
    keyed("amqp_msg", "queue_id = $1 AND seq = one", "$2::bigint[]") + " ORDER BY 1",
  amqpBodies: "SELECT id, '', '', ''::bytea, body, NULL FROM saguin_amqp_body WHERE " +
    keyed("saguin_amqp_body", "id = one", "$1::bigint[]"),
};

/**
 * Executes all reads from PostgreSQL storage. A read returns only messages whose commit the server
 * has confirmed. Newer rows may already be visible, but they may not be durable yet.
 */
export class PostgresqlReads {
  constructor(
    private readonly states: readonly ChannelState[],
    private readonly segments: PostgresqlSegments,
    private readonly ages: ValueAges,
  ) {}

  async read(runner: Runner, read: Read): Promise<unknown> {
    if ("store" in read) return this.#ofStore(runner, this.states[read.store], read);
    switch (read.op) {
      case "bytesOnDisk":
        return (await rowsOf(runner, ON_DISK))[0][0];
      case "tableNames":
        return (await rowsOf(runner, SQL.tableNames)).map(([name]) => name);
      case "amqp":
        return readAmqp(runner, read.read);
      case "sessionPositions":
        return (await rowsOf(runner, SQL.sessionPositions, ...read.after)).map(channelPositionOf);
      case "holds":
        return (await rowsOf(runner, SQL.holds, ...read.after)).map(holdOf);
      default:
        throw new TypeError(`a PostgreSQL provider has no read ${read.op}`);
    }
  }

  async #ofStore(
    runner: Runner,
    store: ChannelState,
    read: Extract<Read, { store: number }>,
  ): Promise<unknown> {
    const { channel, next } = store;
    const select = (text: string, ...values: Value[]) => rowsOf(runner, text, channel, ...values);
    switch (read.op) {
      case "window": {
        const { max, maxBytes, from } = read;
        const [rows, [[floor]]] = await runner.run([
          [SQL.window, channel, max, maxBytes, from, next],
          [SQL.floor, channel],
        ]);
        return { floor, records: from < floor ? undefined : packed(rows) } satisfies WindowAnswer;
      }
      case "records":
        return packed(await select(SQL.records, read.offsets));
      case "matching":
        return this.#matching(runner, store, read.reads);
      case "firstAtOrAfter":
        return this.segments.firstAtOrAfter(runner, store, read.time, read.from);
      case "deletedTimes":
        return readDeletedTimes(runner, store.channel);
      case "oldest":
        return (await select(SQL.oldest, store.floor)).map(([time]) => BigInt(time))[0];
      case "position":
        return (await select(SQL.position, read.reader)).map(wholePositionOf)[0];
      case "lowestPositions":
        return (await select(SQL.lowestPositions, Math.min(read.max, Number.MAX_SAFE_INTEGER))).map(
          positionOf,
        );
      case "hold":
        return packed(await select(SQL.hold, read.clientId, read.packetId));
      case "value":
        return packed(await select(SQL.value, read.topic));
      case "values":
        return matchingValues(runner, channel, read);
      case "stamps":
        return (await select(STAMPS, read.topics))[0][0];
      case "valueSets":
        return valueSets(runner, channel, read);
      case "dueValues": {
        const begins = read.ranges[0][0] === "";
        if (begins && !await this.ages.mayBeDue(runner, store, read)) {
          return { values: [], left: [] };
        }
        return dueValues(runner, channel, read);
      }
      case "valueRanges":
        // The range needs no splitting, because the server skips the rows that do not match.
        return { ranges: [read.range], rest: undefined };
      case "topics": {
        const examined: string[] = (await select(SQL.topics, read.after, read.max)).flat();
        return {
          topics: examined.filter((topic) => !matchesAny(read.outside, topic)),
          after: examined[read.max - 1],
        };
      }
      case "jobs":
        return jobsOf(await select(SQL.jobs, read.max, read.maxBytes, read.from, next));
      case "overdueJobs": {
        const { max, from, end, before, spentAttempts } = read;
        return jobsOf(
          await select(
            SQL.overdueJobs,
            max,
            Infinity,
            from,
            Math.min(end, next),
            before,
            spentAttempts,
          ),
        );
      }
      case "jobSummary": {
        const [[count, last, mostAttempts, oldest]] = await select(
          SQL.jobSummary,
          read.from,
          read.end,
        );
        return { count, last, mostAttempts, oldest: BigInt(oldest ?? NEVER) };
      }
      case "worstJobs":
        return (await select(SQL.worstJobs, read.max)).map(sketchOf);
      default:
        return read satisfies never;
    }
  }

  /**
   * All messages are fetched in one round trip. When the work limit `WORK_A_READ` is reached, the
   * remaining requests are left out of the result.
   */
  async #matching(
    runner: Runner,
    log: ChannelState,
    reads: readonly Wanted[],
  ): Promise<MatchingAnswer> {
    const selects: Statement[] = [];
    const nexts: number[] = [];
    let work = 0;
    for (const wanted of reads) {
      const from = Math.max(wanted.from, log.floor);
      const found = await this.segments.candidates(runner, log, { ...wanted, from });
      selects.push([SQL.chosen, log.channel, wanted.max, wanted.maxBytes, found.offsets]);
      nexts.push(found.next);
      if ((work += found.work + found.offsets.length) >= WORK_A_READ) break;
    }
    const pages = await runner.run([...selects, [SQL.floor, log.channel]]);
    const [[floor]] = pages.pop()!;
    const taken = pages.map((rows, i) =>
      rows.filter((row) => matchesAny(reads[i].filters, row[TOPIC_COLUMN]))
    );
    return {
      floor,
      records: packed(taken.flat()),
      counts: taken.map(({ length }) => length),
      nexts: pages.map(cutAt).map((cut, i) => cut === undefined ? nexts[i] : cut[0] + 1),
    };
  }
}

async function readAmqp(runner: Runner, read: AmqpRead): Promise<unknown> {
  if (read.look === "index") {
    const { after, max } = read;
    return new Float64Array(
      (await rowsOf(runner, SQL.amqpIndex, after.queue, after.seq, max)).flat(),
    );
  }
  const rows: ResultRow[] = read.look === "bodies"
    ? await rowsOf(runner, SQL.amqpBodies, read.ids)
    : await rowsOf(runner, SQL.amqpMessages, read.queue, read.seqs);
  return packMessages(rows as AmqpMessageRow[]);
}
