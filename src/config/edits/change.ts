/** The changes that the page can ask for, and the list of what is saved. */
import { idOfDevice } from "../resolve/devices.ts";
import { type Block, routesIn, type Settings } from "../settings.ts";
import { asJson } from "../values/kinds.ts";
import { reason } from "../walk.ts";
import { editsFileOf, savedEntries, savedRules, savedTables } from "./saved.ts";

/** A route, a rule or an entry of a list, with the keys that it has in a configuration. */
export type SavedKeys = Readonly<Record<string, unknown>>;

export type DeviceKeys = SavedKeys & { readonly id: string };

export type SingleChange =
  | { readonly change: "add-route"; readonly route: SavedKeys }
  | { readonly change: "remove-route"; readonly table: string; readonly filter: string }
  /** `table` may also name a rollup. */
  | { readonly change: "set-retention"; readonly table: string; readonly retention_period: string }
  | { readonly change: "add-rule"; readonly name: string; readonly rule: SavedKeys }
  | {
    readonly change: "replace-rule";
    readonly name: string;
    readonly rule: SavedKeys;
    /** The rule that the operator began with. */
    readonly was: SavedKeys;
  }
  | { readonly change: "remove-rule"; readonly name: string }
  /** The entry's `topic`, `field` and `by` say which one it replaces or removes. */
  | { readonly change: "set-value"; readonly value: SavedKeys }
  | { readonly change: "remove-value"; readonly value: SavedKeys }
  /** It changes only the keys that it names. */
  | { readonly change: "set-device"; readonly device: DeviceKeys }
  | { readonly change: "remove-device"; readonly device: DeviceKeys };

export type FileChange =
  | SingleChange
  /** They are made in their order, all or none. */
  | { readonly change: "several"; readonly changes: readonly SingleChange[] };

export function partsOf<Change extends EditsChange>(
  change: Change,
): readonly (SingleChange | Exclude<Change, { change: "several" }>)[] {
  return change.change === "several"
    ? change.changes
    : [change as Exclude<Change, { change: "several" }>];
}

export type EditsChange =
  | FileChange
  /** These two end the wait of the database's copy of a missing file. */
  | { readonly change: "put-back" }
  | { readonly change: "discard-copy" }
  | { readonly change: "delete-table"; readonly table: string };

export class ChangeRefused extends Error {
  constructor(
    readonly kind: "invalid" | "not_found" | "conflict" | "deletes_rows" | "not_stored",
    reason: string,
  ) {
    super(reason);
  }
}

export const NO_COPY = "no copy waits, because the page's file is there";

/** Returns a handler that turns an error into a refusal. */
export function failure(what: string): (error: unknown) => never {
  return (error) => {
    if (error instanceof ChangeRefused) throw error;
    throw new ChangeRefused("not_stored", `${what}: ${reason(error)}`);
  };
}

/** What became of the retained messages that a save has asked for. */
export interface RetainedOutcome {
  stored: number;
  /** Those whose time lies outside of what the table keeps. Rules still judge them. */
  skipped: number;
  expired: number;
  /** False while the work goes on. */
  done: boolean;
  error?: string;
}

export interface EditsStore {
  /** The settings as the files have them. They lack a removed table, which runs until a restart. */
  readonly written: Settings;
  /** Returns undefined if no edits file is configured. */
  list(): object | undefined;
  /**
   * Lists the stored tables that have no route.
   * @throws ChangeRefused
   */
  removedTables(): Promise<readonly object[]>;
  /** @throws ChangeRefused */
  save(change: EditsChange, mayDeleteRows: boolean): Promise<void>;
  /**
   * Like `save`, but then stores the retained messages that the change's saved tables lack.
   * @throws ChangeRefused
   */
  saveWithRetained(change: EditsChange, mayDeleteRows: boolean): Promise<RetainedOutcome>;
}

export function writtenKeys({ settings }: Block): SavedKeys {
  return Object.fromEntries(
    settings.entries().filter(([, { written }]) => written).map((
      [name, { key, text, value }],
    ) => [name, key.kind.of === "texts" ? value : text]),
  );
}

export function keysAsJson({ settings }: Block): SavedKeys {
  return Object.fromEntries(settings.entries().map(([name, setting]) => [name, asJson(setting)]));
}

/** @param written the settings as the files have them, with those that wait for a restart */
export function listOfSaved(written: Settings, inForce: Settings) {
  const retention = (block: Block) => ({
    table: block.text("table"),
    retention_period: block.settings.get("retention_period")?.text ?? null,
  });
  const kept = new Set(routesIn(written).map((route) => route.text("table")));
  const values = savedEntries(written, "values").map(keysAsJson);
  const devices = savedEntries(written, "devices")
    .map((entry) => ({ id: idOfDevice(entry), ...keysAsJson(entry) }));
  return {
    file: editsFileOf(written),
    tables: [...savedTables(written).values()].map((routes) => ({
      ...retention(routes[0]),
      filters: routes.map((route) => route.text("filter")),
      rollups: routes.flatMap((route) => route.list("rollups")).map(retention),
    })),
    rules: savedRules(written)
      .map((rule) => ({ name: rule.name, rule: writtenKeys(rule) })),
    ...values.length > 0 && { values },
    ...devices.length > 0 && { devices },
    removed_at_restart: [...savedTables(inForce).keys()].filter((table) => !kept.has(table)),
  };
}
