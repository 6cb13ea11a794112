import { documentOf, REPAIRED_PAYLOAD } from "../../storage/tables/document.ts";
import { Spellings } from "../../storage/tables/spellings.ts";

/**
 * Returns a payload as valid JSON text, so that it can be split into table rows. Malformed JSON is
 * repaired if possible. After a repair, the malformed original is discarded, because every row
 * would repeat it.
 * @throws Error if the payload is not JSON and cannot be repaired
 */
export function jsonDocument(payload: Uint8Array): string {
  const { doc, parsed, text } = documentOf(payload);
  if (text !== undefined) return doc;
  const keys = Object.keys(parsed ?? {}).filter((key) => !/^payload(_b64)?$/.test(key));
  if (keys.length === 0) throw new Error("it is no JSON");
  const spellings = new Spellings(doc);
  const members = keys.map((key) =>
    `${JSON.stringify(key === REPAIRED_PAYLOAD ? "payload" : key)}:${spellings.at([key])}`
  );
  return `{${members}}`;
}
