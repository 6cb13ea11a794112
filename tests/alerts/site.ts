/** The executable with tables, rules, operators, and a table that records every alert's message. */
import assert from "node:assert/strict";
import * as YAML from "yaml";
import type { AlertMessage } from "../../src/alerts/messages.ts";
import { replaceFile } from "../../src/platform/files.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import {
  BrokerProcess,
  configurationText,
  executable,
  temporaryPlace,
} from "../support/broker_process.ts";
import { basic } from "../support/http.ts";
import { ProcessRig, type Reading } from "../support/process_rig.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

export const FAKETIME = `/usr/lib/${Deno.build.arch}-linux-gnu/faketime/libfaketimeMT.so.1`;

/** `plant` has columns and its own times, and `zigbee` only payloads. */
const ROUTES = [
  {
    filter: "plant/#",
    table: "plant",
    levels: { site: 2 },
    columns: { ts: "TIMESTAMP", id: "TEXT", temp: "REAL", leak: "INTEGER" },
  },
  { filter: "zigbee/#", table: "zigbee" },
  { filter: "$SYS/alerts/#", table: "told" },
];

// deno-lint-ignore no-explicit-any
type Document = Record<string, any>;

export interface SiteOptions {
  readonly url?: string;
  readonly providerKeys?: string;
  /** True to start a member of a pair, without waiting for it. */
  readonly standby?: boolean;
  readonly database?: string;
  readonly command?: readonly string[];
  /** True to run the broker on a wall clock that `setClock` sets. */
  readonly clock?: boolean;
  /** Changes the configuration before the first start. */
  readonly edit?: (document: Document, directory: string) => void;
}

export class AlertSite extends ProcessRig {
  /** The configuration that `reload` and `restart` write. */
  document!: Document;
  readonly operations = this.operationsPort;

  static async start(alerts: object | undefined, options: SiteOptions = {}): Promise<AlertSite> {
    const site = new AlertSite();
    const place = { ...temporaryPlace(), ...options.database && { database: options.database } };
    const { directory } = place;
    const hash = cheapHash("secret");
    const operators = `operator:${hash}:all\npanel:${hash}:/v1/operations/ingest/zigbee\n`;
    Deno.writeTextFileSync(`${directory}/operators`, operators, { mode: 0o600 });
    Deno.writeTextFileSync(`${directory}/clock`, "+0\n");
    const { url, providerKeys } = options;
    const document = site.document = YAML.parse(configurationText(place, { url, providerKeys }));
    document.broker.operations = {
      actions: true,
      password_file: `${directory}/operators`,
      listen: { tcp: { address: `127.0.0.1:${site.operations}` } },
    };
    Object.assign(document, { ingest: { routes: structuredClone(ROUTES) }, alerts });
    if (options.standby) document.broker.standby = true;
    options.edit?.(document, directory);
    const command = !options.clock ? options.command : [
      "env",
      `LD_PRELOAD=${FAKETIME}`,
      `FAKETIME_TIMESTAMP_FILE=${directory}/clock`,
      "FAKETIME_CACHE_DURATION=1",
      "FAKETIME_DONT_FAKE_MONOTONIC=1",
      executable(),
    ];
    const ready = options.standby ? () => Promise.resolve(true) : undefined;
    site.broker = await BrokerProcess.start(site.#text, place, command && (() => command), ready);
    return site;
  }

  readonly #text = () => YAML.stringify(this.document, { aliasDuplicateObjects: false });

  async reload(): Promise<void> {
    this.broker.configure(this.#text);
    await this.broker.reload();
  }

  async restart(how: "kill" | "stop"): Promise<void> {
    await this.broker.restart(how, { text: this.#text });
  }

  /** Resolves when the broker's clock is so many days away from the real time. */
  async setClock(days: number): Promise<void> {
    const offset = new TextEncoder().encode(`${days < 0 ? "" : "+"}${days}d\n`);
    replaceFile(`${this.broker.directory}/clock`, offset);
    await until(
      "the new time",
      async () => {
        const { now_ms } = await this.get("me");
        return Math.round((now_ms - Date.now()) / 86_400_000) === days;
      },
      undefined,
      100,
    );
  }

  offer(...all: Reading[]): Promise<number[]> {
    return this.offerAll(all);
  }

  async publish(...all: Reading[]): Promise<void> {
    assert.deepEqual((await this.offer(...all)).filter((code) => code >= 0x80), []);
  }

  async request(path: string, init: RequestInit = {}, user = "operator") {
    const headers = { ...basic(user, "secret"), "content-type": "application/json" };
    const { status, body } = await this.askOperations(path, { ...init, headers });
    return { status, body };
  }

  async get(path: string, user?: string): Promise<Document> {
    const { status, body } = await this.request(path, {}, user);
    assert.equal(status, 200, body);
    return JSON.parse(body);
  }

  /** Returns every message that was published on an alert's topic, oldest first. */
  async told(): Promise<(AlertMessage & { readonly on: string })[]> {
    const all = [];
    for (let before = ""; before !== null;) {
      const page = await this.get(`ingest/told?limit=1000${before && `&before=${before}`}`);
      all.push(...page.rows);
      before = page.next;
    }
    return all.sort((a, b) => a.id - b.id)
      .map(({ topic, doc }) => ({ ...doc, on: topic.slice("$SYS/alerts/".length) }));
  }

  #expected = 0;

  /** Asserts that the next messages are these, as `topic state value`, in any order of the topics. */
  async expect(...expected: string[]) {
    const told = (await until(
      `${expected.slice(0, 9)}`,
      async () => {
        const all = await this.told();
        return all.length >= this.#expected + expected.length && all;
      },
      undefined,
      50,
    )).slice(this.#expected);
    this.#expected += told.length;
    const sorted = (lines: string[]) =>
      lines.toSorted((a, b) => a.split(" ")[0].localeCompare(b.split(" ")[0]));
    const lines = told.map(({ on, state, value }) => `${on} ${state} ${value}`);
    assert.deepEqual(sorted(lines), sorted(expected));
    return told;
  }

  /** Returns the retained states by topic, as a new subscriber gets them. */
  async retained(filter = "$SYS/alerts/#"): Promise<Record<string, string>> {
    using client = await WireClient.connected(this.port);
    await client.subscribe({ subscriptions: [{ filter }, { filter: "marker" }] });
    await client.expect("suback");
    await client.publish({ topic: "marker", payload: "" });
    const states: Record<string, string> = {};
    for (;;) {
      const { topic, payload, retain } = await client.expectPublish();
      if (topic === "marker") return states;
      const { state } = JSON.parse(new TextDecoder().decode(payload));
      if (retain) states[topic.slice("$SYS/alerts/".length)] = state;
    }
  }
}
