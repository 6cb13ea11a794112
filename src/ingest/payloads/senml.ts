/**
 * Converts a SenML payload (RFC 8428), in JSON or CBOR, into one JSON document for each record.
 * Each record is resolved as in section 4.6: base fields, such as the base name, are merged into
 * it, and its time is made absolute.
 */
import { Spellings } from "../../storage/tables/spellings.ts";
import { cborAsJson } from "./cbor.ts";
import { type Decoded, withinLimits } from "./decoded.ts";
import { jsonDocument } from "./json.ts";

/**
 * The SenML field names, in the order of the integers that replace them in CBOR. The first is -6
 * and the last is 8 (RFC 8428, section 6).
 */
const LABELS = "bs bv bu bt bn bver n u v vs vb s t ut vd".split(" ");
const CBOR_LABELS = new Map(LABELS.map((label, i) => [String(i - 6), label]));

const BASE_LABELS = new Set(["bn", "bu", "bt", "bv", "bs", "bver"]);

/**
 * The smallest SenML time, in seconds, that is an absolute Unix time. Smaller values are relative
 * to the current time (RFC 8428, section 4.5.3).
 */
const FIRST_ABSOLUTE_TIME = 2 ** 28;

const VERSION = 10;

/**
 * The SenML version number that allows the additional units of RFC 9100. The broker needs no extra
 * code for this version, because it stores units unchanged.
 */
const VERSION_WITH_SECONDARY_UNITS = 26;

type BaseFields = Record<string, unknown>;

/** Maps each field name to its value as JSON text. */
type RecordFields = Map<string, string>;

/**
 * @param receivedMs the time at which the message was received. Relative times are added to it.
 * @throws Error if the payload is not a SenML pack, or if RFC 8428 says that the pack must be
 *   rejected
 */
export function decodeSenml(payload: Uint8Array, topic: string, receivedMs: number): Decoded {
  // A CBOR array begins with a byte from 0x80 to 0x9f. No UTF-8 text begins with such a byte.
  const isCbor = payload[0] >> 5 === 4;
  const doc = isCbor ? `{"payload":${cborAsJson(payload)}}` : jsonDocument(payload);
  const docs = withinLimits(resolvedRecords(doc, isCbor, receivedMs / 1000), topic);
  return { docs, others: docs.length === 0 ? [doc] : [] };
}

function* resolvedRecords(doc: string, isCbor: boolean, now: number): Generator<string> {
  const pack: unknown = JSON.parse(doc).payload;
  if (!Array.isArray(pack)) throw new Error("it is no SenML pack, which is an array of records");
  const spellings = new Spellings(doc);
  const base: BaseFields = {};
  for (const [i, record] of pack.entries()) {
    if (typeof record !== "object" || record === null || Array.isArray(record)) {
      throw new Error(`SenML record ${i + 1} is no object`);
    }
    const fields: RecordFields = new Map();
    for (const [key, value] of Object.entries(record)) {
      const label = isCbor && CBOR_LABELS.get(key) || key;
      if (label.endsWith("_")) {
        throw new Error(`SenML record ${i + 1} has an unknown required field`);
      }
      if (!BASE_LABELS.has(label)) fields.set(label, spellings.at(["payload", i, key])!);
      else if (typeof value !== "object") base[label] = value;
      else if (value === null) delete base[label];
      else throw new Error(`${label} of SenML record ${i + 1} is neither a text nor a number`);
    }
    const { bver = VERSION } = base;
    if (Number(bver) > VERSION && Number(bver) !== VERSION_WITH_SECONDARY_UNITS) {
      throw new Error(`it has the unknown SenML version ${bver}`);
    }
    // A record that has only base fields is no reading.
    if (fields.size === 0) continue;
    if (isCbor && fields.has("vd")) fields.set("vd", asBase64Url(fields.get("vd")!));
    resolve(fields, base, now);
    yield `{${[...fields].map(([label, text]) => `${JSON.stringify(label)}:${text}`)}}`;
  }
}

function resolve(fields: RecordFields, { bn, bu, bt = 0, bv, bs }: BaseFields, now: number): void {
  const valueOf = (label: string): unknown => JSON.parse(fields.get(label) ?? "null");
  const set = (label: string, value: unknown) => fields.set(label, JSON.stringify(value));
  if (bn !== undefined) set("n", `${bn}${valueOf("n") ?? ""}`);
  if (bu !== undefined && !fields.has("u")) set("u", bu);
  const add = (label: string, base: unknown) => {
    const start = numberIn(base);
    const own = fields.has(label) ? numberIn(valueOf(label)) : 0;
    // If a part is no number, the field is no number either, so that its column reports a misfit.
    if (own !== undefined) set(label, start === undefined ? `${base} + ${own}` : sum(start, own));
  };
  const hasOtherValue = ["vs", "vb", "vd"].some((label) => fields.has(label));
  if (bv !== undefined && (fields.has("v") || !hasOtherValue)) add("v", bv);
  if (bs !== undefined) add("s", bs);
  add("t", bt);
  const time = valueOf("t");
  if (typeof time === "number" && time < FIRST_ABSOLUTE_TIME) set("t", sum(now, time));
}

function numberIn(value: unknown): number | undefined {
  const number = typeof value === "string" && value.trim() !== "" ? Number(value) : value;
  return Number.isFinite(number) ? number as number : undefined;
}

/** Adds two numbers without the error of binary fractions, so that 0.1 and 0.2 give 0.3. */
function sum(a: number, b: number): number {
  const total = a + b;
  if (a === 0 || b === 0 || Number.isInteger(total)) return total;
  const wholeDigits = Math.ceil(Math.log10(Math.max(Math.abs(a), Math.abs(b))));
  return Number(total.toFixed(Math.min(100, Math.max(0, 15 - wholeDigits))));
}

function asBase64Url(base64: string): string {
  return base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}
