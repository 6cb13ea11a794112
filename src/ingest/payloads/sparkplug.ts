/**
 * Converts Sparkplug B payloads to JSON. Data messages omit metric names and types, so these are
 * remembered from the birth messages.
 */
import type { IngestStore } from "../../storage/ingest.ts";
import { jsonText } from "./json_text.ts";
import { decodePayload, type SparkplugMetric, type Valued } from "./sparkplug_schema.ts";

/**
 * The approximate memory limit for the cached Sparkplug birth messages, which define the metric
 * names. Above this limit, the oldest are evicted.
 */
const REMEMBERED_BYTES = 64 * 1024 * 1024;
const BYTES_OF_AN_ENTRY = 150;

/** The width in bits of each signed data type. Sparkplug transmits these as unsigned numbers. */
const SIGNED_BITS = new Map([[1, 8], [2, 16], [3, 32], [4, 64]]);

/**
 * The JavaScript array class for each numeric array type of Sparkplug. The list is in the order of
 * Sparkplug's data type codes, starting at code 22. Sparkplug packs array elements little-endian.
 */
const NUMBER_ARRAYS = [
  Int8Array,
  Int16Array,
  Int32Array,
  BigInt64Array,
  Uint8Array,
  Uint16Array,
  Uint32Array,
  BigUint64Array,
  Float32Array,
  Float64Array,
];
const [FIRST_ARRAY, BOOLEAN_ARRAY, STRING_ARRAY, TIME_ARRAY] = [22, 32, 33, 34];

type DeclaredMetric = Pick<SparkplugMetric, "name" | "alias" | "datatype">;

interface Birth {
  readonly names: Map<string | undefined, string>;
  readonly types: Map<string | undefined, number | undefined>;
  bytes: number;
}

export class Sparkplug {
  readonly #births = new Map<string, Birth>();
  #bytes = 0;

  /**
   * Restores the Sparkplug metric names at startup, from each device's newest birth message in a
   * SQL table. Data messages cannot be decoded without these names. A device behind a bridge does
   * not notice this broker's restart, so it does not send its birth message again.
   */
  async recall(store: IngestStore, table: number): Promise<void> {
    const scan = store.scan({
      table: store.tables[table].name,
      time: "_received_at",
      columns: ["_topic"],
      newestBy: ["_topic"],
      among: new Map(),
      conditions: [],
    });
    const topics = new Set<string>();
    for await (const rows of scan) for (const row of rows) topics.add(row[2] as string);
    for (const topic of topics) {
      const { sender, isBirth } = partsOf(topic);
      if (!isBirth) continue;
      const { rows: [row] } = await store.query({ table, topic, conditions: [], limit: 1 });
      const details = row?.isJson ? JSON.parse(row.doc)?.details : undefined;
      if (Array.isArray(details)) this.#remember(sender, details.filter(Boolean));
    }
  }

  /**
   * Converts a Sparkplug B payload to JSON text.
   * @throws Error if the payload is not Sparkplug B
   */
  asJson(payload: Uint8Array, topic: string): string {
    // The STATE message of a host application is already JSON.
    if (/(^|\/)spBv1\.0\/STATE\/[^/]+$/.test(topic)) return new TextDecoder().decode(payload);
    const { timestamp, seq, uuid, body, metrics } = decodePayload(payload);
    if (metrics.length === 0 && (timestamp ?? seq) === undefined) {
      throw new Error("it has no field of Sparkplug");
    }
    const { sender, isBirth } = partsOf(topic);
    if (isBirth) this.#remember(sender, metrics);
    const birth = this.#births.get(sender);
    const details = metrics.map((metric) => detailsOf(metric, birth));
    return jsonText({
      timestamp: timestamp && BigInt(timestamp),
      seq: seq && BigInt(seq),
      uuid,
      body,
      metrics: new Map(
        details.map((
          { name, alias, value },
        ) => [name ?? birth?.names.get(alias) ?? `alias ${alias}`, value]),
      ),
      details,
    });
  }

  #remember(sender: string, metrics: readonly DeclaredMetric[]): void {
    const birth: Birth = {
      names: new Map(),
      types: new Map(),
      bytes: sender.length + 3 * BYTES_OF_AN_ENTRY,
    };
    for (const { name, alias, datatype } of metrics) {
      if (typeof name !== "string") continue;
      if (alias !== undefined) birth.names.set(alias, name);
      birth.types.set(name, datatype);
      birth.bytes += name.length + BYTES_OF_AN_ENTRY;
    }
    this.#forget(sender);
    this.#births.set(sender, birth);
    this.#bytes += birth.bytes;
    while (this.#bytes > REMEMBERED_BYTES) this.#forget(this.#births.keys().next().value!);
  }

  #forget(sender: string): void {
    this.#bytes -= this.#births.get(sender)?.bytes ?? 0;
    this.#births.delete(sender);
  }
}

function partsOf(topic: string): { sender: string; isBirth: boolean } {
  const kind = /\/[ND](BIRTH|DATA|DEATH|CMD)\//;
  return { sender: topic.replace(kind, "/"), isBirth: kind.exec(topic)?.[1] === "BIRTH" };
}

/**
 * Returns the fields of one Sparkplug metric, with its value decoded. If the metric has no data
 * type, the type comes from the device's birth message.
 */
function detailsOf(metric: SparkplugMetric, birth: Birth | undefined) {
  const { alias, timestamp, historical, properties } = metric;
  const name = metric.name || undefined;
  const datatype = metric.datatype || birth?.types.get(name ?? birth.names.get(alias));
  return {
    name,
    alias,
    timestamp: timestamp && BigInt(timestamp),
    datatype,
    historical: historical || undefined,
    properties: properties &&
      new Map(properties.values.map((value, i) => [properties.keys[i], valueOf(value)])),
    value: valueOf(metric, datatype),
  };
}

function valueOf(valued: Valued, datatype = valued.datatype ?? 0): unknown {
  const { isNull, single, bytes, dataset, template } = valued;
  if (isNull) return null;
  const whole = valued.int ?? valued.long;
  if (whole !== undefined) {
    const bits = SIGNED_BITS.get(datatype);
    return bits === undefined ? BigInt(whole) : BigInt.asIntN(bits, BigInt(whole));
  }
  if (single !== undefined) return shortest(single);
  if (bytes !== undefined) return unpacked(new Uint8Array(bytes), datatype);
  if (template !== undefined) {
    return new Map(template.metrics.map((each) => [each.name, valueOf(each)]));
  }
  if (dataset === undefined) return valued.real ?? valued.flag ?? valued.text ?? null;
  const { columns, types, rows } = dataset;
  return {
    columns,
    rows: rows.map(({ elements }) => elements.map((each, i) => valueOf(each, types[i]))),
  };
}

/**
 * Returns a short decimal that equals a 32-bit float, for example 21.3 instead of
 * 21.299999237060547.
 */
function shortest(single: number): number {
  for (let digits = 6; digits < 10; digits++) {
    const short = Number(single.toPrecision(digits));
    if (Math.fround(short) === single) return short;
  }
  return single;
}

function unpacked(bytes: Uint8Array<ArrayBuffer>, datatype: number): unknown {
  if (datatype === STRING_ARRAY) return new TextDecoder().decode(bytes).split("\0").slice(0, -1);
  if (datatype === BOOLEAN_ARRAY) {
    const length = Math.min(new DataView(bytes.buffer).getUint32(0, true), (bytes.length - 4) * 8);
    return Array.from({ length }, (_, i) => (bytes[4 + (i >> 3)] & 0x80 >> (i & 7)) !== 0);
  }
  const Numbers = datatype === TIME_ARRAY ? BigInt64Array : NUMBER_ARRAYS[datatype - FIRST_ARRAY];
  if (Numbers === undefined) return bytes;
  const numbers = new Numbers(bytes.buffer);
  return numbers instanceof Float32Array ? [...numbers].map(shortest) : [...numbers];
}
