/** Makes one change in the text of the edits file, and keeps the rest with its comments. */
import { isDeepStrictEqual } from "node:util";
import { type Document, isCollection, isMap, isScalar, Pair, Scalar, YAMLMap, YAMLSeq } from "yaml";
import type { Steps } from "../../platform/async/steps.ts";
import { rulesIn, type Settings } from "../settings.ts";
import {
  ChangeRefused,
  type FileChange,
  partsOf,
  type SingleChange,
  writtenKeys,
} from "./change.ts";
import { withComments } from "./comments.ts";
import { nodeOf, under } from "./nodes.ts";
import { parsing } from "./parsing.ts";
import { ENTRY_LISTS, type EntryList, isSaved } from "./saved.ts";
import { removeDevice, SavedEntries, setDevice } from "./saved_entries.ts";
import { routesTo, SavedRoutes } from "./saved_routes.ts";

const HEADING = "# The web page saves its tables and alerts here. " +
  "Keep this file with the configuration.\n";

class EditsDocument {
  readonly #text: string;
  readonly #document: Document;
  readonly #root: YAMLMap;
  readonly #unchanged: string;
  readonly #entries: Partial<Record<EntryList, SavedEntries>> = {};

  /** @param settings the valid configuration that was loaded with `written` as its edits file */
  static *read(written: string, settings: Settings): Steps<EditsDocument> {
    const text = written.replace(/\r\n?/g, "\n") || HEADING;
    const document = new EditsDocument(text, yield* parsing(text), settings);
    yield;
    return document;
  }

  private constructor(text: string, document: Document, private readonly settings: Settings) {
    this.#text = text;
    this.#document = document;
    if (!isMap(document.contents)) document.contents = new YAMLMap();
    this.#root = document.contents as YAMLMap;
    this.#unchanged = this.#printed();
  }

  routes(): SavedRoutes {
    const list = under(under(this.#root, "ingest", YAMLMap), "routes", YAMLSeq);
    return new SavedRoutes(list, this.settings);
  }

  rules(): YAMLMap {
    return under(under(this.#root, "alerts", YAMLMap), "rules", YAMLMap);
  }

  entries(key: EntryList): SavedEntries {
    return this.#entries[key] ??= new SavedEntries(
      key,
      under(this.#root, key, YAMLSeq),
      this.settings,
    );
  }

  /** @param other a document whose comments are kept too */
  *text(other?: EditsDocument): Steps<string> {
    // Below `rules: {}`, a paused rule could not be resumed by deleting its `#`.
    for (
      const path of [["ingest", "routes"], ["alerts", "rules"], ...ENTRY_LISTS.map((key) => [key])]
    ) {
      const list = this.#root.getIn(path);
      if (!isCollection(list) || list.items.length > 0) continue;
      this.#root.setIn(path, Object.assign(new Scalar(""), { type: Scalar.PLAIN }));
    }
    const text = yield* withComments(this.#text, this.#unchanged, this.#printed());
    return other === undefined ? text : yield* withComments(other.#text, text, text);
  }

  #printed(): string {
    return this.#document.toString({
      lineWidth: 0,
      flowCollectionPadding: false,
      doubleQuotedAsJSON: true,
    });
  }
}

/**
 * @param settings the valid configuration that was loaded with `text` as its edits file
 * @throws ChangeRefused
 */
export function* rewritten(text: string, settings: Settings, change: FileChange): Steps<string> {
  const document = yield* EditsDocument.read(text, settings);
  for (const each of partsOf(change)) yield make(each, document, settings);
  return yield* document.text();
}

function make(change: SingleChange, document: EditsDocument, settings: Settings): void {
  if ("name" in change) changeRules(document.rules(), settings, change);
  else if (change.change === "add-route") document.routes().add(change.route);
  else if (change.change === "remove-route") document.routes().remove(change.table, change.filter);
  else if (change.change === "set-value") document.entries("values").set(change.value);
  else if (change.change === "remove-value") document.entries("values").remove(change.value);
  else if (change.change === "set-device") setDevice(document.entries("devices"), change.device);
  else if (change.change === "remove-device") {
    removeDevice(document.entries("devices"), change.device);
  } else document.routes().setRetention(change.table, change.retention_period);
}

/**
 * Adds the routes, rules, values and devices of a lost file to what has been saved since.
 * @throws ChangeRefused
 */
export function* withCopy(
  text: string,
  settings: Settings,
  copy: string,
  ofCopy: Settings,
): Steps<string> {
  if (text === "") return copy;
  const document = yield* EditsDocument.read(text, settings);
  const lost = yield* EditsDocument.read(copy, ofCopy);
  document.routes().addAll(lost.routes());
  for (const key of ENTRY_LISTS) document.entries(key).addAll(lost.entries(key));
  const rules = document.rules();
  for (const pair of lost.rules().items) {
    const name = isScalar(pair.key) ? pair.key.value : pair.key;
    const keysIn = (each: Settings) => writtenKeys(rulesIn(each).find((it) => it.name === name)!);
    if (!rules.has(name)) rules.add(pair);
    else if (!isDeepStrictEqual(keysIn(settings), keysIn(ofCopy))) {
      throw new ChangeRefused(
        "conflict",
        `another rule ${name} was saved meanwhile; remove it first`,
      );
    }
  }
  return yield* document.text(lost);
}

/** @throws ChangeRefused if the change adds to a table or rule of the main file */
export function checkNameIsFree(settings: Settings, change: SingleChange): void {
  const [noun, name, blocks] = change.change === "add-route"
    ? ["table", String(change.route.table), routesTo(settings, String(change.route.table))]
    : change.change === "add-rule"
    ? ["rule", change.name, rulesIn(settings).filter(({ name }) => name === change.name)]
    : [];
  const own = blocks?.find((block) => !isSaved(settings, block));
  if (own === undefined) return;
  throw new ChangeRefused(
    "conflict",
    `${own.place.file} has the ${noun} ${name}; change it there, or choose another name`,
  );
}

function changeRules(
  rules: YAMLMap,
  settings: Settings,
  change: Extract<SingleChange, { name: string }>,
): void {
  const { name } = change;
  const saved = rulesIn(settings).find((rule) => rule.name === name && isSaved(settings, rule));
  if (change.change === "add-rule") {
    const rule = nodeOf(change.rule);
    if (!rules.has(name)) return rules.add(new Pair(nodeOf(name), rule));
    // A request is repeated if its answer was lost.
    if (saved && isDeepStrictEqual(writtenKeys(saved), rule.toJSON())) return;
    throw new ChangeRefused("conflict", `a rule ${name} is saved already; choose another name`);
  }
  if (saved === undefined) throw new ChangeRefused("not_found", `no rule ${name} is saved`);
  if (change.change === "remove-rule") return void rules.delete(name);
  const rule = nodeOf(change.rule);
  const known = [nodeOf(change.was), rule];
  if (!known.some((each) => isDeepStrictEqual(writtenKeys(saved), each.toJSON()))) {
    throw new ChangeRefused(
      "conflict",
      `somebody has changed the rule ${name} meanwhile; open it again`,
    );
  }
  rules.set(name, rule);
}
