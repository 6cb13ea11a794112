// Reads a field of one topic that is no column: from its channel, from a table's payloads, or live.
import { MOST_DEVICES, POINTS_PER_DEVICE } from "../../src/operations/topics/device_fields.ts";
import { isSilence } from "../../src/operations/topics/measurements.ts";
import {
  isStateValue,
  type PayloadValue,
  visitValues,
} from "../../src/operations/topics/values.ts";
import { exact, restAfter } from "../figures.ts";
import { routeOf, type StoredRows } from "../open_table.ts";
import { lastMessageRoute } from "../payload.ts";
import { askInTime, state, withQuery } from "../state.ts";
import type { TimeSpan } from "./picture.ts";
import {
  hasBars,
  periodFor,
  type PlotRange,
  type PlotSource,
  rangeQuery,
  timesOf,
  wholePeriods,
} from "./plot.ts";
import { dataOf, devicesIn, type MessageValues } from "./readings.ts";
import { MOST_CHANGES } from "./series_plan.ts";
import { type AbsentDevice, knownKind, type SourceData, type StateChange } from "./traces.ts";

/** The most rows that a table's route returns at once. */
export const MOST_ROWS = 1_000;

/** The page keeps this many messages of a topic without history. */
const MOST_LIVE_POINTS = 3_600;
/** The page keeps the messages of this many topics without history. */
const MOST_LIVE_TOPICS = 32;

/** Returns the topic as an absent device, if its last message is older than an open range. */
async function absentTopic({ topic = "" }: PlotSource, range: PlotRange): Promise<AbsentDevice[]> {
  // A table's rows may be read without the right to see messages.
  if (range.to !== undefined || !state.me.messages) return [];
  const { message } = await askInTime<TopicFields>(lastMessageRoute(topic));
  const lastAt = Date.parse(message?.at ?? "");
  const isStale = isSilence(state.me.now_ms - lastAt, []);
  return lastAt < timesOf(range)[0] ? [{ name: topic, lastAt, isStale }] : [];
}

/** The first bar must not lack the start of its period. */
function askedRange(source: PlotSource, range: PlotRange) {
  const [from, to] = timesOf(range);
  const whole = wholePeriods(periodFor(to - from, range.per), range);
  return rangeQuery(hasBars(knownKind(source)) ? whole : range);
}

interface DeviceSeries {
  readonly name?: string;
  readonly count: number;
  readonly avg?: number;
  readonly thinned: boolean;
  readonly times: readonly number[];
  readonly values: readonly number[];
  readonly changes: readonly StateChange[];
  readonly last_times: readonly number[];
  readonly pauses: readonly { from: number; to: number | null; silent_after_ms: number }[];
}

interface ChannelSeries extends DeviceSeries {
  readonly field: string | null;
  readonly fields: readonly string[];
  readonly records: number;
  readonly complete: boolean;
  readonly devices?: readonly DeviceSeries[];
  readonly more_devices?: boolean;
  readonly took_ms: number;
}

async function fromChannel(source: PlotSource, range: PlotRange): Promise<SourceData> {
  const { topic = "", field } = source;
  const body = await askInTime<ChannelSeries>(
    withQuery("messages/series", {
      topic,
      field: field || undefined,
      ...askedRange(source, range),
      changes: 1,
      pauses: 1,
      devices: 1,
    }),
  );
  const { changes, count, devices = [body] } = body;
  const isThinned = devices.some(({ thinned }) => thinned);
  const named = { ...source, field: body.field ?? field };
  const isState = changes.length > 0 && changes.every(([, state]) => isStateValue(state));
  const numbers = dataOf(
    named,
    range,
    devices.map(({ name = topic, times, values, last_times, count, avg }) => ({
      name,
      readings: times.map((at, i) => [at, values[i]]),
      lastTimes: last_times,
      totals: { count, avg },
    })),
  );
  const hasStates = count === 0 || numbers.kind === "state" || isState && !source.kind;
  const most = body.devices ? POINTS_PER_DEVICE : MOST_CHANGES;
  // The end of an answer that took too long is missing, and no silence.
  const end = body.complete ? Math.min(timesOf(range)[1], state.me.now_ms) : -Infinity;
  const states = devices.map(({ name = topic, changes, last_times, pauses }) => ({
    name,
    readings: changes.slice(-most),
    lastTimes: last_times,
    silences: pauses.filter(({ from, to, silent_after_ms }) => (to ?? end) - from > silent_after_ms)
      .map(({ from, to }) => ({ from, to: to ?? Infinity })),
  }));
  return {
    ...hasStates ? dataOf({ ...named, kind: "state" }, range, states) : { ...numbers, isThinned },
    fields: body.fields,
    absent: body.records === 0 ? await absentTopic(source, range) : [],
    empty: body.records === 0
      ? "The channel has no record of this topic in this range."
      : "The records in this range have no number to plot.",
    about: isThinned && !hasStates
      ? "The plot has fewer points than there are, but every peak."
      : "",
    notes: [
      ...hasStates ? [] : numbers.notes,
      !body.complete &&
      "Reading took too long, so the end of this range is missing. Choose a shorter range.",
      hasStates && devices.some(({ changes }) => changes.length >= most) && noteOnChanges(most),
      !!body.more_devices &&
      `Only the first ${MOST_DEVICES} devices are shown. Choose a shorter range, or keep them in a table.`,
    ].filter((note) => note !== false),
    restMs: Math.max(2_000, restAfter(body.took_ms)),
    ...isThinned && numbers.kind === "sum" && {
      names: [],
      empty: "These are too many records to sum. Choose a shorter range, or keep them in a table.",
    },
  };
}

export function noteOnChanges(most: number): string {
  return `Only a device's newest ${exact(most)} changes are shown. Choose a shorter range.`;
}

async function fromRows(source: PlotSource, range: PlotRange): Promise<SourceData> {
  const { table = "", topic, field } = source;
  const { rows, next } = await askInTime<StoredRows>(
    withQuery(routeOf(table), { topic, ...askedRange(source, range), limit: MOST_ROWS }),
  );
  const messages = rows.toReversed().map(({ received_at, doc }) => {
    const values = new Map<string, PayloadValue>();
    const repeats: PayloadValue[] = [];
    visitValues(doc, (name, value) => {
      values.set(name, value);
      if (name === field) repeats.push(value);
    });
    return { at: Date.parse(received_at), values, repeats };
  });
  const devices = devicesIn(source, messages);
  // A table that decodes or splits the payloads names their fields in another way.
  if (devices.length === 0 && range.from === "-7d") return await fromLive(source, range);
  const data = dataOf(source, range, devices);
  return {
    ...data,
    absent: rows.length === 0 ? await absentTopic(source, range) : [],
    empty: `The table has no value of ${field} in this range.`,
    about: `The table has no figures of ${field}, so no rollup keeps it. The plot reads the rows.`,
    notes: next === null
      ? data.notes
      : [...data.notes, `Only the newest ${exact(rows.length)} rows of this range are shown.`],
    restMs: 5_000,
  };
}

export interface MessageFields {
  readonly numbers: readonly [name: string, value: number][];
  readonly states: readonly [name: string, value: string][];
  /** The numbers that were sent as text, which may be identifiers such as `007`. */
  readonly quoted: readonly [name: string, value: string][];
}

export interface TopicFields extends MessageFields {
  readonly messages: number;
  readonly message: { readonly at: string } | null;
  /** The messages before the last that have further fields, newest first. */
  readonly earlier: readonly (MessageFields & { readonly messages: number; readonly at: string })[];
}

export function valuesOf({ numbers, states, quoted }: MessageFields): Map<string, PayloadValue> {
  return new Map<string, PayloadValue>([...numbers, ...states, ...quoted]);
}

const seen = new Map<string, (MessageValues & { count: number })[]>();

async function fromLive(source: PlotSource, range: PlotRange): Promise<SourceData> {
  const { topic = "", field } = source;
  const last = await askInTime<TopicFields>(lastMessageRoute(topic));
  const messages = seen.get(topic)?.slice(-MOST_LIVE_POINTS) ?? [];
  const count = messages.at(-1)?.count ?? -1;
  if (last.message && count !== last.messages) {
    const between = last.earlier.filter((each) => each.messages > count).reverse();
    for (const each of [...between, { ...last, at: last.message.at }]) {
      messages.push({ count: each.messages, at: Date.parse(each.at), values: valuesOf(each) });
    }
  }
  seen.delete(topic);
  if (seen.set(topic, messages).size > MOST_LIVE_TOPICS) seen.delete(seen.keys().next().value!);
  const data = dataOf(source, range, devicesIn(source, messages));
  // A page that is hidden or paused misses messages, which is no silence.
  const missed = messages.filter(({ count }, i) => count > messages[i - 1]?.count + 1);
  const isSeen = ({ from, to }: TimeSpan) => !missed.some(({ at }) => at > from && at <= to);
  return {
    ...data,
    traces: data.traces.map((trace) => ({ ...trace, silences: trace.silences?.filter(isSeen) })),
    fields: [...new Set(messages.flatMap(({ values }) => [...values.keys()]))],
    empty: `No message with ${field} has arrived yet.`,
    about: "Live, since you opened this topic.",
    restMs: 1_000,
  };
}

export const TOPIC_READERS = { channel: fromChannel, rows: fromRows, live: fromLive };
