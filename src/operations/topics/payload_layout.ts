/** Finds the format of some payloads, and the rows that a table would make of them. */
import { withInvalidValues } from "../../ingest/payloads/invalid_values.ts";
import { decodeSparkplug, unstoredBirths } from "../../ingest/payloads/sparkplug.ts";
import { documentOf, REPAIRED_PAYLOAD } from "../../storage/tables/document.ts";
import { influxLines, parsedPayload } from "./fields.ts";
import type { TopicPayload } from "./siblings.ts";
import { isObjects, type PayloadObject, tagListOf, tagRows } from "./tag_lists.ts";

/** A record of SenML with every key that gets a column. */
const SENML_RECORD = { n: "name", u: "unit", v: 0, vb: false, vs: "text" };

/** A Shelly reports only what has changed, so its last message may lack these. */
const SHELLY_SWITCH = { apower: 0, aenergy: { total: 0 } };

export interface ReceivedPayload extends TopicPayload {
  readonly atMs: number;
}

export interface PayloadLayout {
  /** The keys of the route that decode the payloads. */
  readonly keys: { readonly payload?: string; readonly each?: string };
  /** The paths that name a row's tag, if the payloads are lists of tags. */
  readonly tagNames?: readonly string[];
  /** Returns the documents of the rows that a payload becomes. */
  readonly rowsOf: (sample: ReceivedPayload) => readonly unknown[];
}

function hasOneOf(item: PayloadObject, ...keys: string[]): boolean {
  return keys.some((key) => key in item);
}

/**
 * Removes the field with the original payload, which the parser adds when it repairs invalid JSON.
 */
function ownValues(payload: Uint8Array): PayloadObject {
  const document = (parsedPayload(payload) ?? {}) as PayloadObject;
  const isRepaired = Object.keys(document).length > 1 && documentOf(payload).text === undefined;
  if (!isRepaired) return document;
  const { payload: _text, payload_b64: _bytes, [REPAIRED_PAYLOAD]: own, ...others } = document;
  return own === undefined ? others : { ...others, payload: own };
}

/** Reads the metrics of Sparkplug messages, with the names from the births among `samples`. */
function sparkplugLayout(samples: readonly ReceivedPayload[]): PayloadLayout {
  const births = unstoredBirths();
  const isValue = ([name]: [string, unknown]) =>
    !/^(alias \d+$|bdSeq$|(Node|Device) Control\/|Properties\/)/.test(name);
  const rowsOf = ({ topic, payload }: ReceivedPayload) => {
    let docs;
    try {
      docs = decodeSparkplug(payload, topic, births).docs;
    } catch {
      // The table stores such a payload as bytes, which give no column.
      return [];
    }
    return docs.map((doc) => {
      // A metric needs its column although its sensor is out of order now.
      const { timestamp, metrics = {} } = JSON.parse(withInvalidValues(doc));
      return { timestamp, metrics: Object.fromEntries(Object.entries(metrics).filter(isValue)) };
    });
  };
  for (const sample of samples) if (/\/[ND]BIRTH\//.test(sample.topic)) rowsOf(sample);
  return { keys: { payload: "sparkplug" }, rowsOf };
}

/** Leaves out a Shelly's `ts`, which is its uptime just after it wakes. */
function shellyRows({ payload }: ReceivedPayload): unknown[] {
  const parts = Object.entries(ownValues(payload).params ?? {}).filter(([key]) => key !== "ts");
  const whole = parts.map((
    [key, part],
  ) => [key, /^(switch|pm1):/.test(key) ? { ...SHELLY_SWITCH, ...part } : part]);
  return [{ params: Object.fromEntries(whole) }];
}

function isJsonArray(payload: Uint8Array): boolean {
  return /^\s*\[/.test(new TextDecoder().decode(payload));
}

function tagLayout(samples: readonly ReceivedPayload[]): PayloadLayout | undefined {
  const own = samples.values().filter(({ topic }) => topic === samples[0].topic);
  const list = tagListOf(own.map(({ payload }) => [ownValues(payload), isJsonArray(payload)]));
  return list && {
    keys: { each: list.each },
    tagNames: list.names,
    rowsOf: ({ payload }) => tagRows(list, ownValues(payload)),
  };
}

/** Detects the format by the filter and by the first sample. */
export function layoutOf(filter: string, samples: readonly ReceivedPayload[]): PayloadLayout {
  if (/^spBv1\.0\/.*#$/.test(filter)) return sparkplugLayout(samples);
  const { payload } = samples[0] ?? { payload: new Uint8Array() };
  const document = ownValues(payload);
  if (filter.endsWith("/events/rpc") && "params" in document) {
    return { keys: {}, rowsOf: shellyRows };
  }
  if (influxLines(payload, document)) {
    return {
      keys: { payload: "influx" },
      rowsOf: ({ payload, atMs }) =>
        influxLines(payload, ownValues(payload), Math.floor(atMs)) ?? [],
    };
  }
  // An array of details, such as the gateways that heard a message, gives no rows of its own.
  const [key, items] =
    Object.entries(document).find(([key, items]) =>
      isObjects(items) && /^[A-Za-z]\w*$/.test(key) &&
      (key === "payload" || items.every((item) => hasOneOf(item, "v", "value")))
    ) as [string, PayloadObject[]] | undefined ?? [];
  const isWhole = key === "payload" && isJsonArray(payload);
  const isSenml = isWhole && items!.every((item) => hasOneOf(item, "n", "bn")) &&
    items!.some((item) => hasOneOf(item, "v", "vb", "vs"));
  const tags = isSenml ? undefined : tagLayout(samples);
  if (tags !== undefined) return tags;
  if (key === undefined) return { keys: {}, rowsOf: ({ payload }) => [ownValues(payload)] };
  return {
    keys: isSenml ? { payload: "senml" } : { each: isWhole ? "$" : key },
    rowsOf({ payload, atMs }) {
      const { [key]: items, ...outer } = ownValues(payload);
      if (!isObjects(items)) return [];
      return items.map((item) =>
        isSenml ? { t: atMs, ...SENML_RECORD } : { ...item, ...outer, ...item }
      );
    },
  };
}
