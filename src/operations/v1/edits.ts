/** The route `edits`, which lists and changes what the page has saved. */
import {
  ChangeRefused,
  type EditsChange,
  type EditsStore,
  type SingleChange,
} from "../../config/edits/change.ts";
import { LARGEST_EDITS_BYTES } from "../../config/edits/join.ts";
import { EDITS_KEY } from "../../config/edits/saved.ts";
import { failureResponse, HttpError, jsonResponse } from "../../listeners/http/message.ts";
import type { Actions } from "../actions.ts";
import type { HttpRoute } from "../router.ts";
import { isObject } from "../../platform/json_object.ts";
import { jsonBodyOf } from "./actions.ts";

const LARGEST_CHANGE_BYTES = 64 * 1024;

/** Several changes may fill the whole file, and JSON is longer than YAML. */
const LARGEST_BODY_BYTES = 2 * LARGEST_EDITS_BYTES;

const KEYS: Readonly<Record<EditsChange["change"], readonly string[]>> = {
  "add-route": ["route"],
  "remove-route": ["table", "filter"],
  "set-retention": ["table", "retention_period"],
  "add-rule": ["name", "rule"],
  "replace-rule": ["name", "rule", "was"],
  "remove-rule": ["name"],
  "set-value": ["value"],
  "remove-value": ["value"],
  "set-device": ["device"],
  "remove-device": ["device"],
  several: ["changes"],
  "put-back": [],
  "discard-copy": [],
  "delete-table": ["table"],
};

/** The other keys of a change hold texts. */
const OBJECTS = ["route", "rule", "was", "value", "device"];

const WITH_RETAINED = ["add-route", "add-rule", "replace-rule", "put-back", "several"];

const ONLY_ALONE = ["replace-rule", "several", "put-back", "discard-copy", "delete-table"];

const STATUS = { invalid: 400, not_found: 404, conflict: 409, deletes_rows: 409, not_stored: 503 };

export function editsRoute(edits: EditsStore | undefined, gate: Actions): HttpRoute {
  const list = (more = {}) => {
    const saved = edits?.list();
    if (saved === undefined) throw new HttpError(404, `saving needs ${EDITS_KEY}`);
    return jsonResponse(200, { ...saved, ...more });
  };
  const read = async (query: URLSearchParams) => {
    if (!query.has("removed", "true")) return list();
    const removed = await edits?.removedTables().catch(({ message }) => {
      throw new HttpError(503, message);
    });
    return list({ removed });
  };
  return {
    methods: ["GET", "POST"],
    answer: ({ request, operator }) =>
      request.method === "GET"
        ? read(request.query)
        : gate.run(request, operator, async (logged) => {
          try {
            const { delete_rows, retained = false, ...body } =
              await jsonBodyOf(request, "an action", LARGEST_BODY_BYTES) ?? {};
            const change = changeIn(body);
            describe(change, logged);
            if (retained !== false) {
              checkRetained(change, retained);
              return list({
                retained: await edits?.saveWithRetained(change, delete_rows === true),
              });
            }
            await edits?.save(change, delete_rows === true);
            return list();
          } catch (error) {
            if (!(error instanceof ChangeRefused)) return failureResponse(error);
            logged.reason = error.message;
            return jsonResponse(STATUS[error.kind], { error: error.kind, reason: error.message });
          }
        }),
  };
}

function changeIn(body: Readonly<Record<string, unknown>>): EditsChange {
  const [, keys] = Object.entries(KEYS).find(([name]) => name === body.change) ?? [];
  if (keys === undefined) {
    const names = Object.keys(KEYS).join(", ");
    throw new ChangeRefused("invalid", `the body is a JSON object whose change is one of ${names}`);
  }
  if (body.change === "several") return severalIn(body);
  if (JSON.stringify(body).length > LARGEST_CHANGE_BYTES) {
    throw new HttpError(413, `one change has at most ${LARGEST_CHANGE_BYTES} bytes`);
  }
  const fits = (key: string) =>
    OBJECTS.includes(key) ? isObject(body[key]) : typeof body[key] === "string";
  if (!keys.every(fits) || Object.keys(body).length > keys.length + 1) {
    const wanted = keys.map((key) => `${key} as ${OBJECTS.includes(key) ? "an object" : "a text"}`);
    throw new ChangeRefused(
      "invalid",
      `${body.change} takes ${wanted.join(", ") || "no other key"}`,
    );
  }
  const change = body as EditsChange;
  if ("route" in change) {
    const { table, filter } = change.route;
    if (typeof table !== "string" || typeof filter !== "string") {
      throw new ChangeRefused("invalid", "a route needs filter and table as texts");
    }
  }
  if ("device" in change && (typeof change.device.id !== "string" || change.device.id === "")) {
    throw new ChangeRefused("invalid", "a device needs its id as a text");
  }
  const isNested = ([key, value]: [string, unknown]) =>
    key !== "devices" && typeof value === "object";
  if ("rule" in change && Object.entries(change.rule).some(isNested)) {
    throw new ChangeRefused("invalid", "the keys of a rule take texts or numbers");
  }
  return change;
}

function severalIn(
  { change: _, changes, ...others }: Readonly<Record<string, unknown>>,
): EditsChange {
  const isPart = (each: unknown) => isObject(each) && !ONLY_ALONE.includes(each.change as string);
  if (!Array.isArray(changes) || !changes.every(isPart) || Object.keys(others).length > 0) {
    throw new ChangeRefused(
      "invalid",
      `several takes changes as a list of objects, without ${ONLY_ALONE.join(", ")}`,
    );
  }
  return { change: "several", changes: changes.map(changeIn) as SingleChange[] };
}

function checkRetained({ change }: EditsChange, retained: unknown): void {
  if (retained === true && WITH_RETAINED.includes(change)) return;
  throw new ChangeRefused("invalid", `retained is true or false, for ${WITH_RETAINED.join(", ")}`);
}

/** Says in the log what was saved. */
function describe(change: EditsChange, logged: Record<string, string | number>): void {
  for (const [key, value] of Object.entries(change)) {
    if (typeof value === "string") logged[key] = value;
  }
  if (change.change === "several") {
    const parts = change.changes.map((each) => {
      const fields = {};
      describe(each, fields);
      return fields;
    });
    const isEntry = (fields: object) => "value" in fields || "device" in fields;
    const { entries = [], others = [] } = Object.groupBy(
      parts,
      (it) => isEntry(it) ? "entries" : "others",
    );
    Object.assign(logged, { changes: JSON.stringify(others), entries: entries.length });
  }
  if ("route" in change) {
    Object.assign(logged, { table: change.route.table, filter: change.route.filter });
  }
  if ("rule" in change) logged.rule = JSON.stringify(change.rule);
  if ("value" in change) logged.value = JSON.stringify(change.value);
  if ("device" in change) logged.device = JSON.stringify(change.device);
}
