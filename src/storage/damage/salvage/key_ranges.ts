/** Reads a damaged table or index by ranges of its key. Behind each damage it tries further keys. */
import type { SQLOutputValue } from "node:sqlite";
import type { DamagedFile } from "./damaged_file.ts";
import { cached } from "../../sqlite/workers/connection/statements.ts";
import { fails } from "./failed_reads.ts";

export type RowCells = SQLOutputValue[];

/** All three are SQL. A row has the cells of `key`, and then those of `rest`. */
interface KeyedRows {
  readonly from: string;
  readonly key: readonly string[];
  readonly rest: readonly string[];
}

export type RangeSource = Pick<DamagedFile, "database" | "failedReads">;

interface RangeEnd {
  readonly ended: boolean;
  /** The key of the last row that was taken. */
  readonly last?: RowCells;
}

/** So many keys are tried one by one. The steps then grow, so a lost range costs its logarithm. */
const SINGLE_STEPS = 256;
/** Beyond this distance each step doubles it, so that the end of all integers is soon reached. */
const DOUBLING_DISTANCE = 2 ** 32;
/** Other texts are made by varying one of so many first characters, within these ASCII codes. */
const VARIED_CHARACTERS = 64;
const TRIED_CODES = { first: 0x20, last: 0x7f };

/** As a bound, this key leaves its end of a range open. */
const OPEN_END: RowCells = [];

/** What `saguin_take` returns. A query ends with its first result, so only a failure gives one. */
const SCAN = { goOn: 0, stop: 1 };

/** A connection can use only its newest reader. */
export class RangeReader {
  readonly #select: string;
  readonly #key: readonly string[];
  readonly #resumed = new Set<string>();
  #whole = true;
  #taken: RowCells | undefined;
  #failure: unknown;
  #hasRead = false;
  #failuresInRow = 0;

  /** @param take may get a row twice. It returns true if the row is sound and new. */
  constructor(
    private readonly file: RangeSource,
    { from, key, rest }: KeyedRows,
    take: (row: RowCells) => boolean,
  ) {
    this.#key = key;
    this.#select = `SELECT 1 FROM ${from} WHERE saguin_take(${[...key, ...rest]})`;
    // Unlike a result, a function's argument keeps the text after a NUL.
    file.database.function("saguin_take", { varargs: true, useBigIntArguments: true }, (...row) => {
      this.#hasRead = true;
      try {
        if (take(row)) this.#taken = row;
        else this.#whole = false;
        return SCAN.goOn;
      } catch (error) {
        this.#failure = error;
        return SCAN.stop;
      }
    });
  }

  /** Returns true if one pass gave all rows, and all were taken. */
  readAll(): boolean {
    const prepare = () => this.file.database.prepare(this.#select);
    if (fails(prepare)) {
      this.file.failedReads.add(prepare);
      return false;
    }
    let reached = OPEN_END;
    let tries = keysBeyond([0n], 1);
    for (let at: RowCells | undefined = OPEN_END; at !== undefined; at = tries.next().value) {
      const { ended, last } = this.#scan("ASC", at, OPEN_END);
      const hasPassedDamage = at.length > 0 && (ended || last !== undefined);
      if (hasPassedDamage) this.#goBack(at, reached);
      if (ended) return this.#whole;
      if (last === undefined) continue;
      reached = last;
      tries = keysBeyond(last, 1);
    }
    this.#goBack(OPEN_END, reached);
    return false;
  }

  /** Looks for rows by their keys, and reads both ways from each new one. */
  readEach(keys: Iterable<RowCells>): void {
    let misses = 0;
    for (const key of keys) {
      misses++;
      const step = Math.ceil(misses / SINGLE_STEPS);
      if (misses % step !== 0) continue;
      const { last } = this.#run(this.#bound("=", key), key);
      if (last === undefined) continue;
      misses = 0;
      this.#scan("ASC", key, OPEN_END);
      this.#scan("DESC", OPEN_END, key);
    }
  }

  /** Reads backwards what the steps forwards have jumped over. */
  #goBack(start: RowCells, floor: RowCells): void {
    let tries = keysBeyond(start, -1);
    for (let at: RowCells | undefined = start; at !== undefined; at = tries.next().value) {
      const { ended, last } = this.#scan("DESC", floor, at);
      if (ended) return;
      if (last) tries = keysBeyond(last, -1);
    }
  }

  #scan(order: "ASC" | "DESC", above: RowCells, upTo: RowCells): RangeEnd {
    const range = `${this.#bound(">", above)} ${this.#bound("<=", upTo)}`;
    const by = this.#key.map((column) => `${column} ${order}`);
    const { ended, last } = this.#run(`${range} ORDER BY ${by}`, [...above, ...upTo]);
    // Keys out of order could lead in a circle.
    if (this.#resumed.has(`${order} ${last}`)) return { ended };
    this.#resumed.add(`${order} ${last}`);
    return { ended, last };
  }

  #bound(sign: string, cells: RowCells): string {
    if (cells.length === 0) return "";
    return `AND (${this.#key.slice(0, cells.length)}) ${sign} (${cells.map(() => "?")})`;
  }

  #run(clauses: string, values: RowCells): RangeEnd {
    const sql = `${this.#select} ${clauses}`;
    this.#hasRead = false;
    const ended = !fails(() => cached(this.file.database, sql).get(...values));
    if (this.#failure !== undefined) throw this.#failure;
    if (ended || this.#hasRead) this.#failuresInRow = 0;
    else this.#remember(sql, values);
    const last = this.#taken?.slice(0, this.#key.length);
    this.#taken = undefined;
    this.#whole &&= ended;
    return { ended, last };
  }

  /** One damaged page fails thousands of tries, so only the 1st, 2nd, 4th and so on are repeated. */
  #remember(sql: string, values: RowCells): void {
    if (!Number.isInteger(Math.log2(++this.#failuresInRow))) return;
    const { database, failedReads } = this.file;
    failedReads.add(() => {
      database.function(
        "saguin_take",
        { varargs: true, useBigIntArguments: true },
        () => SCAN.stop,
      );
      cached(database, sql).get(...values);
    });
  }
}

/** Yields keys and beginnings of keys that lie ever further from `key`. */
function* keysBeyond(key: RowCells, direction: 1 | -1): Generator<RowCells> {
  for (let column = key.length - 1; column >= 0; column--) {
    const before = key.slice(0, column);
    const cell = key[column];
    if (typeof cell === "bigint") {
      for (const number of integersBeyond(cell, direction)) yield [...before, number];
    } else if (typeof cell === "string") {
      for (const text of textsBeyond(cell, direction)) yield [...before, text];
    }
  }
}

function* integersBeyond(start: bigint, direction: 1 | -1): Generator<bigint> {
  let distance = 1;
  for (;;) {
    const number = start + BigInt(direction * distance);
    const fitsSqlite = number === BigInt.asIntN(64, number);
    if (!fitsSqlite) return;
    yield number;
    distance += distance > DOUBLING_DISTANCE ? distance : Math.ceil(distance / SINGLE_STEPS);
  }
}

function* textsBeyond(start: string, direction: 1 | -1): Generator<string> {
  const { first, last } = TRIED_CODES;
  for (let i = Math.min(start.length, VARIED_CHARACTERS) - 1; i >= 0; i--) {
    const next = start.charCodeAt(i) + direction;
    for (let code = next; code >= first && code <= last; code += direction) {
      yield start.slice(0, i) + String.fromCharCode(code);
    }
  }
}
