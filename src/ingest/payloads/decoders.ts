/**
 * Converts CBOR, Sparkplug, text and binary payloads to JSON before they are stored in a SQL table.
 * A format's library is loaded only if the configuration uses that format.
 */
import type { IngestRoute } from "../../config/configuration.ts";
import type { IngestStore } from "../../storage/ingest.ts";
import { binaryDocument, textDocument } from "../../storage/tables/document.ts";
import type { Sparkplug } from "./sparkplug.ts";

/**
 * Converts a payload to JSON text.
 * @throws Error if the payload is not in the expected format
 */
export type PayloadDecoder = (payload: Uint8Array, topic: string) => string;

/**
 * The size of the largest payload that is decoded for storage in a SQL table. Decoding runs on the
 * main thread, so a larger payload would block the event loop for too long.
 */
export const LONGEST_READ_BYTES = 1024 * 1024;

export class Decoders {
  /**
   * The Sparkplug decoder, shared by all SQL tables. Sparkplug data messages can only be decoded
   * with the metric names from earlier birth messages. Sharing makes this work even if the two
   * kinds of message go to different tables.
   */
  #sparkplug: Sparkplug | undefined;
  /** The tables whose birth messages have been read. A second reading could undo newer births. */
  readonly #recalled = new Set<number>();

  constructor(private readonly store: IngestStore) {}

  async of(kind: IngestRoute["payload"], table: number): Promise<PayloadDecoder | undefined> {
    switch (kind) {
      case undefined:
        return undefined;
      case "binary":
        return binaryDocument;
      case "text": {
        const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
        return (payload) => textDocument(utf8.decode(payload));
      }
      case "cbor":
        return bounded(asObject((await import("./cbor.ts")).cborAsJson));
      case "sparkplug": {
        const sparkplug = this.#sparkplug ??= new (await import("./sparkplug.ts")).Sparkplug();
        if (!this.#recalled.has(table)) await sparkplug.recall(this.store, table);
        this.#recalled.add(table);
        return bounded((payload, topic) => sparkplug.asJson(payload, topic));
      }
    }
  }
}

function bounded(decode: PayloadDecoder): PayloadDecoder {
  return (payload, topic) => {
    if (payload.length > LONGEST_READ_BYTES) throw new RangeError("it is larger than 1MiB");
    return decode(payload, topic);
  };
}

/** Makes a decoder wrap its result as `{"payload": ...}` if the result is no JSON object. */
function asObject(decode: PayloadDecoder): PayloadDecoder {
  return (payload, topic) => {
    const json = decode(payload, topic);
    return json.startsWith("{") ? json : `{"payload":${json}}`;
  };
}
