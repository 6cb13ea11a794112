/**
 * Adds the routes, rules, values and devices of the edits file to the main file's document.
 * Operators write that file through the page and root reads it too, so it is joined only after
 * variables and includes have been expanded, and can set no other key.
 */
import type { Steps } from "../../platform/async/steps.ts";
import { ifThere } from "../../platform/files.ts";
import { lookUp, put } from "../defaults/draft.ts";
import type { ReadFile } from "../named_files.ts";
import { exactTextOf } from "../../platform/text/file_text.ts";
import { pathOf, unreadable } from "../walk.ts";
import { type DocumentNode, type MapNode, readingDocument } from "../yaml/document.ts";
import type { Findings, Place } from "../yaml/finding.ts";
import { EDITS_KEY, ENTRY_LISTS } from "./saved.ts";

/** This holds more than a thousand rules or routes. */
export const LARGEST_EDITS_BYTES = 256 * 1024;

const ONLY = "this file holds only ingest.routes, alerts.rules, values and devices";

/** A missing file is empty. */
export function readEdits(file: string, readFile: ReadFile): Uint8Array {
  return ifThere(() => readFile(file)) ?? new Uint8Array();
}

/** Changes `root`. Returns false if the file is unusable, so that further errors would mislead. */
export function* joinEdits(root: MapNode, readFile: ReadFile, findings: Findings): Steps<boolean> {
  const written = lookUp(root, ...EDITS_KEY.split("."));
  const file = written?.form === "scalar" ? pathOf({ of: "path" }, written) : "";
  // Validation reports a value that is no path.
  if (!file.startsWith("/") || file.includes("\0")) return true;
  const place = { file, line: 0, column: 0 };
  const before = findings.all.length;
  const document = yield* editsDocument(place, readFile, findings);
  const top = entriesOf(document, ["ingest", "alerts", ...ENTRY_LISTS], findings);
  const routes = entriesOf(top.get("ingest"), ["routes"], findings).get("routes");
  const rules = entriesOf(top.get("alerts"), ["rules"], findings).get("rules");
  if (routes !== undefined && routes.form !== "list") {
    findings.add(routes.place, "ingest.routes", "is no list; begin each route with a dash");
  }
  for (const key of ENTRY_LISTS) {
    const list = top.get(key);
    if (list !== undefined && list.form !== "list") {
      findings.add(list.place, key, "is no list; begin each entry with a dash");
    }
  }
  if (rules !== undefined && rules.form !== "map") {
    findings.add(rules.place, "alerts.rules", "is no mapping; write a mapping of rule names");
  }
  if (findings.all.length > before) return false;
  if (routes?.form === "list" && routes.items.length > 0) {
    append(sectionAt(root, "ingest", place), "routes", routes);
  }
  for (const key of ENTRY_LISTS) {
    const list = top.get(key);
    if (list?.form === "list" && list.items.length > 0) append(root, key, list);
  }
  if (rules !== undefined) append(sectionAt(root, "alerts", place), "rules", rules);
  return true;
}

function* editsDocument(
  place: Place,
  readFile: ReadFile,
  findings: Findings,
): Steps<DocumentNode | undefined> {
  let bytes: Uint8Array;
  try {
    bytes = readEdits(place.file, readFile);
  } catch (error) {
    return void findings.add(place, undefined, unreadable(error));
  }
  if (bytes.length <= LARGEST_EDITS_BYTES) {
    // The parser ends no line at a lone CR, so the first comment would hide the whole file.
    const text = exactTextOf(bytes)?.replace(/\r(?!\n)/g, "\n");
    const lines = text === undefined ? bytes : new TextEncoder().encode(text);
    return yield* readingDocument(lines, place.file, findings);
  }
  const says = `is larger than ${LARGEST_EDITS_BYTES / 1024}KiB; ` +
    "remove routes or rules, or move some to the main file";
  findings.add(place, undefined, says);
}

/** Returns the values of a mapping that are not empty, and reports each key that is not allowed. */
function entriesOf(
  node: DocumentNode | undefined,
  allowed: readonly string[],
  findings: Findings,
): Map<string, DocumentNode> {
  const values = new Map<string, DocumentNode>();
  if (node?.form === "list" || node?.form === "scalar") {
    findings.add(node.place, undefined, `is not a mapping of keys; ${ONLY}`);
  }
  for (const { key, place, value } of node?.form === "map" ? node.entries : []) {
    if (!allowed.includes(key)) findings.add(place, key, `does not belong here; ${ONLY}`);
    else if (value.form !== "empty") values.set(key, value);
  }
  return values;
}

/** A section that the main file lacks gets the `place` of the edits file. */
function sectionAt(root: MapNode, key: string, place: Place): DocumentNode {
  const found = lookUp(root, key);
  if (found === undefined || found.form === "empty") {
    put(root, key, { form: "map", place, entries: [] });
  }
  return lookUp(root, key)!;
}

/** Does nothing if the main file has a value of the wrong form, which validation then reports. */
function append(section: DocumentNode, key: string, saved: DocumentNode): void {
  if (section.form !== "map") return;
  const own = lookUp(section, key);
  if (own === undefined || own.form === "empty") put(section, key, saved);
  else if (own.form === "list" && saved.form === "list") {
    put(section, key, { ...own, items: [...own.items, ...saved.items] });
  } else if (own.form === "map" && saved.form === "map") {
    put(section, key, { ...own, entries: [...own.entries, ...saved.entries] });
  }
}
