/**
 * Converts MQTT payloads to JSON documents, one for each row of an SQL table. The code for a
 * payload format is loaded only if the configuration uses that format.
 */
import type { IngestRoute } from "../../config/configuration.ts";
import { eachPathsOf } from "../../config/values/each_path.ts";
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import type { PlausibleValues } from "../../config/resolve/plausible.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import type { Provider } from "../../storage/contract.ts";
import {
  binaryDocument,
  documentOf,
  parsedJson,
  textDocument,
} from "../../storage/tables/document.ts";
import {
  type Decoded,
  LONGEST_READ_BYTES,
  MOST_ROW_TEXT,
  PayloadTooLarge,
  TooManyRows,
  withinLimits,
} from "./decoded.ts";
import type { PlausibleRanges } from "./plausible.ts";
import type { Births } from "./sparkplug_births.ts";
import type { ValidityTest } from "./valid_if.ts";

export interface PayloadDecoder {
  /**
   * @param receivedMs the time at which the message was received. For a bridged message, it is the
   *   time at the original broker.
   * @param isLateWill true for the Will of a connection that a newer one has replaced
   * @throws Error if the payload is not in the expected format, or exceeds a limit
   */
  decode(payload: Uint8Array, topic: string, receivedMs: number, isLateWill?: boolean): Decoded;
  /**
   * If `decode` fails, true stores the payload as JSON or text where possible, and false always
   * stores it as base64.
   */
  readonly readable?: boolean;
  readonly births?: Births;
}

type Decode = PayloadDecoder["decode"];

/** The control characters that JSON writes with two characters, such as `\n`. */
const SHORT_ESCAPES = [8, 9, 10, 12, 13];

const UNCHANGED: Decoded = { docs: [], isUnchanged: true };

export class Decoders {
  /**
   * All tables share the births, because a device's birth and data messages may go to different
   * tables. Undefined until an ingest route uses Sparkplug B.
   */
  births: Births | undefined;

  constructor(private readonly provider: Provider, private readonly log: Log) {}

  /**
   * Returns undefined if the route stores each JSON payload unchanged.
   * @param ofTable all routes that write to the same table
   * @param isTrial true for a decoder that remembers nothing of what it reads
   */
  async of(
    route: IngestRoute,
    table: number,
    ofTable: readonly IngestRoute[],
    plausible: PlausibleValues | undefined,
    isTrial = false,
  ): Promise<PayloadDecoder | undefined> {
    const decoder = await this.#ofValidRows(route, table, ofTable, isTrial);
    const ranges = plausible && (await import("./plausible.ts")).PlausibleRanges
      .of(route, this.provider.ingest().tables[table], plausible);
    if (ranges === undefined) return decoder;
    const { decode = () => UNCHANGED, ...rest } = decoder ?? { readable: true };
    return { ...rest, decode: ranged(decode, ranges) };
  }

  async #ofValidRows(
    route: IngestRoute,
    table: number,
    ofTable: readonly IngestRoute[],
    isTrial: boolean,
  ): Promise<PayloadDecoder | undefined> {
    const decoder = await this.#ofRows(route, table, ofTable, isTrial);
    if (route.validIf === undefined) return decoder;
    const { ValidityTest } = await import("./valid_if.ts");
    const test = new ValidityTest(route, this.provider.ingest().tables[table]);
    if (decoder === undefined) return { decode: bounded(testedJson(test)), readable: true };
    return { ...decoder, decode: tested(decoder.decode, test) };
  }

  async #ofRows(
    { payload, each }: IngestRoute,
    table: number,
    ofTable: readonly IngestRoute[],
    isTrial: boolean,
  ): Promise<PayloadDecoder | undefined> {
    if (payload === undefined && each === undefined) return undefined;
    const keys = uniqueKeysOf(this.provider.ingest().tables[table]);
    const decoder = await this.#ofFormat(payload, table, ofTable, isTrial);
    const whole = keys.length === 0 ? decoder.decode : withoutRepeats(decoder.decode);
    if (each === undefined) return { ...decoder, decode: whole };
    const { splitEach } = await import("./each.ts");
    const paths = eachPathsOf(each)!;
    const decode: Decode = (payload, topic, receivedMs, isLateWill) =>
      splitEach(whole(payload, topic, receivedMs, isLateWill), paths, topic, keys);
    return { ...decoder, decode };
  }

  async #ofFormat(
    format: IngestRoute["payload"],
    table: number,
    ofTable: readonly IngestRoute[],
    isTrial: boolean,
  ): Promise<PayloadDecoder> {
    switch (format) {
      case undefined: {
        const { jsonDocument } = await import("./json.ts");
        return { decode: bounded(single(jsonDocument)), readable: true };
      }
      case "binary":
        return { decode: (payload) => ({ docs: [], others: [binaryDocument(payload)] }) };
      case "text": {
        const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
        return { decode: single((payload) => textDocument(utf8.decode(withFewEscapes(payload)))) };
      }
      case "cbor": {
        const { cborAsJson } = await import("./cbor.ts");
        return { decode: bounded(single((payload) => asObject(cborAsJson(payload)))) };
      }
      case "senml": {
        const { decodeSenml } = await import("./senml.ts");
        return { decode: bounded(decodeSenml), readable: true };
      }
      case "influx": {
        const { decodeInflux } = await import("./influx.ts");
        return { decode: bounded(decodeInflux), readable: true };
      }
      case "sparkplug": {
        const { decodeSparkplug } = await import("./sparkplug.ts");
        const { Births } = await import("./sparkplug_births.ts");
        const births = this.births ??= await Births.open(this.provider, this.log);
        const onlyCommands = ofTable.every(({ filter }) => /\/[ND]CMD\//.test(filter));
        if (isTrial) {
          const known = { of: (sender: string) => births.of(sender), remember: () => {} };
          return {
            decode: bounded((payload, topic) =>
              decodeSparkplug(payload, topic, known, onlyCommands)
            ),
          };
        }
        const { recallBirths } = await import("./sparkplug_recall.ts");
        await recallBirths(births, this.provider, table, this.log);
        if (ofTable.some(({ waitMs }) => waitMs !== undefined)) await births.waits.allow();
        const decode = bounded(
          namingFormat(
            "Sparkplug B",
            (payload, topic, _, isLateWill) =>
              decodeSparkplug(payload, topic, births, onlyCommands, isLateWill),
          ),
        );
        return { decode, births };
      }
    }
  }
}

/** Returns the top-level JSON keys that supply the values of the table's `unique` columns. */
function uniqueKeysOf(table: IngestTable): string[] {
  return columnsOf(table).flatMap(({ name, source }) =>
    table.unique?.includes(name) && "path" in source ? [String(source.path[0])] : []
  );
}

/** Wraps a decoder so that it removes exact duplicates among the measurements of one message. */
function withoutRepeats(decode: Decode): Decode {
  return (payload, topic, receivedMs, isLateWill) => {
    const decoded = decode(payload, topic, receivedMs, isLateWill);
    return decoded.docs.length < 2 ? decoded : { ...decoded, docs: [...new Set(decoded.docs)] };
  };
}

/** A valid payload is stored and checked exactly as it is without `valid_if`. */
function testedJson(test: ValidityTest): Decode {
  return (payload) => {
    const { doc, parsed } = documentOf(payload);
    const invalid = test.invalidated(doc, parsed);
    return invalid === undefined ? UNCHANGED : { docs: [invalid] };
  };
}

function tested(decode: Decode, test: ValidityTest): Decode {
  const stored = (doc: string) => test.invalidated(doc) ?? doc;
  return (payload, topic, receivedMs, isLateWill) => {
    const decoded = decode(payload, topic, receivedMs, isLateWill);
    const docs = withinLimits(decoded.docs.values().map(stored), topic);
    return { ...decoded, docs, others: decoded.others?.map(stored) };
  };
}

/** A payload whose values are all plausible is stored and checked exactly as it is without ranges. */
function ranged(decode: Decode, ranges: PlausibleRanges): Decode {
  return (payload, topic, receivedMs, isLateWill) => {
    const decoded = decode(payload, topic, receivedMs, isLateWill);
    const test = payload.length <= LONGEST_READ_BYTES && ranges.testFor(topic);
    if (!test) return decoded;
    if (decoded.isUnchanged) {
      const { doc, parsed } = documentOf(payload);
      const moved = test(doc, parsed);
      return moved === undefined ? decoded : { docs: [moved] };
    }
    // A Sparkplug host's STATE is passed on unread, so it may be no JSON.
    const stored = (doc: string) => test(doc, parsedJson(doc)) ?? doc;
    return { ...decoded, docs: decoded.docs.map(stored), others: decoded.others?.map(stored) };
  };
}

function asObject(json: string): string {
  return json.startsWith("{") ? json : `{"payload":${json}}`;
}

/**
 * Returns a text payload unless its control characters, which take six characters each in JSON, would
 * make its row too large. Plain text at most doubles, and is stored at any size.
 */
function withFewEscapes(payload: Uint8Array): Uint8Array {
  const most = Math.max(MOST_ROW_TEXT, 2 * payload.length);
  if (6 * payload.length <= most) return payload;
  let length = payload.length;
  for (let i = 0; i < payload.length; i++) {
    if (payload[i] >= 0x20) continue;
    if ((length += SHORT_ESCAPES.includes(payload[i]) ? 1 : 5) > most) throw new TooManyRows();
  }
  return payload;
}

function single(convert: (payload: Uint8Array) => string): Decode {
  return (payload) => ({ docs: [convert(payload)] });
}

/** A library's error, such as "index out of range", does not say what was expected. */
function namingFormat(format: string, decode: Decode): Decode {
  return (payload, topic, receivedMs, isLateWill) => {
    try {
      return decode(payload, topic, receivedMs, isLateWill);
    } catch (cause) {
      if (cause instanceof TooManyRows || cause instanceof PayloadTooLarge) throw cause;
      throw new Error(`the payload cannot be read as ${format}: ${errorText(cause)}`, { cause });
    }
  };
}

function bounded(decode: Decode): Decode {
  return (payload, topic, receivedMs, isLateWill) => {
    if (payload.length > LONGEST_READ_BYTES) throw new PayloadTooLarge();
    return decode(payload, topic, receivedMs, isLateWill);
  };
}
