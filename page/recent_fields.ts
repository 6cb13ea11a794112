// Collects the fields of the open topic, since a device may send several kinds of message on one.
import { isTimeOfReceipt } from "../src/operations/topics/measurements.ts";
import {
  isSameField,
  isStateValue,
  LONGEST_STATE,
  numberOf,
  type PayloadValue,
  visitValues,
} from "../src/operations/topics/values.ts";
import type { OpenTable, StoredRows } from "./open_table.ts";
import { type MessageFields, type TopicFields, valuesOf } from "./plot/topic_source.ts";
import { feed, withQuery } from "./state.ts";

/** A device that puts ids into its keys would otherwise fill the menu without end. */
const MOST_FIELDS = 1_024;

/** Many rows are read once, and then only the newest, to spare a slow link. */
const ROW_READS = [{ limit: 20, everyMs: 15_000 }, { limit: 200, everyMs: Infinity }];

/** Matches what the broker has added to a row. */
const ADDED = /^(_(invalid|outer|key|payload)\b|payload_b64$)/;
const ADDED_TO_SPARKPLUG = /^(_|details\[|(uuid|body|payload_b64)$)/;

type FieldValues = Map<string, PayloadValue>;

/** The fields keep the order in which they came, so that their buttons stand still. */
let known = fresh("");

function fresh(topic: string) {
  const [ofMessages, ofRows]: FieldValues[] = [new Map(), new Map()];
  return { topic, ofMessages, ofRows, read: new WeakSet<StoredRows>() };
}

function knownOf(topic: string): typeof known {
  return known.topic === topic ? known : known = fresh(topic);
}

/** An old time would look like a measurement beside the last message. */
function addEarlier(values: FieldValues, name: string, value: PayloadValue, at: string): void {
  const isNew = !values.has(name) && values.size < MOST_FIELDS;
  if (isNew && !isTimeOfReceipt(value, Date.parse(at))) values.set(name, value);
}

export function fieldsFrom(values: FieldValues): MessageFields {
  const all = [...values];
  const numbers = all.filter(([, value]) => numberOf(value) !== undefined);
  const texts = (some: typeof all) =>
    some.map(([name, value]): [string, string] => [name, String(value)]);
  return {
    numbers: numbers.map(([name, value]) => [name, numberOf(value)!]),
    states: texts(
      all.filter(([, value]) => isStateValue(value) && String(value).length <= LONGEST_STATE),
    ),
    quoted: texts(numbers.filter(([, value]) => typeof value === "string")),
  };
}

/** Returns the fields of the topic's recent rows that `open` has no column for. */
export function fieldsOfRows(topic: string, { route, columns, sparkplug }: OpenTable) {
  const { ofRows, read } = knownOf(topic);
  for (const { limit, everyMs } of ROW_READS) {
    const asked = withQuery(route, { topic, limit, _long_docs: "start" });
    const { body } = feed<StoredRows>(asked, asked, { everyMs });
    if (body === undefined || read.has(body)) continue;
    read.add(body);
    for (const { doc, received_at: at } of body.rows) {
      visitValues(doc, (name, value) => {
        const isAdded = (sparkplug ? ADDED_TO_SPARKPLUG : ADDED).test(name);
        if (!isAdded && value !== "") addEarlier(ofRows, name, value, at);
      });
    }
  }
  const paths = columns.flatMap(({ path }) => path?.join(".") ?? []);
  return new Map([...ofRows].filter(([name]) => !paths.some((path) => isSameField(path, name))));
}

/**
 * Returns the fields of the last message, and of those that came while the topic was open.
 * @param more further fields
 */
export function recentFields(
  topic: TopicFields & { readonly topic: string },
  more: FieldValues = new Map(),
): MessageFields {
  const { ofMessages } = knownOf(topic.topic);
  const last = valuesOf(topic);
  for (const [name, value] of last) {
    if (ofMessages.has(name) || ofMessages.size < MOST_FIELDS) ofMessages.set(name, value);
  }
  for (const message of topic.earlier) {
    for (const [name, value] of valuesOf(message)) addEarlier(ofMessages, name, value, message.at);
  }
  const sent = new Map([...ofMessages, ...last]);
  return fieldsFrom(new Map([...sent, ...[...more].filter(([name]) => !sent.has(name))]));
}
