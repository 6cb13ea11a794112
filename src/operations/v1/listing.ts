/**
 * Filters, sorts and paginates the rows of a list. It yields to the event loop regularly, so that
 * publishes are not delayed.
 */
import type { Clock } from "../../platform/time/clock.ts";
import { Pace } from "../../platform/async/pace.ts";
import { HttpError, type HttpResponse, jsonResponse } from "../../listeners/http/message.ts";

const PAGE_ROWS = 100;
const LARGEST_PAGE = 500;
const LONGEST_FILTER = 1_024;

const ROWS_A_STEP = 256;

/**
 * A sorted list drops the rows behind the requested page as it collects them, but only if the page
 * ends within this many rows. Sorting more rows at once would block the event loop.
 */
export const DEEPEST_SORT = 10_000;

type ListRow = Readonly<Record<string, unknown>>;

export interface Shape {
  /** The fields that `filter` searches. The list can also be sorted by them. */
  readonly texts: readonly string[];
  /** The other fields that the list can be sorted by. */
  readonly figures: readonly string[];
  /**
   * The default order, which also breaks ties in a requested one. A leading `-` means descending
   * order.
   */
  readonly order: readonly string[];
  /** The parameter for the size of a page, if it is not `page_size`. */
  readonly size?: { readonly name: string; readonly most: number };
}

export function wholeNumber(
  query: URLSearchParams,
  name: string,
  most = Number.MAX_SAFE_INTEGER,
): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= most) return Number(text);
  throw new HttpError(400, `${name} is a whole number from 1 to ${most}`);
}

/** Yields to the event loop regularly. */
export async function visitAll<T>(
  items: Iterable<T>,
  clock: Clock,
  visit: (item: T) => void,
): Promise<void> {
  const pace = new Pace(clock);
  let visited = 0;
  for (const item of items) {
    visit(item);
    if (++visited % ROWS_A_STEP === 0) await pace.yieldIfDue();
  }
}

export class Listing<T extends object = object> {
  total = 0;
  matched = 0;
  readonly page: number;
  readonly size: number;
  readonly #words: readonly RegExp[];
  readonly #order: readonly { readonly field: string; readonly sign: number }[];
  readonly #began: number;
  readonly #kept: T[] = [];
  /** The last row, in sort order, that can still be on the requested page. */
  #last: T | undefined;

  constructor(
    query: URLSearchParams,
    private readonly shape: Shape,
    private readonly clock: Clock,
  ) {
    this.#began = clock.monotonic();
    this.page = wholeNumber(query, "page") ?? 1;
    const { name = "page_size", most = LARGEST_PAGE } = shape.size ?? {};
    this.size = wholeNumber(query, name, most) ?? PAGE_ROWS;
    const filter = query.get("filter") ?? "";
    if (filter.length > LONGEST_FILTER) {
      throw new HttpError(400, `filter has at most ${LONGEST_FILTER} characters`);
    }
    this.#words = [...new Set(filter.match(/\S+/g))].map((word) =>
      new RegExp(RegExp.escape(word), "i")
    );
    const sort = query.get("sort");
    const fields = [...shape.texts, ...shape.figures];
    if (sort && !fields.includes(sort.replace(/^-/, ""))) {
      throw new HttpError(400, `sort is one of ${fields.join(", ")}; a - in front reverses it`);
    }
    this.#order = [...sort ? [sort] : [], ...shape.order].map((each) => (
      { field: each.replace(/^-/, ""), sign: each.startsWith("-") ? -1 : 1 }
    ));
  }

  get filters(): boolean {
    return this.#words.length > 0;
  }

  get sorts(): boolean {
    return this.#order.length > 0;
  }

  get depth(): number {
    return this.page * this.size;
  }

  get tookMs(): number {
    return Math.round(this.clock.monotonic() - this.#began);
  }

  matches(row: object, more = ""): boolean {
    return this.#words.every((word) =>
      this.shape.texts.some((field) => word.test((row as ListRow)[field] as string ?? "")) ||
      word.test(more)
    );
  }

  /** Every row is counted, but a row is stored only if it could appear on the requested page. */
  keep(row: T): void {
    this.matched++;
    if (!this.sorts) {
      if (Math.ceil(this.matched / this.size) === this.page) this.#kept.push(row);
    } else if (this.#last === undefined || this.#compare(row, this.#last) < 0) {
      if (this.#kept.push(row) < 2 * this.depth || this.depth > DEEPEST_SORT) return;
      this.#kept.sort(this.#compare).length = this.depth;
      this.#last = this.#kept.at(-1);
    }
  }

  /** A row that lacks a sort field comes last, in both ascending and descending order. */
  readonly #compare = (first: T, second: T): number => {
    for (const { field, sign } of this.#order) {
      const a = (first as ListRow)[field] ?? null;
      const b = (second as ListRow)[field] ?? null;
      if (a !== b) return a === null ? 1 : b === null ? -1 : a < b ? -sign : sign;
    }
    return 0;
  };

  /**
   * Returns the rows `from` to `end` of the sorted list, by quickselect to avoid sorting it all.
   */
  async #select(rows: T[], from: number, end: number): Promise<T[]> {
    if (end <= 0 || from >= rows.length) return [];
    if (rows.length <= ROWS_A_STEP) return rows.sort(this.#compare).slice(Math.max(0, from), end);
    const pivot = rows[Math.floor(Math.random() * rows.length)];
    const parts: T[][] = [[], [], []];
    await visitAll(rows, this.clock, (row) => parts[1 + this.#compare(row, pivot)].push(row));
    const [before, equal, after] = parts;
    const passed = before.length + equal.length;
    return [
      ...await this.#select(before, from, end),
      ...equal.slice(Math.max(0, from - before.length), Math.max(0, end - before.length)),
      ...await this.#select(after, from - passed, end - passed),
    ];
  }

  /** @param shown converts a row into the object that the client receives */
  async answer(more: object = {}, shown: (row: T) => object = (row) => row): Promise<HttpResponse> {
    return this.answerWith((await this.rows()).map(shown), more);
  }

  /** Returns the rows of the requested page. */
  async rows(): Promise<T[]> {
    const { depth, size } = this;
    return this.sorts ? await this.#select(this.#kept, depth - size, depth) : this.#kept;
  }

  answerWith(rows: readonly object[], more: object): HttpResponse {
    const { total, matched, page, size, shape } = this;
    const counts = { total, matched, page, [shape.size?.name ?? "page_size"]: size };
    return jsonResponse(200, { rows, ...counts, took_ms: this.tookMs, ...more });
  }
}

/**
 * The rows must come from memory, not from storage.
 * @param more returns further fields of the answer, after all rows were visited
 */
export async function list(
  query: URLSearchParams,
  shape: Shape,
  clock: Clock,
  rows: () => Iterable<object> | Promise<Iterable<object>>,
  more?: () => object,
): Promise<HttpResponse> {
  const listing = new Listing(query, shape, clock);
  await visitAll(await rows(), clock, (row) => {
    listing.total++;
    if (listing.matches(row)) listing.keep(row);
  });
  return listing.answer(more?.());
}
