/** Payloads that are no JSON become JSON before a provider sees them. A library is loaded where a route needs it. */
import type { IngestRoute } from "../../config/configuration.ts";
import type { IngestStore } from "../../storage/ingest.ts";
import { binaryDocument, textDocument } from "../../storage/tables/document.ts";
import type { Sparkplug } from "./sparkplug.ts";

/** Answers with JSON. @throws Error where the payload is not of its kind */
export type PayloadDecoder = (payload: Uint8Array, topic: string) => string;

/** The event loop reads no payload that is longer. */
export const LONGEST_READ_BYTES = 1024 * 1024;

export class Decoders {
  /** One for all routes, since births and data may go to different tables. */
  #sparkplug: Sparkplug | undefined;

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
        return bounded((await import("./cbor.ts")).cborAsJson);
      case "sparkplug": {
        const sparkplug = this.#sparkplug ??= new (await import("./sparkplug.ts")).Sparkplug();
        await sparkplug.recall(this.store, table);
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
