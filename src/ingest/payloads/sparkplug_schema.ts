/**
 * The protobuf schema of a Sparkplug B payload. Field numbers follow Eclipse Sparkplug 3.0, chapter
 * 6.
 */
import { unzipSync } from "node:zlib";
import protobuf from "protobufjs";
import { LONGEST_READ_BYTES, PayloadTooLarge } from "./decoded.ts";
import { lazyDecoder, type Repeated } from "./protobuf.ts";

/** Four Sparkplug message types have these same six fields with different field numbers. */
function scalars(first: number): string {
  return ["uint32 int", "uint64 long", "float single", "double real", "bool flag", "string text"]
    .map((field, i) => `optional ${field} = ${first + i};`).join(" ");
}

const PAYLOAD = protobuf.parse(`
  syntax = "proto2";
  message Payload {
    optional uint64 timestamp = 1; repeated Metric metrics = 2; optional uint64 seq = 3;
    optional string uuid = 4; optional bytes body = 5;
  }
  message Metric {
    optional string name = 1; optional uint64 alias = 2; optional uint64 timestamp = 3;
    optional uint32 datatype = 4; optional bool historical = 5; optional bool isNull = 7;
    optional Properties properties = 9; ${scalars(10)}
    optional bytes bytes = 16; optional DataSet dataset = 17; optional Template template = 18;
  }
  message Properties { repeated string keys = 1; repeated Property values = 2; }
  message PropertiesList { repeated ListedProperties sets = 1; }
  message ListedProperties { repeated string keys = 1; repeated Property values = 2; }
  message Property {
    optional uint32 datatype = 1; optional bool isNull = 2; ${scalars(3)}
    optional Properties set = 9; optional PropertiesList list = 10;
  }
  message Template {
    optional string version = 1; repeated Metric metrics = 2; repeated Parameter parameters = 3;
    optional string ref = 4; optional bool isDefinition = 5;
  }
  message Parameter { optional string name = 1; optional uint32 datatype = 2; ${scalars(3)} }
  message DataSet { repeated string columns = 2; repeated uint32 types = 3; repeated Row rows = 4; }
  message Row { repeated Element elements = 1; }
  message Element { ${scalars(1)} }
`).root.lookupType("Payload");

/** 64-bit numbers are decimal strings. */
export interface Valued {
  readonly datatype?: number;
  readonly isNull?: boolean;
  readonly int?: number;
  readonly long?: string;
  readonly single?: number;
  readonly real?: number;
  readonly flag?: boolean;
  readonly text?: string;
  readonly bytes?: Uint8Array;
  readonly dataset?: { columns: string[]; types: number[]; rows: Repeated<DataSetRow> };
  readonly set?: Properties;
  readonly list?: { sets: Repeated<Properties> };
}

interface DataSetRow {
  readonly elements: Repeated<Valued>;
}

export interface Properties {
  readonly keys: string[];
  readonly values: Repeated<Valued>;
}

interface Template {
  readonly version?: string;
  readonly metrics: Repeated<SparkplugMetric>;
  readonly parameters: Repeated<Valued & { readonly name?: string }>;
  /** The name of the Sparkplug template definition, if this template is an instance of one. */
  readonly ref?: string;
  readonly isDefinition?: boolean;
}

export interface SparkplugMetric extends Valued {
  readonly name?: string;
  readonly alias?: string;
  readonly timestamp?: string;
  readonly historical?: boolean;
  readonly properties?: Properties;
  readonly template?: Template;
}

export interface Payload {
  readonly timestamp?: string;
  readonly metrics: Repeated<SparkplugMetric>;
  readonly seq?: string;
  readonly uuid?: string;
  readonly body?: Uint8Array;
}

const decode = lazyDecoder<Payload>(PAYLOAD);

/**
 * Eclipse Tahu compresses a payload into the body of another. Its DEFLATE has a zlib header, so the
 * body itself tells it from GZIP.
 * @throws Error if the bytes are not a Sparkplug B payload, or inflate to too many
 */
export function decodePayload(bytes: Uint8Array): Payload {
  const payload = decode(bytes);
  if (payload.uuid !== "SPBV1.0_COMPRESSED" || payload.body === undefined) return payload;
  try {
    return decode(unzipSync(payload.body, { maxOutputLength: LONGEST_READ_BYTES }));
  } catch (cause) {
    if ((cause as { code?: string }).code === "ERR_BUFFER_TOO_LARGE") throw new PayloadTooLarge();
    throw new Error("its compressed body is not Sparkplug in DEFLATE or GZIP", { cause });
  }
}
