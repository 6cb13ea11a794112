// Which tables and channels have something of a topic.
import { type Content, h } from "./dom.ts";
import { routeOf, type StoredRows } from "./open_table.ts";
import { MOST_ROWS } from "./plot/topic_source.ts";
import { type PlotSource, rangeIn, timesOf } from "./plot/plot.ts";
import { type Feed, feed, place, state, withQuery } from "./state.ts";
import { waiting } from "./table.ts";

interface StoredPlaces {
  readonly tables: readonly {
    readonly table: string;
    readonly is_saved: boolean;
    readonly rows_since: number | null;
    /** Includes the rollups. */
    readonly since: number | null;
  }[];
  readonly channels: readonly { readonly channel: string; readonly since: number }[];
  readonly unsearched: readonly string[];
}

function placesFeed(topic: string, field?: string): Feed<StoredPlaces> {
  const asked = withQuery("messages/stored", { topic, field });
  return feed(asked, asked, { everyMs: 60_000 });
}

/** Names what Delete history will empty. The deletion waits for the answer. */
export function placesToEmpty(topic: string): { content: Content; ready: boolean } {
  const answer = placesFeed(topic);
  if (!answer.body) return { content: waiting(answer), ready: answer.error !== undefined };
  const { tables, channels, unsearched } = answer.body;
  const lines = [
    ...tables.map(({ table }) => `the table ${table}, with its rollups`),
    ...channels.map(({ channel }) => `the channel ${channel}`),
    ...unsearched.map((name) => `the channel ${name}, if it has this topic`),
  ];
  return {
    content: h("ul", { id: "emptied" }, lines.map((line) => h("li", null, line))),
    ready: true,
  };
}

/**
 * A saved table begins empty. Returns the channel or the other table that has messages from before
 * its first, if the plotted range reaches back to them.
 */
export function olderSource(
  { topic, tables, channel }: { topic: string; tables: readonly string[]; channel?: string },
  table: string,
  field: string,
): Pick<PlotSource, "table" | "source"> | undefined {
  if (!state.me.edits_file || channel === undefined && tables.length < 2) return undefined;
  const { body } = placesFeed(topic, field);
  const own = body?.tables.find((each) => each.table === table);
  const since = own?.since ?? Infinity;
  if (!body || !own?.is_saved || since <= timesOf(rangeIn(place().query))[0]) return undefined;
  // A row and a record of one message may differ by a millisecond.
  const isOlder = (at: number | null) => at !== null && at + 1 < since;
  if (body.channels.some((each) => each.channel === channel && isOlder(each.since))) {
    return { table: undefined, source: "channel" };
  }
  const other = body.tables.find((each) => tables.includes(each.table) && isOlder(each.rows_since));
  if (other === undefined) return undefined;
  // A plot of rows has only the newest ones, so it would show less than a table with that many.
  const asked = withQuery(routeOf(table), { topic, limit: MOST_ROWS, _long_docs: "start" });
  const rows = feed<StoredRows>(asked, asked, { everyMs: Infinity }).body;
  return rows?.next === null ? { table: other.table, source: "rows" } : undefined;
}

/** A column that was added to a saved table has no figures from before its rows, but another table may. */
export function reachesFurther(
  topic: string,
  field: string,
  other: string,
  table: string,
): boolean {
  if (!state.me.edits_file) return false;
  const [theirs, own] = [other, table]
    .map((name) => placesFeed(topic, field).body?.tables.find((each) => each.table === name));
  return !!own?.is_saved && (theirs?.since ?? Infinity) < (own.since ?? Infinity);
}
