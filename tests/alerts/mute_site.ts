/** A broker in the test's process, with rules on doors, operators, and a table of all alerts' messages. */
import assert from "node:assert/strict";
import { cheapHash } from "../auth/cheap_hash.ts";
import { basic } from "../support/http.ts";
import { InProcessServer, SECOND, type Sent, type ServerOptions } from "../support/server.ts";
import { until } from "../support/wait.ts";

export const ROUTES = `routes:
  - {filter: doors/+, table: doors}
  - {filter: radio/+, table: radio}
  - {filter: $SYS/alerts/#, table: told}`;

export const OPEN = "open: {table: doors, value: open, equals: true}";
export const WARM = "warm: {table: radio, by: id, value: temp, above: 0}";

export const rules = (...all: string[]) => `rules: {${all.join(", ")}}`;

export const door = (name: string | number, open: boolean): Sent => [`doors/${name}`, { open }];

const OPERATORS = {
  doorman: "/v1/operations/ingest/doors,/v1/actions/mute-alert",
  viewer: "/v1/operations/overview",
  actor: "/v1/operations,/v1/actions",
  plain: "",
  owner: "all",
};

export class MuteSite extends InProcessServer {
  #seen = 0;

  static async open(options: ServerOptions = {}): Promise<MuteSite> {
    const site = new MuteSite({ ingest: ROUTES, alerts: rules(OPEN, WARM), ...options });
    const lines = Object.entries(OPERATORS)
      .map(([name, scopes]) => `${name}:${cheapHash("secret")}${scopes && ":"}${scopes}\n`);
    Deno.writeTextFileSync(`${site.place.directory}/operators`, lines.join(""), { append: true });
    await site.start();
    if (!("alerts" in options)) await site.rulesHaveRead();
    return site;
  }

  async mute(body: object, operator = "operator") {
    const answer = await fetch(`http://127.0.0.1:${this.operationsPort}/v1/actions/mute-alert`, {
      method: "POST",
      headers: { "content-type": "application/json", ...basic(operator, "secret") },
      body: JSON.stringify(body),
    });
    return { status: answer.status, ...await answer.json().catch(() => ({})) };
  }

  async answerFor(operator: string, path: string) {
    const { status, body } = await this.request(path, "GET", operator);
    assert.equal(status, 200, body);
    return JSON.parse(body);
  }

  /** Returns each entry as `rule topic by ended`, the newest first. */
  async history(query = "", operator = "operator"): Promise<string[]> {
    const { rows } = await this.answerFor(operator, `alerts/history?page_size=500&${query}`);
    return rows.map(({ rule, topic, by, ended }) =>
      [rule, topic, by, ended].filter(Boolean).join(" ")
    );
  }

  /** Lets time pass in a leap and then in one tick, and returns the messages since the last call. */
  async news(ms = 0) {
    await this.time.leap(ms);
    await this.time.pass(SECOND);
    await until(
      "the alerts to be published",
      async () => {
        // The request waits for the commits before it.
        await this.request("ingest/told?limit=1");
        return this.sql("SELECT 1 FROM latest_values WHERE topic LIKE 'change/%'").length === 0;
      },
    );
    const all = this.sql(`SELECT doc FROM told ORDER BY _id LIMIT -1 OFFSET ${this.#seen}`);
    this.#seen += all.length;
    return all.map((doc) => JSON.parse(doc as string));
  }

  async texts(ms = 0): Promise<string[]> {
    return (await this.news(ms)).map(({ text }) => text);
  }
}
