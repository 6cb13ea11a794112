import type { DatabaseSync } from "node:sqlite";
import { SQLITE_FULL } from "../../errors/result_codes.ts";
import { pragmaNumber } from "../connection/connection.ts";

const AT_BOUND = Object.assign(new Error("only the alerts' pages are free"), {
  errcode: SQLITE_FULL,
});

/**
 * Keeps publishes out of the pages by which alerts have grown the file into its reserve. SQLite gives a
 * freed page to any write, so an alert that flaps would otherwise hand the whole share over page by page.
 * Call the methods within a transaction.
 */
export class AlertsShare {
  /** The pages that publishes could use before alerts first grew the file. */
  #forPublishes = Infinity;

  /**
   * @param ceiling the page at which the reserve begins
   * @param pages how much of the reserve alerts may use
   */
  constructor(
    private readonly database: DatabaseSync,
    private readonly ceiling: number,
    readonly pages: number,
  ) {}

  beforeAlerts(): void {
    const pages = Math.max(this.ceiling, pragmaNumber(this.database, "page_count"));
    this.#forPublishes = Math.min(this.#forPublishes, pages);
  }

  /** Returns the most pages that may be in use after the publishes. They may always replace data. */
  beforePublishes(): number {
    return this.#forPublishes === Infinity ? Infinity : Math.max(this.#forPublishes, this.#used);
  }

  /** @throws what SQLite throws at its size limit */
  afterPublishes(mostPages: number): void {
    if (mostPages < Infinity && this.#used > mostPages) throw AT_BOUND;
  }

  get #used(): number {
    return pragmaNumber(this.database, "page_count") -
      pragmaNumber(this.database, "freelist_count");
  }
}
