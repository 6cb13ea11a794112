/**
 * Saves one change of the page. It is a reload of the edits file alone: the main file counts as it
 * was last loaded, and no password file, certificate or bridge is touched.
 */
import { isDeepStrictEqual } from "node:util";
import {
  ChangeRefused,
  failure,
  type FileChange,
  NO_COPY,
  partsOf,
  type SingleChange,
} from "../../config/edits/change.ts";
import { LARGEST_EDITS_BYTES, readEdits } from "../../config/edits/join.ts";
import { withoutMark } from "../../config/edits/missing.ts";
import { checkNameIsFree, rewritten, withCopy } from "../../config/edits/rewrite.ts";
import { EDITS_KEY, editsFileOf } from "../../config/edits/saved.ts";
import { type ConfigurationPair, editsInForce, type ReloadRoom } from "../../config/in_force.ts";
import { type Loading, loadingConfiguration } from "../../config/load.ts";
import type { ReadFile } from "../../config/named_files.ts";
import type { PreparedReload } from "../../config/prepared_reload.ts";
import { resolve } from "../../config/resolve/resolve.ts";
import { retentionsOf } from "../../config/retention.ts";
import { routesIn, rulesIn, type Settings } from "../../config/settings.ts";
import { writeDuration } from "../../config/values/units.ts";
import type { ConfigurationFault } from "../../config/yaml/finding.ts";
import { inSlices } from "../../platform/async/steps.ts";
import { withFiles } from "../../platform/file_timeouts.ts";
import type { Log } from "../../platform/log/log.ts";
import { memory } from "../../platform/memory/account.ts";
import { StagedFile } from "../../platform/staged_file.ts";
import { textOf } from "../../platform/text/file_text.ts";
import { EMPTY_FILE_BYTES } from "../../storage/sqlite/file/page_size.ts";
import { lossesIn } from "../dry_run/stored.ts";
import { tablesToHold } from "./dry_run.ts";
import type { EditsCopy } from "./edits_copy.ts";
import { logRetention, type Prepare, type RunningSettings } from "./reload.ts";

/** The YAML library needs up to this many bytes for each byte of a file that it edits. */
const MEMORY_FACTOR = 150;

/** The start of a key's path, which says nothing to somebody who sees only one entry. */
const ENTRY_PATH =
  /^(alerts\.rules|(values|devices)\[\d+\]|ingest\.routes\[\d+\](\.rollups\[\d+\])?)\./;

type SavedChange = FileChange | { readonly change: "put-back" };

interface SaveDeps {
  readonly room: ReloadRoom;
  readonly parts: readonly Prepare[];
  readonly log: Log;
  readonly copy: EditsCopy | undefined;
}

/**
 * Updates `running`.
 * @throws ChangeRefused
 */
export async function save(
  change: SavedChange,
  mayDeleteRows: boolean,
  running: RunningSettings,
  { room, parts, log, copy }: SaveDeps,
): Promise<void> {
  const { inForce } = running;
  const file = editsFileOf(inForce.settings);
  if (file === undefined) throw new ChangeRefused("not_found", `saving needs ${EDITS_KEY}`);
  const { bytes, now, changes } = await changedFile(file, change, running, copy);
  if (!mayDeleteRows) await checkRowsStay(inForce, now, room);
  const heldTables = isDeepStrictEqual(inForce.configuration.ingest, now.configuration.ingest)
    ? undefined
    : await tablesToHold(inForce.configuration, now.configuration, log, "page");
  const settings = editsInForce(inForce, now, { ...room, heldTables });
  for (const each of changes) checkIsInForce(each, now.settings, settings);
  const next = resolve(settings, now.configuration.file);

  // The file is written first and renamed last, so that a full disk makes no table, and a table that
  // cannot be made does not get into the file.
  const unwritten = failure(`${file} cannot be written`);
  await using staged = new StagedFile(file);
  await staged.write(bytes).catch(unwritten);
  const steps: PreparedReload[] = [];
  for (const prepare of parts) steps.push(await prepare(now.configuration, next, mayDeleteRows));
  for (const step of steps) await step.open?.().catch(failure("the database refused the change"));
  await staged.rename().catch(unwritten);

  running.inForce = { settings, configuration: next };
  running.written = now.settings;
  for (const step of steps) step.apply();
  logRetention(log, settings, inForce.settings);
  for (const step of steps) step.report(log);
  await staged.syncRename().catch(failure("the change is in force, but a power cut may undo it"));
}

/** Returns the new content of the edits file, and the valid configuration that it gives. */
async function changedFile(
  file: string,
  change: SavedChange,
  running: RunningSettings,
  copy?: EditsCopy,
) {
  const { overrides, sources } = running.written;
  const main = running.inForce.configuration.file;
  const load = (edits: Uint8Array, readOther: ReadFile = (path) => sources.get(path)!) =>
    inSlices(loadingConfiguration(main, {
      overrides,
      emptyDatabaseBytes: EMPTY_FILE_BYTES,
      readFile: (path) => path === file ? edits : readOther(path),
    }));

  const old = await withFiles((read) => readEdits(file, read))
    .catch(failure(`${file} cannot be read`));
  const before = isDeepStrictEqual(old, sources.get(file)) ? running.written : valid(
    await load(old),
    "conflict",
    ([fault]) => `${file} was changed by hand, and is invalid: ${fault.placedText}`,
  ).settings;
  const text = textOf(old);
  const encode = (text: string) => new TextEncoder().encode(text);
  let changes: SingleChange[];
  let bytes: Uint8Array;
  if (change.change === "put-back") {
    const lost = copy?.waitingBeside(text);
    if (lost === undefined) throw new ChangeRefused("not_found", `${NO_COPY}; a reload applies it`);
    checkMemoryFor(old.length + lost.text.length);
    changes = additionsOf(lost);
    for (const each of changes) checkNameIsFree(before, each);
    const ofCopy = valid(
      await load(encode(lost.text)),
      "invalid",
      ([fault]) => `the copy does not fit the configuration: ${fault.text}`,
    ).settings;
    bytes = encode(
      await inSlices(withCopy(withoutMark(text), before, withoutMark(lost.text), ofCopy)),
    );
  } else {
    checkMemoryFor(old.length + (change.change === "several" ? JSON.stringify(change).length : 0));
    changes = withoutRepeats(partsOf(change));
    for (const each of changes) checkNameIsFree(before, each);
    const changed = await inSlices(rewritten(text, before, change));
    bytes = encode(copy?.marked(text, changed) ?? changed);
  }
  const now = valid(await load(bytes), "invalid", (faults) => {
    if (bytes.length > LARGEST_EDITS_BYTES) {
      return `with this change, ${file} ${faults[0].placedText}`;
    }
    // A line and column would say nothing about a file that was never written.
    return inTermsOfForm(change, faults);
  }, file);

  // The next start reads the main file as it is on disk, and this change must not make it fail.
  if (await isEdited(running.written, file).catch(() => false)) {
    const onDisk = (edits: Uint8Array) =>
      withFiles((read) => load(edits, read)).catch(failure(`${main} cannot be read`));
    const edited = await onDisk(old);
    if ("settings" in edited) {
      for (const each of changes) checkNameIsFree(edited.settings, each);
      valid(
        await onDisk(bytes),
        "conflict",
        ([fault]) => `${main} has been edited, and would be invalid: ${fault.text}`,
      );
    }
  }
  return { bytes, now, changes };
}

/** The checks of a change go by its table or its rule, so one change of each kind stands for all of them. */
function withoutRepeats(changes: readonly SingleChange[]): SingleChange[] {
  const keyOf = (each: SingleChange) =>
    `${each.change} ${"name" in each ? each.name : tableOf(each)}`;
  return [...new Map(changes.map((each) => [keyOf(each), each])).values()];
}

const tableOf = (change: SingleChange) =>
  "route" in change ? change.route.table : "table" in change && change.table;

function checkMemoryFor(fileBytes: number): void {
  if (memory.hasRoom(MEMORY_FACTOR * fileBytes)) return;
  throw new ChangeRefused("not_stored", "the broker is short of memory; try again later");
}

/** Returns what a copy adds, with the names alone, for the checks that a save of each would get. */
function additionsOf({ tables, rules }: Record<"tables" | "rules", string[]>): SingleChange[] {
  return [
    ...tables.map((table) => ({ change: "add-route", route: { table } } as const)),
    ...rules.map((name) => ({ change: "add-rule", name, rule: {} } as const)),
  ];
}

/**
 * Returns true if a file of the configuration differs from its last load.
 * @throws Error if one cannot be read
 */
export function isEdited(settings: Settings, except?: string): Promise<boolean> {
  const edits = editsFileOf(settings)!;
  const sources = new Map([[edits, new Uint8Array()], ...settings.sources]);
  return withFiles((read) =>
    sources.entries().some(([path, bytes]) =>
      path !== except &&
      !isDeepStrictEqual(path === edits ? readEdits(path, read) : read(path), bytes)
    )
  );
}

/** @param strictFile the file that may not even have errors that a start would tolerate */
function valid(
  loading: Loading,
  kind: ChangeRefused["kind"],
  reasonOf: (faults: readonly ConfigurationFault[]) => string,
  strictFile?: string,
): ConfigurationPair {
  const faults = loading.faults.filter(({ file }) => "findings" in loading || file === strictFile);
  if ("settings" in loading && faults.length === 0) return loading;
  throw new ChangeRefused(kind, reasonOf(faults));
}

/** Words the errors of a configuration for somebody who has filled in a form and sees no YAML. */
function inTermsOfForm(change: SavedChange, faults: readonly ConfigurationFault[]): string {
  const rules = new Set(
    faults.flatMap(({ key = "" }) => /^alerts\.rules\.(\S+)\.\w+$/.exec(key)?.[1] ?? []),
  );
  if (partsOf(change).every((each) => each.change.startsWith("remove-")) && rules.size > 0) {
    return `the route is still needed, so first remove these alerts: ${[...rules].join(", ")}`;
  }
  return faults.slice(0, 3).map(({ text }) =>
    ("name" in change ? text.replace(`alerts.rules.${change.name}.`, "") : text)
      .replace(ENTRY_PATH, "")
  ).join(". ");
}

/** Refuses a shorter retention, also for a table that a removed route has left in the database. */
async function checkRowsStay(
  inForce: ConfigurationPair,
  now: ConfigurationPair,
  room: ReloadRoom,
): Promise<void> {
  const periods = (settings: Settings) =>
    new Map(
      retentionsOf(settings).filter(({ kind }) => kind !== "channel")
        .map(({ name, periodMs = Infinity }) => [name, periodMs]),
    );
  const before = periods(inForce.settings);
  const after = periods(editsInForce(inForce, now, room));
  const losses = [...after].filter(([name, ms]) => ms < (before.get(name) ?? 0)).map(([name, ms]) =>
    `the rows of ${name} that are older than ${periodText(ms)} are deleted for good`
  );
  const added = new Set(after.keys()).difference(before);
  if (added.size > 0) {
    const { storage, ingest } = now.configuration;
    const scope = { withRemoved: false, except: [...before.keys()] };
    const stored = await lossesIn(storage.providers.get(ingest!.storage)!, now.configuration, scope)
      .catch(failure("the stored tables cannot be read"));
    for (const { table, says, deletes } of stored) {
      if (deletes && added.has(table)) losses.push(says);
    }
  }
  if (losses.length > 0) throw new ChangeRefused("deletes_rows", losses.join(", and "));
}

/** Somebody who types `6m` may mean months. */
function periodText(ms: number): string {
  return writeDuration(ms).replace(/m$/, ms === 60_000 ? " minute" : " minutes");
}

/** Only the removal of a table may wait for a restart. Whatever else is saved works at once. */
function checkIsInForce(change: SingleChange, written: Settings, inForce: Settings): void {
  const table = tableOf(change);
  const changed = "name" in change
    ? rulesIn(written).filter(({ name }) => name === change.name)
    : routesIn(written).filter((route) =>
      [route, ...route.list("rollups")].some((each) => each.text("table") === table)
    );
  const taken = new Set([...routesIn(inForce), ...rulesIn(inForce)]);
  if (changed.every((block) => taken.has(block))) return;
  throw new ChangeRefused(
    "conflict",
    "an earlier change of this table or its storage waits for a restart; restart the broker first",
  );
}
