/** Gives the new database the broker's own tables, and all other objects that can still be read. */
import type { DatabaseSync } from "node:sqlite";
import { errorText } from "../../../platform/log/log.ts";
import { refusal } from "../../migrate/steps/places.ts";
import { SCAFFOLD } from "../../sqlite/tables/index_building.ts";
import { isInSchema } from "../../sqlite/tables/index_list.ts";
import { AMQP_TABLES } from "../../sqlite/workers/schema/amqp_schema.ts";
import {
  createOldestTables,
  OLDEST_SCHEMA,
  ungarbledDefinition,
  upgradeSchema,
} from "../../sqlite/workers/schema/schema.ts";
import { hasTable, partFault, runSteps } from "../../sqlite/workers/schema/upgrade.ts";
import {
  addToSchema,
  type DamagedFile,
  NothingReadable,
  type SchemaObject,
} from "./damaged_file.ts";
import { RangeReader, type RangeSource } from "./key_ranges.ts";
import type { Losses } from "./report.ts";
import { FailedReads, isUnreadable } from "./failed_reads.ts";

const AMQP_TABLE = /^(amqp_(exchange|queue|bind|msg)$|saguin_amqp_)/;

/** These are made anew. The next start indexes the records. */
const DERIVED = ["saguin_parts", "saguin_segments"];

export class SalvagedSchema {
  /** The tables to copy. */
  readonly tables: string[];
  readonly ownTables: ReadonlySet<string>;
  readonly whole: boolean;
  readonly #objects: SchemaObject[];

  /** Creates the tables and indexes. */
  constructor(
    file: DamagedFile,
    private readonly target: DatabaseSync,
    private readonly losses: Losses,
  ) {
    const { objects, whole } = objectsOf(file);
    if (objects.length === 0) {
      throw new NothingReadable(["the list of tables is lost", ...file.unreadable].join("; "));
    }
    const fault = file.unlessUnreadable(() => partFault(file.database, AMQP_TABLES));
    if (fault !== undefined) throw refusal(fault);
    createOldestTables(target);
    if (file.version > OLDEST_SCHEMA) upgradeSchema(target, OLDEST_SCHEMA, undefined);
    if (objects.some(({ table }) => AMQP_TABLE.test(table))) {
      for (const statement of AMQP_TABLES.tables) target.prepare(statement).run();
      runSteps(target, AMQP_TABLES.steps, 1, undefined);
    }
    const own = objectsOf({ database: target, failedReads: new FailedReads() }).objects;
    this.ownTables = new Set(own.map(({ table }) => table));
    this.whole = whole;
    const ownSql = new Map(own.map(({ name, sql }) => [name, sql ?? undefined]));
    const ungarbled = ({ name, sql }: SchemaObject) =>
      sql === null ? undefined : ungarbledDefinition(sql, ownSql.get(name));
    this.#objects = objects.filter(({ name }) => !name.startsWith(SCAFFOLD))
      .map((object) => ({ ...object, sql: ungarbled(object) ?? object.sql }));
    if (!whole) this.#findLost(own);
    if (!whole || objects.some(ungarbled)) {
      const ofType = (wanted: string) => this.#objects.filter(({ type }) => type === wanted);
      file.redefine([...ofType("table"), ...ofType("index")]);
    }
    this.#create("table");
    this.#create("index");
    // The rows of sqlite_sequence are merged with the new ones later.
    this.tables = this.#objects.map(({ name }) => name).filter((name) =>
      hasTable(target, name) && !DERIVED.includes(name) && name !== "sqlite_sequence"
    );
  }

  /** Creates what must not see the copying. A virtual table's data is in tables with its prefix. */
  finish(): void {
    for (const object of this.#objects.filter(isVirtual)) {
      const parts = this.tables.filter((name) => name.startsWith(`${object.name}_`));
      if (this.whole && !parts.some((name) => this.losses.touches(name))) {
        addToSchema(this.target, [object]);
      } else this.losses.notes.push(`virtual table ${object.name} is lost`);
    }
    this.#create("view");
    this.#create("trigger");
  }

  #create(wanted: string): void {
    for (const { type, name, sql } of this.#objects.filter((each) => !isVirtual(each))) {
      if (type !== wanted || name.startsWith("sqlite_") || isInSchema(this.target, name)) continue;
      try {
        this.target.prepare(sql!).run();
      } catch (error) {
        if (!isUnreadable(error)) throw error;
        this.losses.notes.push(`${type} ${name} is lost: ${errorText(error)}`);
      }
    }
  }

  /**
   * Looks for the broker's tables where a new database has them. That is certain only if the next
   * surviving object is in its place too. Rows of another table fail the STRICT types.
   */
  #findLost(own: readonly SchemaObject[]): void {
    this.losses.notes.push(
      "the list of tables is damaged: cannot tell whether whole tables, indexes or views are lost",
    );
    const roots = new Map(this.#objects.map(({ name, root }) => [name, root]));
    for (const [i, object] of own.entries()) {
      if (roots.has(object.name)) continue;
      const next = own.slice(i).find(({ name, root }) => root > 0n && roots.has(name));
      const isCertain = next !== undefined && roots.get(next.name) === next.root;
      const isFree = ![...roots.values()].includes(object.root);
      if (isFree) this.#objects.push(object);
      if (object.type === "table" && !(isFree && isCertain)) this.losses.unsure.add(object.name);
    }
    for (const { type, table } of this.#objects) {
      if (type === "index" && !roots.has(table) && !this.ownTables.has(table)) {
        this.losses.unsure.add(table);
      }
    }
  }
}

function isVirtual({ type, root }: SchemaObject): boolean {
  return type === "table" && root === 0n;
}

function objectsOf(file: RangeSource): { objects: SchemaObject[]; whole: boolean } {
  const found = new Map<unknown, SchemaObject>();
  const rest = ["type", "name", "tbl_name", "rootpage", "sql"];
  const rows = { from: "sqlite_schema", key: ["rowid"], rest };
  const whole = new RangeReader(file, rows, (row) => {
    const [id, type, name, table, root, sql] = row;
    const isSound = typeof name === "string" && typeof table === "string" &&
      typeof root === "bigint" &&
      (sql === null ? name.startsWith("sqlite_") : /^CREATE [^\0]+$/.test(`${sql}`));
    if (!isSound || found.has(id)) return false;
    found.set(id, { type, name, table, root, sql } as SchemaObject);
    return true;
  }).readAll();
  return { objects: [...found.values()], whole };
}
