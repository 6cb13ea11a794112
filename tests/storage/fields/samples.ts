/** Messages that are made from the description of the fields, so that a new field is in them. */
import assert from "node:assert/strict";
import { inspect, isDeepStrictEqual } from "node:util";
import {
  fieldsOfTable,
  RECORD_FIELDS,
  type StoredField,
} from "../../../src/storage/database/columns/message_fields.ts";
import { type Message, newMessage } from "../../../src/storage/record.ts";

const JSON_VALUES = {
  headers: [["unit", "°C"]],
  properties: { contentType: "text/plain", correlationData: Uint8Array.of(0, 255) },
};

/** Returns a value that is not empty. Texts differ, so that swapped columns show. */
export function valueOf({ name, type }: StoredField) {
  switch (type) {
    case "flag":
      return typeof newMessage({})[name] === "boolean" ? true : 2;
    case "time":
      return 1_700_000_000_123_000_000n;
    case "bytes":
      return Uint8Array.of(255, 0, 7);
    case "json":
      return JSON_VALUES[name] ?? assert.fail(`JSON_VALUES needs a value for ${name}`);
    default:
      return `the-${name}`;
  }
}

/**
 * Returns a message for each field alone, since some paths are only for plain messages, and then one
 * with all fields. Each has a payload and its own topic, as a value must.
 */
export function samples(fields = RECORD_FIELDS): Message[] {
  const alone = fields.map((field) => ({ [field.name]: valueOf(field) }));
  return [...alone, Object.assign({}, ...alone)].map((given, i) => ({
    ...newMessage({ payload: Uint8Array.of(1) }),
    ...given,
    topic: `sample/${i}`,
  }));
}

export function assertKept(
  place: string,
  found: readonly Message[],
  given: readonly Message[],
  fields = RECORD_FIELDS,
): void {
  assert.equal(found.length, given.length, `messages are lost in ${place}`);
  const plain = (value) => value instanceof Uint8Array ? [...value] : value;
  for (const [i, message] of given.entries()) {
    for (const { name } of fields) {
      const [is, was] = [plain(found[i]?.[name]), plain(message[name])];
      if (isDeepStrictEqual(is, was)) continue;
      assert.fail(`${name} is wrong in ${place}: ${inspect(is)} instead of ${inspect(was)}`);
    }
  }
}

export function assertHasColumns(place: string, table: string, columns: readonly string[]): void {
  for (const { column } of fieldsOfTable(table)) {
    assert.ok(columns.includes(column), `${table}.${column} needs a step in ${place}`);
  }
}
