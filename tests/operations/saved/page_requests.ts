/** The requests that the page's buttons send. */
import assert from "node:assert/strict";
import { basic } from "../../support/http.ts";

export class PageRequests {
  constructor(private readonly port: number) {}

  async #send(route, request = {}) {
    const answer = await fetch(`http://127.0.0.1:${this.port}/v1/operations/${route}`, {
      headers: { "content-type": "application/json", ...basic("operator", "secret") },
      ...request,
    });
    return [answer.status, await answer.text()];
  }

  async get(route, query = {}) {
    const [status, text] = await this.#send(`${route}?${new URLSearchParams(query)}`);
    assert.equal(status, 200, `${route}: ${text}`);
    return JSON.parse(text);
  }

  async delete(route) {
    const [status, text] = await this.#send(route, { method: "DELETE" });
    assert.equal(status, 200, `${route}: ${text}`);
  }

  /** Rejects with the status and the text of a refusal. */
  async change(change, keys = {}) {
    const body = JSON.stringify({ change, ...keys });
    const [status, text] = await this.#send("edits", { method: "POST", body });
    if (status !== 200) throw new Error(`${status} ${text}`);
    return JSON.parse(text);
  }

  suggest(topic, query = {}) {
    return this.get("messages/suggestion", { topic, choices: true, ...query });
  }

  /** Presses Save below a topic, and returns the route. */
  async save(topic, query = {}) {
    const { route } = await this.suggest(topic, query);
    await this.change("add-route", { route });
    return route;
  }

  saveField(topic, field) {
    return this.save(topic, { filter: topic, field });
  }

  remove({ table, filter }) {
    return this.change("remove-route", { table, filter });
  }

  async removed() {
    return (await this.get("edits", { removed: true })).removed;
  }

  /** Returns the problems that saving can cause, each as its severity and kind. */
  async problems() {
    return (await this.get("overview/status")).problems
      .filter(({ kind }) => ["edits_file", "misfit"].includes(kind))
      .map(({ severity, kind }) => `${severity} ${kind}`);
  }

  /** Returns the count and the sum of a plot, which a rollup gives unless `every` is too short. */
  async plotted(table, topic, column, every = "1d") {
    const query = { topic, values: column, every, figures: "count,sum" };
    const { rows } = await this.get(`ingest/${table}/series`, query);
    return ["count", "sum"].map((figure) =>
      rows.reduce((sum, row) => sum + row[`${column}_${figure}`], 0)
    );
  }
}
